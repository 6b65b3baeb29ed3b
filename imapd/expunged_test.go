package imapd

import (
	"testing"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/storage"
)

// A message may be expunged after a FETCH or a SEARCH has read its row, and before its text.
func TestExpungedWhileRead(t *testing.T) {
	r := start(t, nil)
	r.deliver(t, "alice", "INBOX", testMessage)
	r.deliver(t, "alice", "INBOX", testMessage+"another\r\n")
	view, err := r.account("alice").Open(t.Context(), "INBOX")
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	s := &session{server: r.server, ctx: t.Context(), selection: selection{open: true, view: view}}
	msgs, err := s.messages(s.ctx, storage.Query{UIDs: view.Span(1, 2), Summary: true})
	if err != nil || len(msgs) != 2 {
		t.Fatal(msgs, err)
	}
	other := r.selected(t, "alice")
	other.ok("STORE 1 +FLAGS (\\Deleted)")
	other.ok("EXPUNGE")

	m, err := s.compile(&searchKey{op: opText, text: "fox"})
	if err != nil {
		t.Fatal(err)
	}
	f := fetcher{session: s, q: &fetchQuery{parts: []fetchPart{{name: "BODY[1]", body: &imap.FetchItemBodySection{Part: []int{1}}}}}}
	for i, msg := range msgs {
		_, searched := matchMessage(r.server.cfg.Searches.Slot(s.ctx, 1), search.NewMatcher(m, view), msg)
		fetched := f.message(msg, false)
		if removed := i == 0; s.wasExpunged(msg, searched) != removed || s.wasExpunged(msg, fetched) != removed || !removed && (searched != nil || fetched != nil) {
			t.Errorf("message %d: search %v, fetch %v", i+1, searched, fetched)
		}
		if i == 0 && len(s.buf) > 0 {
			t.Errorf("left of the answer: %q", s.buf)
		}
	}
	if s.wasExpunged(msgs[1], covey.Errorf(covey.NotFound, "no body")) {
		t.Error("a message without its body is not told from one that is gone")
	}
}

// A mailbox may be deleted while messages are copied to it, or from it.
func TestDeletedWhileCopied(t *testing.T) {
	s := &session{ctx: t.Context(), account: mailboxtest.New(t, 1).Service.Account(1, 1, 0)}
	for to, want := range map[string]imap.ResponseCode{"nowhere": imap.ResponseCodeTryCreate, "INBOX": imap.ResponseCodeNonExistent} {
		if got := reply(s.copyError(covey.Errorf(covey.NotFound, "no mailbox"), to)); got.Code != want {
			t.Errorf("to %s: %v", to, got)
		}
	}
}

// A client that asks for messages which others have expunged hears that there is news.
func TestExpungedByOthers(t *testing.T) {
	r := start(t, nil)
	r.deliver(t, "alice", "INBOX", testMessage)
	r.deliver(t, "alice", "INBOX", testMessage)
	c, other := r.selected(t, "alice"), r.selected(t, "alice")
	other.ok("STORE 1 +FLAGS (\\Deleted)")
	other.ok("EXPUNGE")
	c.want("OK [EXPUNGEISSUED]", "FETCH 1:2 FLAGS")
	c.want("OK FETCH", "FETCH 2 FLAGS")
	c.want("NO [EXPUNGEISSUED]", "COPY 1 Trash")
	c.want("NO [EXPUNGEISSUED]", "MOVE 1 Trash")
	c.want("OK [COPYUID", "COPY 1:2 Trash")
	c.ok("NOOP")
	c.want("OK FETCH", "FETCH 1 FLAGS")
}
