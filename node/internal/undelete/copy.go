package undelete

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/inventory"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// copyAll copies an account's deleted mail to another account, and all its other mail too if the
// account was removed. The source is left as it is.
func (u *undeletion) copyAll(ctx context.Context) error {
	sources, err := u.sourceFolders(ctx, u.filter)
	if err != nil {
		return err
	}
	have, err := u.compare(ctx)
	if err != nil {
		return err
	}
	existing, err := u.client.Folders(ctx, mailOf(*u.report.Into))
	if err != nil {
		return err
	}
	boxes := make(map[string]storage.Mailbox, len(existing.Folders))
	for _, box := range existing.Folders {
		if box.ID != 0 && !box.NoSelect {
			boxes[box.Name] = box
		}
	}
	for _, source := range sources {
		c := folderCopy{undeletion: u, source: source, box: boxes[source.name], have: have}
		if err := c.run(ctx); err != nil {
			return fmt.Errorf("copy folder %q: %w", source.name, err)
		}
	}
	return nil
}

// compare returns the inventory of the destination, with the copies reserved that are in the same
// folder as in the source. That includes mail that the filter leaves out, which an earlier command may
// have copied.
func (u *undeletion) compare(ctx context.Context) (*inventory.Inventory, error) {
	var all storage.RetainedFilter
	sources, err := u.sourceFolders(ctx, all)
	if err != nil {
		return nil, err
	}
	var sizes inventory.Sizes
	for _, source := range sources {
		err := u.eachBatch(ctx, source, u.filter, func(batch []storage.Message) error {
			for i := range batch {
				sizes.Add(batch[i].Size)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	have, err := u.client.Inventory(ctx, mailOf(*u.report.Into), func(m *storage.Message, _ *inventory.Copy) bool { return sizes.Has(m.Size) })
	for _, source := range sources {
		if err != nil || !have.Lists(source.name) {
			continue
		}
		err = u.eachBatch(ctx, source, all, func(batch []storage.Message) error {
			digests, err := u.digests(ctx, have, batch)
			for _, d := range digests {
				have.Reserve(d, source.name)
			}
			return err
		})
	}
	return have, err
}

// digests returns the digests of source messages. It is 0 for those that the destination cannot have.
func (u *undeletion) digests(ctx context.Context, have *inventory.Inventory, batch []storage.Message) ([]inventory.Digest, error) {
	candidates := slices.DeleteFunc(slices.Clone(batch), func(m storage.Message) bool { return !have.MayHave(m.Size) })
	read, err := u.client.Digests(ctx, u.report.Account.Shard, candidates)
	if err != nil {
		return nil, err
	}
	all := make([]inventory.Digest, len(batch))
	for i := range batch {
		if have.MayHave(batch[i].Size) {
			all[i], read = read[0], read[1:]
		}
	}
	return all, nil
}

// A sourceFolder is a folder name that has mail to copy.
type sourceFolder struct {
	name        string
	mailbox     covey.MailboxID // the folder of a removed account; otherwise 0
	first, last uint64          // range of the IDs of its retained entries; 0 if it has none
}

// sourceFolders returns the folders that a filter selects, sorted by name.
func (u *undeletion) sourceFolders(ctx context.Context, filter storage.RetainedFilter) ([]*sourceFolder, error) {
	from := mailOf(u.report.Account)
	var list []*sourceFolder
	byName := map[string]*sourceFolder{}
	named := func(name string) *sourceFolder {
		if byName[name] == nil {
			byName[name] = &sourceFolder{name: name}
			list = append(list, byName[name])
		}
		return byName[name]
	}
	if !u.report.Account.Removed.IsZero() {
		listing, err := u.client.Folders(ctx, from)
		if err != nil {
			return nil, err
		}
		for _, box := range listing.Folders {
			if box.ID != 0 && !box.NoSelect && filter.MatchesFolder(box.Name) {
				named(box.Name).mailbox = box.ID
			}
		}
	}
	err := u.client.EachRetained(ctx, from, filter, func(entries []storage.Retained) error {
		for _, e := range entries {
			f := named(e.Folder)
			if f.last = e.ID; f.first == 0 {
				f.first = e.ID
			}
		}
		return nil
	})
	slices.SortFunc(list, func(a, b *sourceFolder) int { return strings.Compare(a.name, b.name) })
	return list, err
}

// copyBatch is the number of messages whose bodies are requested together.
const copyBatch = 256

// eachBatch calls fn with the existing and deleted messages of a source folder that a filter selects.
func (u *undeletion) eachBatch(ctx context.Context, source *sourceFolder, filter storage.RetainedFilter, fn func([]storage.Message) error) error {
	if !filter.MatchesFolder(source.name) {
		return nil
	}
	var batch []storage.Message
	add := func(m *storage.Message) (err error) {
		if batch = append(batch, *m); len(batch) == pagesize.Of(copyBatch) {
			batch, err = nil, fn(batch)
		}
		return err
	}
	from := mailOf(u.report.Account)
	if source.mailbox != 0 {
		if err := u.client.Messages(ctx, from, source.mailbox, 0, add); err != nil {
			return err
		}
	}
	for after := max(source.first, 1) - 1; after < source.last; {
		list, err := u.client.Retained(ctx, from, after)
		if err != nil {
			return err
		}
		after = source.last
		for _, e := range list {
			if after = e.ID; e.IsFolder() || e.Folder != source.name || !filter.Matches(&e) {
				continue
			}
			if err := add(&e.Message); err != nil {
				return err
			}
		}
	}
	if len(batch) == 0 {
		return nil
	}
	return fn(batch)
}

// A folderCopy copies one folder to the destination account of an undeletion.
type folderCopy struct {
	*undeletion
	source   *sourceFolder
	have     *inventory.Inventory // of the destination account
	box      storage.Mailbox      // the destination; zero if it does not exist yet
	opened   bool
	appender *transfer.Appender // nil in a dry run
}

func (c *folderCopy) run(ctx context.Context) error {
	empty := true
	err := c.eachBatch(ctx, c.source, c.filter, func(batch []storage.Message) error {
		empty = false
		return c.copyMissing(ctx, batch)
	})
	// A folder whose messages are all elsewhere has been renamed, but an empty one cannot be traced.
	if err == nil && empty {
		err = c.open(ctx)
	}
	if c.appender != nil {
		err = cmp.Or(err, c.appender.Flush(ctx))
	}
	return err
}

// open finds or creates the destination folder.
func (c *folderCopy) open(ctx context.Context) error {
	if c.opened {
		return nil
	}
	to, name := mailOf(*c.report.Into), c.source.name
	if c.opened = true; c.box.ID == 0 {
		c.count(&storage.Retained{Folder: name})
	}
	if c.report.DryRun {
		return nil
	}
	if c.box.ID == 0 {
		// The special use is not copied: it would redirect the Sent or Trash folder of the destination.
		results, err := c.client.ApplyIdempotent(ctx, to.Shard,
			storage.CreateMailbox{Account: to.ID, Name: name, Time: time.Now(), IfMissing: true}, storage.Subscribe{Account: to.ID, Name: name, On: true})
		if err != nil {
			return err
		}
		if results[0].Err != nil {
			return results[0].Err
		}
		c.box = results[0].Mailbox
	}
	c.appender = c.client.NewAppender(to, c.box)
	return nil
}

// copyMissing copies the messages that the destination account does not have.
func (c *folderCopy) copyMissing(ctx context.Context, batch []storage.Message) error {
	digests, err := c.digests(ctx, c.have, batch)
	if err != nil {
		return err
	}
	var ids []covey.BodyID
	var missing []transfer.NewMessage
	for i, m := range batch {
		match := c.have.Claim(digests[i], c.source.name)
		if match.Present {
			c.report.Skipped++
			continue
		}
		if err := c.open(ctx); err != nil {
			return err
		}
		if c.report.DryRun {
			c.copied(&m, nil)
			continue
		}
		m.Flags.System &^= covey.Deleted
		ids, missing = append(ids, m.Body), append(missing, transfer.NewMessage{
			Flags: m.Flags, Date: m.Date, Prefix: m.Prefix, Replaces: match.Deleted, Done: func(s transfer.Stored) { c.copied(&m, s.Err) },
		})
	}
	return c.client.Bodies(ctx, c.report.Account.Shard, ids, func(_ covey.BodyID, r io.Reader) error {
		next := missing[0]
		missing = missing[1:]
		return c.appender.Add(ctx, next, r)
	})
}

// copied records the outcome of copying a message.
func (c *folderCopy) copied(m *storage.Message, err error) {
	switch {
	case err == nil:
		c.count(&storage.Retained{Folder: c.source.name, Message: *m})
	case errors.Is(err, covey.NotFound):
		c.fail(c.source.name, errors.New("a message was purged while it was being copied"))
	default:
		c.fail(c.source.name, err)
	}
}
