package mailbox_test

import (
	"testing"

	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
)

func TestUnseenHere(t *testing.T) {
	c := mailboxtest.New(t, 1)
	a := account(c)
	if n, err := a.UnseenHere(); n != 0 || err != nil {
		t.Errorf("without an Inbox: got %d, error %v", n, err)
	}
	for _, folder := range []string{storage.Inbox, storage.Inbox, "Archive"} {
		appendTo(t, a, folder, hello)
	}
	if n, err := a.UnseenHere(); n != 2 || err != nil {
		t.Errorf("got %d, error %v, want 2", n, err)
	}
	if _, err := c.Service.Account(7, 99, 0).UnseenHere(); err == nil {
		t.Error("no error for a shard without a replica")
	}
}
