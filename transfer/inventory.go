package transfer

import (
	"context"
	"errors"
	"io"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/inventory"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage"
)

// Inventory reads the existing and deleted messages of an account that include selects, so that the
// caller can find out which messages the account already has. The function may adjust the Copy, and
// may clear the message's Prefix to compare only its body.
//
// A message that an administrator removed is passed to include as a deleted one, but is listed as an
// existing one. No restore, import or copy then stores it again while the removal can be undone.
func (c *Client) Inventory(ctx context.Context, a Account, include func(*storage.Message, *inventory.Copy) bool) (*inventory.Inventory, error) {
	listing, err := c.Folders(ctx, a)
	if err != nil {
		return nil, err
	}
	v := new(inventory.Inventory)
	var messages []storage.Message
	var copies []inventory.Copy
	flush := func() error {
		digests, err := c.Digests(ctx, a.Shard, messages)
		for i := range digests {
			if copies[i].Digest = digests[i]; digests[i] != 0 {
				v.Add(copies[i], messages[i].Size)
			}
		}
		messages, copies = messages[:0], copies[:0]
		return err
	}
	add := func(m *storage.Message, found inventory.Copy, isRemoved bool) error {
		if !include(m, &found) {
			return nil
		}
		if isRemoved {
			found.Deleted = inventory.Deleted{}
		}
		if messages, copies = append(messages, *m), append(copies, found); len(messages) < pagesize.Of(pageMessages) {
			return nil
		}
		return flush()
	}
	for _, box := range listing.Folders {
		if box.ID == 0 || box.NoSelect || box.Messages == 0 {
			continue
		}
		err := c.Messages(ctx, a, box.ID, 0, func(m *storage.Message) error { return add(m, inventory.Copy{Folder: box.Name, UID: m.UID}, false) })
		if err != nil && !errors.Is(err, covey.NotFound) { // the folder may just have been deleted
			return nil, err
		}
	}
	addRetained := func(list []storage.Retained) error {
		for _, e := range list {
			if e.IsFolder() {
				continue
			}
			deleted := inventory.Deleted{Entry: e.ID, Body: e.Message.Body, BodySize: e.Message.Size - int64(len(e.Message.Prefix))}
			if err := add(&e.Message, inventory.Copy{Folder: e.Folder, Deleted: deleted}, e.IsRemoved()); err != nil {
				return err
			}
		}
		return nil
	}
	for _, f := range []storage.RetainedFilter{{}, {Removed: true}} {
		if err := c.EachRetained(ctx, a, f, addRetained); err != nil {
			return v, err
		}
	}
	return v, flush()
}

// Digests reads messages of a shard and returns their digests. The digest of a message that is corrupt
// or has been purged is 0.
func (c *Client) Digests(ctx context.Context, shard covey.ShardID, list []storage.Message) ([]inventory.Digest, error) {
	ids, digests := make([]covey.BodyID, len(list)), make([]inventory.Digest, 0, len(list))
	for i := range list {
		ids[i] = list[i].Body
	}
	err := c.Bodies(ctx, shard, ids, func(_ covey.BodyID, r io.Reader) error {
		d, err := inventory.Sum(list[len(digests)].Prefix, r)
		if digests = append(digests, d); errors.Is(err, covey.NotFound) || errors.Is(err, covey.Corrupt) {
			return nil
		}
		return err
	})
	return digests, err
}
