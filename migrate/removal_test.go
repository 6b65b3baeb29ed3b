package migrate

import (
	"testing"
	"time"

	"github.com/covey-mail/covey/storage"
)

func TestRemovedMessageIsNotImportedAgain(t *testing.T) {
	a, s := newAccount(t), new(fakeSource)
	s.folder("INBOX", 0).add(0, "m")
	a.pass(s, final, Counts{Imported: 1})
	removal := storage.Removal{ID: 7}
	a.do(storage.RemoveMessages{Account: a.Account.ID, Mailbox: a.boxes()["INBOX"].ID, UIDs: only(1), Time: time.Now(), Removal: removal})
	a.pass(s, final, Counts{Skipped: 1})
	a.pass(s, Options{RestoreDeleted: true}, Counts{Present: 1})
	a.do(storage.UndoRemoval{Account: a.Account.ID, IDs: []uint64{1}, Time: time.Now(), Removal: removal})
	a.pass(s, final, Counts{Present: 1})
	a.expect(map[string]string{"INBOX": "2:m"})
}
