package calendars

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/damage"
)

// maxCachedVersions limits the hiddenCache to about 5 MB.
const maxCachedVersions = 40_000

// A hiddenCache remembers which objects in rooms' calendars are hidden. That depends on their content, and every
// device lists the calendar after each booking.
type hiddenCache struct {
	mu     sync.Mutex // guards hidden
	hidden map[objectVersion]bool
}

type objectVersion struct {
	room covey.AccountID
	etag string
}

func (h *hiddenCache) load(v objectVersion) (hidden, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	hidden, ok = h.hidden[v]
	return hidden, ok
}

func (h *hiddenCache) store(v objectVersion, hidden bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.hidden == nil || len(h.hidden) >= maxCachedVersions {
		h.hidden = make(map[objectVersion]bool)
	}
	h.hidden[v] = hidden
}

func (c *Calendar) versionOf(e *collection.Entry) objectVersion {
	return objectVersion{c.Owner.ID, e.ETag()}
}

// knownHidden reports whether the user sees nothing of an object, if that is known without reading it.
func (c *Calendar) knownHidden(e *collection.Entry) (hidden, ok bool) {
	if !c.room || isTombstone(e) {
		return false, true
	}
	return c.user.s.hidden.load(c.versionOf(e))
}

// learnHidden reports whether the user sees nothing of an object, and caches the result.
func (c *Calendar) learnHidden(ctx context.Context, o collection.Object) (bool, error) {
	_, err := c.visible(ctx, o)
	hidden := errors.Is(err, collection.ErrNoObject)
	if err != nil && !hidden {
		return false, err
	}
	c.user.s.hidden.store(c.versionOf(o.Entry), hidden)
	return hidden, nil
}

// hides reports whether the user sees nothing of an object. A corrupt one is listed, and fails when it is read.
func (c *Calendar) hides(ctx context.Context, e *collection.Entry) (bool, error) {
	hidden, ok := c.knownHidden(e)
	if ok {
		return hidden, nil
	}
	o, err := c.listed.Read(ctx, e)
	if err == nil {
		hidden, err = c.learnHidden(ctx, o)
	}
	if damage.IsBadItem(err) || errors.Is(err, collection.ErrNoObject) {
		return false, nil
	}
	return hidden, err
}

// tombstoneHidden replaces the hidden objects in a list with tombstones, which make clients delete their copies.
func (c *Calendar) tombstoneHidden(ctx context.Context, list []*collection.Entry) ([]*collection.Entry, error) {
	if !c.room {
		return list, nil
	}
	unknown := slices.DeleteFunc(slices.Clone(list), func(e *collection.Entry) bool {
		_, ok := c.knownHidden(e)
		return ok
	})
	err := c.listed.ReadEach(ctx, unknown, func(o collection.Object) error { // fills the cache with few round trips
		_, err := c.learnHidden(ctx, o)
		return err
	})
	if err != nil && !damage.IsBadItem(err) {
		return nil, err
	}
	for i, e := range list {
		hidden, err := c.hides(ctx, e)
		if err != nil {
			return nil, err
		}
		if hidden {
			list[i] = &collection.Entry{Name: e.Name, Type: collection.Tombstone, Seq: e.Seq}
		}
	}
	return list, nil
}

func isTombstone(e *collection.Entry) bool { return e.Type == collection.Tombstone }
