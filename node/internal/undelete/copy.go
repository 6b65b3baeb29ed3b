package undelete

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/service/copier"
	"github.com/covey-mail/covey/storage"
)

// copyAll copies an account's deleted mail to another account, and all its other mail too if the
// account was removed. The source is left as it is.
func (u *undeletion) copyAll(ctx context.Context) error {
	folders, err := u.sourceFolders(ctx)
	if err != nil {
		return err
	}
	var source []copier.Folder
	for _, name := range slices.Sorted(maps.Keys(folders)) {
		// The special use is not copied: it would redirect the Sent or Trash folder of the destination.
		f := folders[name]
		source = append(source, copier.Folder{Name: name, Messages: f.list, KeepEmpty: f.selected, Subscribed: true})
	}
	created := func(f *copier.Folder, rejected error) error {
		u.countFolder(f.Name)
		return rejected
	}
	return copier.Copy(ctx, u.client, source, mailOf(*u.report.Into), copier.Options{DryRun: u.report.DryRun, Created: created, Report: u.copied})
}

// copied records the outcome of copying a message.
func (u *undeletion) copied(f *copier.Folder, m *copier.Message, o copier.Outcome) error {
	switch {
	case o.State == copier.Present:
		u.report.Skipped++
	case o.State == copier.Stored:
		u.countMessage(f.Name, m.Size())
	case errors.Is(o.Err, covey.NotFound):
		u.fail(f.Name, errors.New("a message was purged while it was being copied"))
	default:
		u.fail(f.Name, o.Err)
	}
	return nil
}

// A sourceFolder is the existing and deleted mail under one folder name. It includes what the filter
// leaves out, which an earlier command may have copied.
type sourceFolder struct {
	*undeletion
	name        string
	selected    bool            // the filter matches the folder or one of its entries
	box         storage.Mailbox // zero unless the account was removed
	first, last uint64          // range of the IDs of its retained entries; 0 if it has none
}

func (u *undeletion) sourceFolders(ctx context.Context) (map[string]*sourceFolder, error) {
	from := mailOf(u.report.Account)
	folders := map[string]*sourceFolder{}
	if !u.report.Account.Removed.IsZero() {
		boxes, err := copier.Mailboxes(ctx, u.client, from)
		if err != nil {
			return nil, err
		}
		for _, box := range boxes {
			folders[box.Name] = &sourceFolder{undeletion: u, name: box.Name, selected: u.filter.MatchesFolder(box.Name), box: box}
		}
	}
	err := u.client.EachRetained(ctx, from, storage.RetainedFilter{}, func(entries []storage.Retained) error {
		for _, e := range entries {
			if folders[e.Folder] == nil {
				folders[e.Folder] = &sourceFolder{undeletion: u, name: e.Folder}
			}
			f := folders[e.Folder]
			f.selected = f.selected || u.filter.Matches(&e)
			f.first = cmp.Or(f.first, e.ID)
			f.last = e.ID
		}
		return nil
	})
	return folders, err
}

// The keys of messages are above all UIDs, which mean nothing in the other account.
const (
	existingKeys = 1 << 62
	deletedKeys  = 1 << 63
)

func (f *sourceFolder) list(ctx context.Context, fn func(*copier.Message) error) error {
	from := mailOf(f.report.Account)
	emit := func(m *copier.Message, key uint64, selected bool) error {
		m.Key = key
		if !selected {
			m.Role = copier.Excluded
		}
		return fn(m)
	}
	existing := copier.FromMailbox(f.client, from, f.box, nil)
	err := existing(ctx, func(m *copier.Message) error { return emit(m, existingKeys+m.Key, f.selected) })
	for after := max(f.first, 1) - 1; err == nil && after < f.last; {
		var entries []storage.Retained
		entries, err = f.client.Retained(ctx, from, after)
		if len(entries) == 0 {
			break
		}
		after = entries[len(entries)-1].ID
		entries = slices.DeleteFunc(entries, func(e storage.Retained) bool { return e.IsFolder() || e.Folder != f.name || e.ID > f.last })
		var messages []storage.Message
		for _, e := range entries {
			messages = append(messages, e.Message)
		}
		err = copier.FromList(ctx, f.client, from.Shard, messages, func(i int, m *copier.Message) error {
			return emit(m, deletedKeys+entries[i].ID, f.filter.Matches(&entries[i]))
		})
	}
	return err
}
