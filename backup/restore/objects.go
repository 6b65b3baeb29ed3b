package restore

import (
	"cmp"
	"context"
	"math"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/storage"
)

// Collections returns a read-only store of an account's calendars and address books in a backup. A
// collection whose list of objects is damaged cannot be read.
func Collections(src *backup.Reader, a *backup.Account) *collection.Store {
	saved := &savedObjects{src: src, folders: a.Collections, bodies: map[covey.BodyID]backup.Body{}}
	return collection.Open(readableObjects{saved})
}

// readableObjects adds what a merge does not need: finding the properties, and errors for damage.
type readableObjects struct{ *savedObjects }

func (r readableObjects) Collections(ctx context.Context) ([]storage.Mailbox, error) {
	list, err := r.savedObjects.Collections(ctx)
	for i := range list { // backups lack this counter
		if uid, err := r.FirstUnseen(ctx, list[i].ID); uid != 0 || err != nil {
			list[i].Unseen = 1
		}
	}
	return list, err
}

func (r readableObjects) FirstUnseen(ctx context.Context, id covey.MailboxID) (uid covey.UID, err error) {
	err = r.Messages(ctx, id, storage.UIDRange{First: 1, Last: math.MaxUint32}, func(m *storage.Message) error {
		if m.Flags.System&covey.Seen == 0 {
			uid = cmp.Or(uid, m.UID)
		}
		return nil
	})
	return uid, err
}

func (r readableObjects) Messages(ctx context.Context, id covey.MailboxID, uids storage.UIDRange, fn func(*storage.Message) error) error {
	r.damage = nil
	err := r.savedObjects.Messages(ctx, id, uids, fn)
	return cmp.Or(err, r.damage)
}
