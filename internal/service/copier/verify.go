package copier

import (
	"context"
	"crypto/sha256"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/inventory"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A Verifier checks that one account has the mail of another, before that one is deleted. It must not
// repeat a mistake of Copy, so it reads both accounts as an export does, checks the listing against the
// shard's counters, and does its own matching. It needs about 30 bytes per message.
type Verifier struct {
	Mail     *transfer.Client
	From, To transfer.Account
	Compare  Comparison   // WholeMessage, or SameDelivery, with which a deleted copy counts too
	Below    string       // only the folders of To with this prefix count
	Progress func() error // called for each message; may be nil

	marked   []storage.Mailbox
	verified map[folderID]covey.UID // the UID below which a folder of From is verified
	sizes    inventory.Sizes        // of the marked messages that are not
	lacking  map[[8]byte]int32      // number of copies, by checksum
}

// A folderID identifies a folder, and the meaning of its UIDs.
type folderID struct {
	id       covey.MailboxID
	validity uint32
}

// Verified returns the UID below which a folder of the source is verified, or 0 if it never was.
func (v *Verifier) Verified(box storage.Mailbox) covey.UID {
	return v.verified[folderID{box.ID, box.UIDValidity}]
}

// Mark notes what the source has now, and reports whether any of that is not verified. Call it before Copy.
func (v *Verifier) Mark(ctx context.Context) (bool, error) {
	listing, err := v.Mail.Folders(ctx, v.From)
	v.marked = listing.Folders
	return slices.ContainsFunc(v.marked, func(box storage.Mailbox) bool { return v.Verified(box) < box.UIDNext }), err
}

// Missing returns the number of marked messages that have no copy or cannot be read. If that is 0, they
// are verified from now on, and their copies may be moved or deleted. Only if a later message is identical
// to one of them does a failure start the verification over, because the copies cannot be told apart.
func (v *Verifier) Missing(ctx context.Context) (missing int, err error) {
	v.sizes = inventory.Sizes{}
	v.lacking = map[[8]byte]int32{}
	defer func() { v.lacking = nil }()
	err = v.eachMarked(ctx, func(box storage.Mailbox, m *transfer.Message) error {
		if m.UID < v.Verified(box) {
			return nil
		}
		v.sizes.Add(m.Size)
		return v.read(m, v.need)
	})
	if err != nil {
		return 0, err
	}
	hasTwins, err := v.needTwins(ctx)
	if err != nil {
		return 0, err
	}
	if err := v.findCopies(ctx); err != nil {
		return 0, err
	}
	for _, n := range v.lacking {
		missing += int(n)
	}
	switch {
	case missing == 0:
		v.verified = map[folderID]covey.UID{}
		for _, box := range v.marked {
			v.verified[folderID{box.ID, box.UIDValidity}] = box.UIDNext
		}
	case hasTwins:
		v.verified = nil
	}
	return missing, nil
}

// needTwins counts the verified messages that are identical to new ones, so that their copies do not stand
// for those. It reports whether there are any.
func (v *Verifier) needTwins(ctx context.Context) (found bool, err error) {
	if len(v.verified) == 0 {
		return false, nil
	}
	count := func(sum [8]byte) {
		if v.lacking[sum] > 0 {
			v.need(sum)
			found = true
		}
	}
	err = v.eachMarked(ctx, func(box storage.Mailbox, m *transfer.Message) error {
		if m.UID >= v.Verified(box) {
			return nil
		}
		return v.read(m, count)
	})
	return found, err
}

func (v *Verifier) eachMarked(ctx context.Context, fn func(storage.Mailbox, *transfer.Message) error) error {
	source := v.Mail.Source(v.From)
	folders, err := source.Folders(ctx)
	if err != nil {
		return err
	}
	for _, box := range v.marked {
		if box.Messages == 0 {
			continue
		}
		i := slices.IndexFunc(folders, func(f transfer.Folder) bool { return f.UIDValidity == box.UIDValidity && f.Name == box.Name })
		if i < 0 {
			return covey.Errorf(covey.Unavailable, "folder %.100q was renamed or deleted during the copy", box.Name)
		}
		listed := 0
		err := eachIntact(ctx, source, folders[i], func(m *transfer.Message) error {
			if m.UID >= box.UIDNext {
				return nil
			}
			listed++
			return fn(box, m)
		})
		if err == nil {
			err = checkListed(ctx, v.Mail, v.From, box, listed)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// eachIntact is like source.Messages, but fails at a gap or a salvaged message, which cannot be compared.
func eachIntact(ctx context.Context, source transfer.Source, f transfer.Folder, fn func(*transfer.Message) error) error {
	return source.Messages(ctx, f, func(m *transfer.Message) error {
		if m.Err != nil {
			return m.Err
		}
		return fn(m)
	})
}

// findCopies needs no check of its listings: a copy that it overlooks only fails the verification.
func (v *Verifier) findCopies(ctx context.Context) error {
	account := v.Mail.Source(v.To)
	folders, err := account.Folders(ctx)
	for _, f := range folders {
		if err == nil && strings.HasPrefix(f.Name, v.Below) {
			err = eachIntact(ctx, account, f, func(m *transfer.Message) error { return v.read(m, v.found) })
		}
	}
	if err == nil { // Copy does not store a message again that an administrator has removed
		err = v.findRetained(ctx, storage.RetainedFilter{Removed: true})
	}
	if err != nil || v.Compare != SameDelivery {
		return err
	}
	return v.findRetained(ctx, storage.RetainedFilter{})
}

func (v *Verifier) findRetained(ctx context.Context, f storage.RetainedFilter) error {
	return v.Mail.EachRetained(ctx, v.To, f, func(list []storage.Retained) (err error) {
		for _, e := range list {
			if m := e.Message; err == nil && !e.IsFolder() && strings.HasPrefix(e.Folder, v.Below) && v.sizes.Has(m.Size) {
				err = v.Mail.Bodies(ctx, v.To.Shard, []covey.BodyID{m.Body}, func(_ covey.BodyID, r io.Reader) error {
					return v.sum(m.Date, m.Prefix, r, v.found)
				})
			}
		}
		return err
	})
}

func (v *Verifier) need(sum [8]byte) { v.lacking[sum]++ }

func (v *Verifier) found(sum [8]byte) {
	switch {
	case sum == [8]byte{}:
	case v.lacking[sum] > 1 && v.Compare != SameDelivery:
		v.lacking[sum]--
	default:
		delete(v.lacking, sum)
	}
}

func (v *Verifier) read(m *transfer.Message, fn func([8]byte)) error {
	if !v.sizes.Has(m.Size) {
		return nil
	}
	r, err := m.Open()
	if err != nil {
		return err
	}
	defer r.Close()
	return v.sum(m.Date, nil, r, fn)
}

// sum calls fn with the checksum of a message, which is zero if the message is corrupt or has been purged.
func (v *Verifier) sum(date time.Time, prefix []byte, rest io.Reader, fn func([8]byte)) error {
	h := sha256.New()
	h.Write(v.Compare.prefix(prefix, date))
	_, err := io.Copy(h, rest)
	switch {
	case err == nil:
		fn([8]byte(h.Sum(nil)))
	case isBadMessage(err):
		fn([8]byte{})
	default:
		return err
	}
	if v.Progress != nil {
		return v.Progress()
	}
	return nil
}
