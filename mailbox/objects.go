package mailbox

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// Objects gives access to the hidden mailboxes that hold an account's calendars and address books; see
// storage.Collection. It needs a replica of the shard on this node.
type Objects struct {
	Account *Account
	Stale   bool // read the local replica without confirming that it is current
}

// Owner identifies the account.
func (o Objects) Owner() (covey.AccountID, covey.ShardID) { return o.Account.id, o.Account.shard }

func (o Objects) local() (storage.Reader, error) {
	return o.Account.s.cfg.Shards.Local(o.Account.shard)
}

func (o Objects) current(ctx context.Context) (storage.Reader, error) {
	if o.Stale {
		return o.local()
	}
	return o.Account.s.cfg.Shards.Read(ctx, o.Account.shard)
}

// Collections lists the collections. Later reads are at least as recent.
func (o Objects) Collections(ctx context.Context) ([]storage.Mailbox, error) {
	r, err := o.current(ctx)
	if err != nil {
		return nil, err
	}
	return storage.Collections(r, o.Account.id)
}

// FirstUnseen returns the first message of a collection that lacks \Seen, or 0.
func (o Objects) FirstUnseen(_ context.Context, id covey.MailboxID) (covey.UID, error) {
	r, err := o.local()
	if err != nil {
		return 0, err
	}
	_, _, uid, err := r.View(o.Account.id, id)
	return uid, err
}

// Messages calls fn for some messages of a collection, in ascending order.
func (o Objects) Messages(ctx context.Context, id covey.MailboxID, uids storage.UIDRange, fn func(*storage.Message) error) error {
	r, err := o.local()
	if err != nil {
		return err
	}
	return r.Messages(ctx, storage.Query{Mailbox: id, UIDs: []storage.UIDRange{uids}}, fn)
}

// Body returns the body of an object, or covey.NotFound if nothing refers to it any more.
func (o Objects) Body(ctx context.Context, id covey.BodyID) ([]byte, error) {
	content, err := o.Account.s.StoredBody(ctx, o.Account.shard, id)
	if err != nil {
		return nil, err
	}
	data := make([]byte, content.Size())
	_, err = content.ReadAt(data, 0)
	return data, err
}

// Retained returns a page of the deleted objects, newest first; see storage.RetainedQuery.
func (o Objects) Retained(ctx context.Context, after uint64, limit int) ([]storage.Retained, error) {
	r, err := o.current(ctx)
	if err != nil {
		return nil, err
	}
	return r.Retained(storage.RetainedQuery{Account: o.Account.id, After: after, Newest: true, Limit: limit, Kind: storage.RetainedObjects})
}

// AccountQuota returns the quota in bytes, or 0 for no limit.
func (o Objects) AccountQuota() int64 { return o.Account.quota }

// Write sets the account, time and body of a command, and proposes it.
// A command that stores nothing new but tombstones works on a full disk.
func (o Objects) Write(ctx context.Context, cmd storage.WriteObjects, body io.Reader) error {
	a := o.Account
	if a.readOnly {
		return ErrReadOnly
	}
	if slices.ContainsFunc(cmd.Edits, needsDiskSpace) {
		if err := cmp.Or(a.Room(), a.checkDiskShare(0)); err != nil {
			return err
		}
	}
	up := a.s.NewUpload([]covey.ShardID{a.shard}, nil)
	defer up.Close()
	if err := up.ReadFrom(ctx, body); errors.Is(err, covey.Unknown) { // no command will refer to the chunk
		return covey.Errorf(covey.Unavailable, "upload: %v", err)
	} else if err != nil {
		return err
	}
	cmd.Account, cmd.Time, cmd.Retain = a.id, a.s.cfg.Now(), a.retention()
	cmd.Summary, cmd.Heading, cmd.Body = up.Summary().Encode(), up.Heading(), up.Body()
	if err := a.propose(ctx, cmd); err != nil {
		return err
	}
	up.Keep()
	return nil
}

func needsDiskSpace(e storage.CollectionEdit) bool {
	return e.Add != nil && e.Add.SameAs == 0 && e.Add.Flags&covey.Deleted == 0
}
