package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// A Source is one account's mail, wherever it is stored: in a Maildir, in mbox files, on an IMAP
// server, in a backup or in Covey.
type Source interface {
	// Folders lists the account's folders.
	Folders(ctx context.Context) ([]Folder, error)

	// Messages calls fn for each entry of a folder, in ascending UID order or else in the best
	// known order of arrival. It stops at the first error from fn and returns it.
	Messages(ctx context.Context, f Folder, fn func(*Message) error) error
}

// A Folder is a folder of a Source.
type Folder struct {
	Name        string // UTF-8, with '/' as the hierarchy separator
	Use         storage.SpecialUse
	Subscribed  bool
	NoSelect    bool   // has subfolders but cannot hold messages
	Missing     bool   // only a subscription; the folder does not exist
	UIDValidity uint32 // 0 if the source has no UIDs
	UIDNext     covey.UID
	ModSeq      covey.ModSeq // highest MODSEQ; 0 if unknown
	Messages    int          // for progress reports; 0 if unknown
	Ref         string       // private to the source
}

// A Message is an entry in a folder of a Source.
type Message struct {
	UID   covey.UID // 0 if it has none
	Key   string    // unique in the folder, and the same every time the source is read; empty if corruption hides which message it is
	Where string    // for reports: a file name, an offset or a UID
	Flags covey.Flags
	Date  time.Time // IMAP internal date
	UIDL  string    // POP3 unique ID; empty if unknown
	Size  int64     // 0 if unknown

	// FormerKey is the Key that older versions gave the message, if that was different.
	FormerKey string

	// Open returns the content, with CRLF line endings. It is valid only during the callback that
	// received the Message.
	Open func() (io.ReadCloser, error)

	Skip string // if not empty, the entry is not mail, and this is the reason
	Err  error  // if not nil, the entry cannot be read

	// Salvaged means that Open works in spite of Err, which says what the message lacks.
	Salvaged bool
}

// Source returns the mail of an account in the cluster.
func (c *Client) Source(a Account) Source { return accountSource{c, a} }

type accountSource struct {
	c *Client
	a Account
}

func (s accountSource) Folders(ctx context.Context) ([]Folder, error) {
	listing, err := s.c.Folders(ctx, s.a)
	if err != nil {
		return nil, err
	}
	folders := make([]Folder, len(listing.Folders))
	for i, box := range listing.Folders {
		folders[i] = Folder{
			Name: box.Name, Use: box.Use, Subscribed: box.Subscribed, NoSelect: box.NoSelect, Missing: box.ID == 0,
			UIDValidity: box.UIDValidity, UIDNext: box.UIDNext, ModSeq: box.HighestModSeq, Messages: int(box.Messages),
			Ref: fmt.Sprint(uint64(box.ID)),
		}
	}
	return folders, nil
}

func (s accountSource) Messages(ctx context.Context, f Folder, fn func(*Message) error) error {
	if f.Missing || f.NoSelect {
		return nil
	}
	var id uint64
	if _, err := fmt.Sscan(f.Ref, &id); err != nil {
		return covey.Errorf(covey.Invalid, "folder %q was not listed by this source", f.Name)
	}
	rest := storage.UIDRange{First: 1, Last: f.UIDNext - 1}
	var fnErr error
	err := s.c.messagePages(ctx, s.a, messagesRequest{Mailbox: covey.MailboxID(id), From: 1}, func(page []storage.Message) error {
		rest.First = page[len(page)-1].UID + 1
		fnErr = s.eachMessage(ctx, f, page, fn)
		return fnErr
	})
	if fnErr != nil || !errors.Is(err, covey.Corrupt) {
		return err
	}
	return s.c.Salvage(ctx, s.a, covey.MailboxID(id), rest, func(item *Salvaged) error {
		if gap := item.Gap; gap.First != 0 {
			return fn(&Message{Where: fmt.Sprintf("UIDs %d to %d", gap.First, gap.Last), Err: covey.Errorf(covey.Corrupt, "%s", item.Cause)})
		}
		return s.eachMessage(ctx, f, []storage.Message{item.Message}, func(m *Message) error {
			if item.Lacks != "" {
				m.Salvaged = true
				m.Size -= int64(item.Message.PrefixSize)
				m.Err = covey.Errorf(covey.Corrupt, "only %s could not be read: %s", item.Lacks, item.Cause)
			}
			return fn(m)
		})
	})
}

func (s accountSource) eachMessage(ctx context.Context, f Folder, page []storage.Message, fn func(*Message) error) error {
	bodies := bodyFetcher{c: s.c, shard: s.a.Shard, ids: make([]covey.BodyID, len(page))}
	for i := range page {
		bodies.ids[i] = page[i].Body
	}
	for i, m := range page {
		err := fn(&Message{
			UID: m.UID, Key: fmt.Sprintf("%d.%d", f.UIDValidity, m.UID), Where: fmt.Sprintf("UID %d", m.UID),
			Flags: m.Flags, Date: m.Date, UIDL: m.UIDL, Size: m.Size,
			Open: func() (io.ReadCloser, error) {
				return io.NopCloser(io.MultiReader(bytes.NewReader(m.Prefix), bodies.open(ctx, i))), nil
			},
		})
		if err != nil {
			return err
		}
	}
	return nil
}
