package mailremoval

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
)

// A sender must not be able to hide a message from a search by exceeding the limits of its summary.
func TestSearchReadsBeyondTruncatedSummary(t *testing.T) {
	f := newFixture(t, mailboxtest.New(t, 1))
	text := "To: " + strings.Repeat("x@example.net,\r\n ", message.MaxAddresses) + "ann@example.org\r\n" +
		"From: eve@example.net\r\nSubject: bad\r\n\r\nbody\r\n"
	_, err := f.Service.Account(1, 1, 0).Append(t.Context(), "INBOX", mailbox.AppendMessage{}, strings.NewReader(text))
	f.must(err)
	for query, want := range map[string]int{"to:ann@example.org": 1, "-to:ann@example.org": 0, "from:eve@example.net": 1} {
		got, _ := f.search(query, 10)
		if len(got) != want || want == 1 && got[0].From != "eve@example.net" {
			t.Errorf("%s: matches %+v", query, got)
		}
	}
	if r := f.run(f.removal("to:ann@example.org")).Results[1]; r.Changed != 1 || r.Problem != "" {
		t.Errorf("removal: %+v", r)
	}
}

// Webmail would store a draft again from its autosave.
func TestPermanentRemovalDeletesAutosaves(t *testing.T) {
	for removal, want := range map[storage.Removal][]string{{}: {"0a2.00"}, {ID: 7}: {"0a0.00", "0a1.00", "0a2.00"}} {
		f := newFixture(t, mailboxtest.New(t, 1))
		for i, subject := range []string{"bad", "bad", "good"} {
			text := fmt.Sprintf("Message-ID: <0a%d.covey@example.org>\r\nSubject: %s\r\n\r\n", i, subject)
			draft := mailbox.AppendMessage{Flags: covey.Flags{System: covey.Draft}}
			_, err := f.Service.Account(1, 1, 0).Append(t.Context(), "Drafts", draft, strings.NewReader(text))
			f.must(err)
			put := storage.RecordChange{Op: storage.PutRecord, Kind: storage.LetterRecord, Key: fmt.Sprintf("0a%d.00", i), Value: []byte("typed")}
			_, err = f.Propose(t.Context(), 1, storage.ChangeRecords{Account: 1, Time: f.Now(), Changes: []storage.RecordChange{put}})
			f.must(err)
		}
		f.change("Drafts", 2, "")
		remove := f.removal("subject:bad")
		remove.Removal = removal
		if r := f.run(remove).Results[1]; r.Changed != 2 {
			t.Errorf("result %+v", r)
		}
		records, err := f.reader.Records(1, storage.LetterRecord, "", storage.MaxRecords)
		f.must(err)
		var got []string
		for _, r := range records {
			got = append(got, r.Key)
		}
		if !slices.Equal(got, want) {
			t.Errorf("removal %+v leaves the autosaves %q, want %q", removal, got, want)
		}
	}
}

// The queues hold the mail of all domains, so a domain admin's notes must not depend on them.
func TestOnlyOperatorsLearnAboutQueuedCopies(t *testing.T) {
	ctx := t.Context()
	f, s, accounts := newService(t, mailboxtest.New, "ann@a.example")
	ann := accounts[0]
	notes := func(c Caller) []string {
		f.addTo(f.Service.Account(ann.ID, ann.Shard, 0), "INBOX", "bad", time.Now())
		r := admin.MailRemoveRequest{MailQuery: admin.MailQuery{Query: "bad", All: true}}
		match := f.searchAll(s, c, r.MailQuery).Matches[0]
		r.Refs = []string{match.Ref}
		removal, err := s.Remove(ctx, c, r)
		f.must(err)
		return removal.Notes
	}
	tenant := Caller{Domains: []string{"a.example"}}
	before := notes(tenant)

	reader, err := f.Local(ann.Shard)
	f.must(err)
	removed, err := reader.Retained(storage.RetainedQuery{Account: ann.ID, Removed: true, Limit: 1})
	f.must(err)
	s.cfg.Shards = withOutbound{f.Cluster, ann.Shard, removed[0].Message.Body}
	if after := notes(tenant); !slices.Equal(after, before) || len(after) != 1 {
		t.Errorf("a domain admin's notes were %q, and are now %q", before, after)
	}
	if got := notes(Caller{Operator: true}); len(got) != 1 || !strings.Contains(got[0], "delivered: 1;") {
		t.Errorf("an operator's notes are %q", got)
	}
}

// A withOutbound is a cluster in which one shard has a body in its outbound queue.
type withOutbound struct {
	mailbox.Shards
	shard covey.ShardID
	body  covey.BodyID
}

func (c withOutbound) Read(ctx context.Context, id covey.ShardID) (storage.Reader, error) {
	r, err := c.Shards.Read(ctx, id)
	if id == c.shard {
		r = outboundReader{r, c.body}
	}
	return r, err
}

type outboundReader struct {
	storage.Reader
	body covey.BodyID
}

func (r outboundReader) OutgoingAfter(uint64, int) ([]storage.OutgoingMessage, error) {
	return []storage.OutgoingMessage{{Number: uint64(r.body)}}, nil
}
