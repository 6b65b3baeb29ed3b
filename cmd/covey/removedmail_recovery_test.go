package main

import (
	"testing"
	"time"

	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

func TestRemovedMailReturnsOnlyByUndo(t *testing.T) {
	t.Parallel()
	r := newMailRig(t, serve(t), "a", "arch")
	a, removal := r.account("a"), storage.Removal{ID: 7, ByOperator: true}
	inbox := r.add(a, "bad", "bad", "good")
	r.backup()
	res := r.apply(a, storage.RemoveMessages{Account: a.ID, Mailbox: inbox, UIDs: uidRange(1, 2), Time: time.Now(), Removal: removal})
	if n := uidset.Count(res.UIDs); n != 2 {
		t.Fatalf("removed %d messages", n)
	}
	r.move("a")
	wantText(t, r.run("undelete", "a@example.org"), "nothing to recover")
	wantText(t, r.restore("--account", "a@example.org"), "restored 0 messages")
	r.run("user", "remove", "a@example.org")
	wantText(t, r.run("undelete", "a@example.org", "--into", "arch@example.org"), "copied 1 message")
	wantText(t, r.run("undelete", "a@example.org"), "recovered account")
	r.wantFolders("a", "INBOX:1")

	a = r.account("a")
	r.check(r.mail.EachRetained(t.Context(), a, storage.RetainedFilter{Removed: true}, func(list []storage.Retained) error {
		r.apply(a, storage.UndoRemoval{Account: a.ID, IDs: storage.RetainedIDs(list), Time: time.Now(), Removal: removal})
		return nil
	}))
	r.wantFolders("a", "INBOX:3")
}
