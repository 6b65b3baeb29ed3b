package imapd

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
)

// startOnDisk starts a server whose shard is a SQLite database.
func startOnDisk(t testing.TB) *rig {
	return start(t, func(r *rig, cfg *Config) {
		r.Cluster = mailboxtest.OnDisk(t, 1)
		cfg.Mailboxes = r.Service
	})
}

func TestFlagSearchAgreesWithScan(t *testing.T) {
	r := startOnDisk(t)
	r.deliver(t, "alice", "INBOX", testMessage)
	other := r.selected(t, "alice")
	for range 10 {
		other.ok("COPY 1:* INBOX")
		other.ok("NOOP")
	}
	c := r.selected(t, "alice")
	random := rand.New(rand.NewPCG(1, 2))
	some := func(n int) string {
		uids := make([]string, n)
		for i := range uids {
			uids[i] = fmt.Sprint(1 + random.IntN(1024))
		}
		return strings.Join(uids, ",")
	}
	for _, change := range []string{
		"NOOP",
		"UID STORE " + some(500) + ` +FLAGS (\Seen work)`,
		`UID STORE 1:* +FLAGS (\Seen)`,
		`UID STORE 700,1024 FLAGS (\Flagged \Draft)`,
		"UID STORE " + some(400) + ` FLAGS (\Deleted \Answered)`,
		"UID EXPUNGE 1:600", // SEARCH does not report expunges, so they stay in the view of c
		"EXPUNGE",
	} {
		other.ok("%s", change)
		c.ok("SEARCH ALL") // reports the new flags
		for _, keys := range []string{
			"UNSEEN", "SEEN", "UNDELETED", "DELETED", "UNSEEN UNDELETED", "SEEN UNSEEN", "OR SEEN UNSEEN", "NEW",
			"OR FLAGGED NOT (SEEN UNANSWERED)", "UID 5,250:800 (UNDRAFT 1:900)", "SEEN KEYWORD work", "DRAFT TEXT fox", "OR DRAFT UID 9",
		} {
			got := c.ok("SEARCH %s", keys)
			want := c.ok("SEARCH OR (%s) SMALLER 1", keys) // needs every message's size
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("after %.30s: SEARCH %s (-scan +index):\n%s", change, keys, diff)
			}
		}
	}
}

func TestHeaderFetchAgreesWithPartialFetch(t *testing.T) {
	r := start(t, nil)
	forms := []string{
		"Subject: %d\r\nX-Other: a\r\n\tb\r\nTO : c@example.org,\r\n d@example.org\r\n\r\nbody\r\n",
		"Subject: %d\r\n\r\n" + repeat("a long body\r\n", storage.ChunkSize/12),
		"Subject: %d without an end",
		"subject: %d\nnot a field\nTo: e@example.org\n\nbody\n",
		"\r\nno header %d\r\n",
		"Subject: %d \x00\r\nContent-Type: x/y\r\nContent-Transfer-Encoding: z\r\n\r\n",
		repeat("X-Long: header\r\n", chunkSize/16) + "Subject: %d\r\n\r\n",
		"To: " + repeat("a@b,", 3000) + "\r\nSubject: %d\r\n\r\n",
	}
	const count = batchLarge + 8
	for i := range count {
		r.deliver(t, "alice", "INBOX", fmt.Sprintf(forms[i%len(forms)], i))
	}
	c, other := r.selected(t, "alice"), r.selected(t, "alice")
	other.ok(`STORE 3,%d +FLAGS (\Deleted)`, batchLarge)
	other.ok("EXPUNGE")
	for _, items := range []string{
		"BODY.PEEK[HEADER]", "ENVELOPE FLAGS BODY.PEEK[HEADER.FIELDS (Subject to Received)]",
		"BODY.PEEK[HEADER.FIELDS.NOT (SUBJECT)]", "BODY.PEEK[HEADER.FIELDS (None)]",
	} {
		var want []string
		for seq := 1; seq <= count; seq++ { // separate commands share no buffer
			for _, line := range c.ok("FETCH %d (%s<0.1000000>)", seq, items) {
				want = append(want, strings.Replace(line, "]<0>", "]", 1))
			}
		}
		if diff := cmp.Diff(want, c.ok("FETCH 1:* (%s)", items)); diff != "" {
			t.Errorf("%s (-partial +whole):\n%s", items, diff)
		}
	}
}

func TestHeaderFetchVerifiesChecksum(t *testing.T) {
	r := start(t, nil)
	r.deliver(t, "alice", "INBOX", "Subject: one\r\n\r\nbody\r\n")
	r.deliver(t, "alice", "INBOX", "Subject: two\r\n\r\nbody\r\n")
	view, err := r.account("alice").Open(t.Context(), "INBOX")
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	err = view.Messages(t.Context(), storage.Query{UIDs: view.Span(2, 2), Extents: true}, func(m *storage.Message) error {
		r.Damage(m.Extents[0])
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	lines := r.selected(t, "alice").want("NO", "FETCH 1:2 BODY.PEEK[HEADER]")
	if !contained(lines, "Subject: one") || contained(lines, "* 2 FETCH") {
		t.Errorf("got %q, want only the intact message", lines)
	}
}
