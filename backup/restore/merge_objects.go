package restore

import (
	"cmp"
	"context"
	"io"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// An ObjectReport is the result of a merge for the items of calendars and address books.
type ObjectReport struct {
	Counts
	Different   int64  `json:"different"`         // changed since the backup, and left as they are
	Collections int64  `json:"collections"`       // calendars and address books that were created
	Omitted     bool   `json:"omitted,omitempty"` // the backup has some, but the destination is another account
	Error       string `json:"error,omitempty"`   // why the first failed item was not restored
}

// mergeObjects adds the calendars, address books and objects that the account lacks.
func (m *merge) mergeObjects(ctx context.Context) error {
	if m.filter != (Filter{}) {
		return nil
	}
	if !m.SameOwner {
		m.report.Objects.Omitted = len(m.saved.Collections) > 0
		return nil
	}
	saved := &savedObjects{src: m.src, folders: m.saved.Collections, bodies: map[covey.BodyID]backup.Body{}}
	var to collection.Backend = transfer.Objects{Client: m.Mail, Account: m.To}
	if m.To.ID == 0 {
		to = &savedObjects{}
	}
	r, err := collection.Open(to).Merge(ctx, collection.Open(saved), collection.MergeOptions{DryRun: m.DryRun})
	m.report.Objects = ObjectReport{
		Counts:      Counts{Restored: r.Added, Present: r.Present, Failed: r.Failed, Bytes: r.Bytes},
		Different:   r.Different,
		Collections: r.Collections,
	}
	if failure := cmp.Or(r.Err, saved.damage); failure != nil {
		m.report.Objects.Error = failure.Error()
	}
	return err
}

// savedObjects is a read-only collection.Backend for an account in a backup. The zero value is empty.
type savedObjects struct {
	src     *backup.Reader
	folders []backup.Folder
	bodies  map[covey.BodyID]backup.Body // of the messages that have been listed
	damage  error                        // the first list of messages that was skipped
}

// Owner is only a key of the cache, which the store shares with no other.
func (*savedObjects) Owner() (covey.AccountID, covey.ShardID) { return 0, 0 }

func (s *savedObjects) Collections(context.Context) (list []storage.Mailbox, _ error) {
	for _, f := range s.folders {
		list = append(list, f.Mailbox)
	}
	return list, nil
}

func (s *savedObjects) Messages(ctx context.Context, id covey.MailboxID, uids storage.UIDRange, fn func(*storage.Message) error) error {
	for _, f := range s.folders {
		if f.ID != id {
			continue
		}
		return s.src.Messages(ctx, f, func(m *backup.Message, damage error) error {
			s.damage = cmp.Or(s.damage, damage)
			if damage != nil || m.UID < uids.First || m.UID > uids.Last {
				return nil
			}
			s.bodies[m.Body.ID] = m.Body
			size := int64(len(m.Prefix)) + m.Body.Size
			return fn(&storage.Message{UID: m.UID, Flags: m.Flags, Date: m.Date, Prefix: m.Prefix, Body: m.Body.ID, Size: size})
		})
	}
	return collection.ErrNoCollection
}

func (s *savedObjects) Body(ctx context.Context, id covey.BodyID) ([]byte, error) {
	return io.ReadAll(s.src.OpenBody(ctx, s.bodies[id]))
}

// Retained returns nothing, because backups leave out what was deleted.
func (*savedObjects) Retained(context.Context, uint64, int) ([]storage.Retained, error) {
	return nil, nil
}

var errOnlySource = covey.Errorf(covey.Invalid, "a backup can only be the source of a merge")

func (*savedObjects) FirstUnseen(context.Context, covey.MailboxID) (covey.UID, error) {
	return 0, errOnlySource
}

func (*savedObjects) Write(context.Context, storage.WriteObjects, io.Reader) error {
	return errOnlySource
}

func (*savedObjects) AccountQuota() int64 { return 0 }
