package devices

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/covey-mail/covey/internal/testenv/davclient"
)

// Verify reads every object, and checks that each device's sync token leads to the full listing. It can
// be repeated after an error, which a delayed request may cause.
func (c *Collection) Verify(ctx context.Context, client davclient.Client) error {
	list, err := c.readAll(ctx, client)
	if err != nil {
		return c.checkError(err)
	}
	for i := range c.mirrors {
		m := &c.mirrors[i]
		if err := c.sync(ctx, client, m); err != nil {
			return c.checkError(err)
		}
		if !maps.Equal(m.Listing, list) {
			return fmt.Errorf("%s: sync tokens lead to %v, but the listing is %v", c.path, m.Listing, list)
		}
	}
	maps.DeleteFunc(c.objects, func(_ string, o *object) bool {
		return o.gone || o.version == "" && time.Now().After(o.settled)
	})
	return nil
}

func (c *Collection) readAll(ctx context.Context, client davclient.Client) (davclient.Listing, error) {
	list, err := c.list(ctx, client)
	if err != nil {
		return nil, err
	}
	for name := range list {
		if o := c.objects[name]; o != nil { // others have been reported
			if _, _, err := c.read(ctx, client, o); err != nil {
				return nil, err
			}
		}
	}
	return list, nil
}

// Checkpoint records that a standby has everything that was acknowledged so far.
func (c *Collection) Checkpoint() {
	for _, o := range c.objects {
		o.synced = o.state
	}
}

// RollBack allows a takeover to have undone what followed the checkpoint. Devices then leave most of
// the changed objects alone, so the rejoin owes them their last versions; it returns their number. They
// keep editing the others, and the rejoin must not overwrite that. Deletions are not merged.
func (c *Collection) RollBack() (owed int) {
	for i, name := range slices.Sorted(maps.Keys(c.objects)) {
		o := c.objects[name]
		contested := o.synced.version != "" && i%3 == 0
		if o.state != o.synced && !o.deleting && !contested {
			o.owed = o.version
			owed++
		}
		o.state = o.synced
	}
	return owed
}

// Merged records that the rejoin has ended.
func (c *Collection) Merged() {
	for _, o := range c.objects {
		if o.owed != "" {
			c.sawVersion(o, state{}, o.owed)
			o.owed = ""
		}
	}
}
