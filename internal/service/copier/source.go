package copier

import (
	"context"
	"io"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// bodyBatch is the number of messages whose bodies are requested together.
const bodyBatch = 256

// Mailboxes returns an account's folders that can hold messages.
func Mailboxes(ctx context.Context, mail *transfer.Client, a transfer.Account) ([]storage.Mailbox, error) {
	listing, err := mail.Folders(ctx, a)
	return slices.DeleteFunc(listing.Folders, func(box storage.Mailbox) bool { return box.ID == 0 || box.NoSelect }), err
}

// Usage returns how much of its quota an account uses, for folders and collections.
func Usage(ctx context.Context, mail *transfer.Client, a transfer.Account) (bytes int64, _ error) {
	folders, err := Mailboxes(ctx, mail, a)
	if err != nil {
		return 0, err
	}
	collections, err := transfer.Objects{Client: mail, Account: a}.Collections(ctx)
	for _, box := range slices.Concat(folders, collections) {
		bytes += box.Bytes
	}
	return bytes, err
}

// FromMailbox lists the messages below box.UIDNext, with their UIDs as keys. If adjust is not nil, it may
// change each message, and leaves it out by returning false.
func FromMailbox(mail *transfer.Client, a transfer.Account, box storage.Mailbox, adjust func(*storage.Message, *Message) (bool, error)) Lister {
	return func(ctx context.Context, fn func(*Message) error) error {
		if box.Messages == 0 {
			return nil
		}
		var batch []storage.Message
		listed := 0
		flush := func() error {
			return FromList(ctx, mail, a.Shard, batch, func(i int, m *Message) error {
				listed++
				if adjust != nil {
					if keep, err := adjust(&batch[i], m); err != nil || !keep {
						return err
					}
				}
				return fn(m)
			})
		}
		err := mail.Messages(ctx, a, box.ID, 0, func(m *storage.Message) (err error) {
			if m.UID < box.UIDNext {
				batch = append(batch, *m)
			}
			if len(batch) == pagesize.Of(bodyBatch) {
				err = flush()
				batch = nil
			}
			return err
		})
		if err == nil {
			err = flush()
		}
		if err != nil {
			return err
		}
		return checkListed(ctx, mail, a, box, listed)
	}
}

// FromList calls fn for some messages of a shard, with their indexes. It fetches bodies only on demand.
func FromList(ctx context.Context, mail *transfer.Client, shard covey.ShardID, list []storage.Message, fn func(int, *Message) error) error {
	ids := make([]covey.BodyID, len(list))
	for i := range list {
		ids[i] = list[i].Body
	}
	i := -1
	return mail.Bodies(ctx, shard, ids, func(_ covey.BodyID, r io.Reader) error {
		i++
		m := &list[i]
		return fn(i, &Message{
			NewMessage: transfer.NewMessage{Flags: m.Flags, Date: m.Date, Prefix: m.Prefix},
			Key:        uint64(m.UID), BodySize: m.Size - int64(len(m.Prefix)), Body: func() io.Reader { return r },
		})
	})
}

// checkListed compares the length of a listing with the folder's counter. If messages have been expunged
// since, it uses the index of UIDs. Neither is read in pages.
func checkListed(ctx context.Context, mail *transfer.Client, a transfer.Account, box storage.Mailbox, listed int) error {
	if listed == int(box.Messages) {
		return nil
	}
	_, uids, err := mail.UIDs(ctx, a, box.ID)
	left := 0
	for _, r := range uids {
		left += int(min(r.Last+1, box.UIDNext) - min(r.First, box.UIDNext))
	}
	if listed < left || listed > int(box.Messages) {
		return covey.Errorf(covey.Corrupt, "folder %.100q has %d messages, but %d were listed", box.Name, left, listed)
	}
	return err
}
