package filter

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
)

func TestLeavingReply(t *testing.T) {
	h := newHouse(t)
	alice := &h.people["alice"][0]
	h.people["team"][0].Disabled = true // people.ByID returns either entry
	h.sorter.cfg.Left = func(covey.AccountID) bool { return alice.Disabled }
	p := replier(h)
	p.cfg.Left = h.sorter.cfg.Left
	p.cfg.Sender = func(context.Context, covey.AccountID) (directory.Credentials, error) {
		return directory.Credentials{}, covey.Errorf(covey.Denied, "the account is disabled")
	}
	alice.Disabled = true
	h.wants(nil, rules.Vacation{On: true, Text: "Away."})
	if h.comes("early@example.net", hello); len(h.replies(p)) > 0 {
		t.Fatal("a disabled account sends its own vacation reply")
	}

	h.wants(rules.Set{{When: []rules.Condition{{Part: rules.From, Text: "carol"}}, Folder: "Junk"}}, rules.Vacation{})
	value, err := (&rules.Vacation{On: true, Text: "Alice has left."}).Encode()
	if err == nil {
		err = h.c.Service.Account(1, 1, 0).PutRecords(t.Context(), storage.RecordChange{Kind: storage.FilterRecord, Key: rules.LeavingKey, Value: value})
	}
	if err != nil {
		t.Fatal(err)
	}
	if got := h.sorted(h.command("carol@example.net", hello)); got.Recipients[1].Mailbox != storage.Inbox {
		t.Errorf("the user's filter has filed the message in %s", got.Recipients[1].Mailbox)
	}
	h.comes("carol@example.net", hello)
	h.comes("carol@example.net", hello)
	h.comes("", hello)
	h.comes("robot@example.net", "Auto-Submitted: auto-generated\r\n"+hello)
	h.comes("news@example.net", "List-Id: <news.example.net>\r\n"+hello)
	h.comes("dave@example.net", strings.Replace(hello, "To: alice", "To: team", 1))
	if got, want := h.replies(p), []string{"<> to carol@example.net"}; !slices.Equal(got, want) {
		t.Errorf("replies %q, want %q", got, want)
	}

	alice.Disabled = false
	if got := h.sorted(h.command("erin@example.net", hello)); got.Recipients[1].Mailbox != "Junk" || slices.ContainsFunc(got.Filed, func(f storage.Filed) bool { return f.Note != nil }) {
		t.Errorf("for an enabled account: %+v", got)
	}
	h.wants(nil, rules.Vacation{On: true, Text: "Away."})
	if h.comes("frank@example.net", hello); slices.Contains(h.replies(p), "<> to frank@example.net") {
		t.Error("the user's vacation reply has brought back a reply that is no longer in effect")
	}
}
