package calendars

import (
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/service/collection"
)

// A Calendar is a calendar as one user may see and change it. It belongs to one request, and is not safe
// for concurrent use.
type Calendar struct {
	ID         string // unique for the user; the name, for their own calendars
	Owner      directory.Account
	Key        collection.Key // in the owner's account
	Properties collection.Properties
	Shared     bool // the owner is another account
	Writable   bool
	Err        error // the owner's account cannot be reached

	store  *collection.Store
	listed *collection.Collection
}

// Get returns the current version of an object.
func (c *Calendar) Get(ctx context.Context, name string) (collection.Object, error) {
	return c.store.Get(ctx, c.Key, name)
}

// Each calls fn for the objects that may overlap a range, whose zero ends are open.
func (c *Calendar) Each(ctx context.Context, start, end time.Time, fn func(collection.Object) error) error {
	entries, err := c.listed.Entries(ctx)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !e.MayOverlap(start, end) {
			continue
		}
		o, err := c.listed.Read(ctx, e)
		if errors.Is(err, collection.ErrNoObject) {
			continue
		}
		if err != nil {
			return err
		}
		if err := fn(o); err != nil {
			return err
		}
	}
	return nil
}
