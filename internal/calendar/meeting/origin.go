package meeting

import (
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/itip"
)

// inherit prefers the bindings of an earlier object to today's. Those of the stored version come first.
func (r *revision) inherit(private []byte) error {
	if err := r.people.decode(private); err != nil {
		return err
	}
	return r.people.decode(r.stored.Private)
}

// resume lets a new object continue the meeting that was deleted under its name, which is how clients undo.
func (r *revision) resume(ctx context.Context, store *collection.Store) error {
	deleted, err := lastDeletion(ctx, store, r.request.Name)
	if err != nil {
		return err
	}
	if !deleted.IsZero() && len(r.request.Origin) == 0 {
		private, err := deletedBindings(ctx, store, r.request, deleted)
		if err != nil {
			return err
		}
		if err := r.inherit(private); err != nil {
			return err
		}
	}
	if r.roleIn(r.New) == itip.Organizer {
		r.New = itip.Reissue(r.Change, deleted)
	}
	return nil
}

// lastDeletion returns when an object with a name last left any calendar, or zero if that is not known.
func lastDeletion(ctx context.Context, store *collection.Store, name string) (last time.Time, _ error) {
	calendars, err := store.List(ctx, collection.Calendar)
	for _, c := range calendars {
		deleted, err := c.DeletedAt(ctx, name)
		if err != nil {
			return last, err
		}
		if deleted.After(last) {
			last = deleted
		}
	}
	return last, err
}

var errSearchDone = errors.New("the search is done")

// deletedBindings returns the private data of the meeting that c stores again, if it is still retained.
func deletedBindings(ctx context.Context, store *collection.Store, c Change, deleted time.Time) ([]byte, error) {
	const clockSkew = time.Hour // another node may have dated the tombstone
	var found *collection.Entry
	err := store.EachDeleted(ctx, 0, func(d collection.Deleted) error {
		if d.Type == collection.Event && d.Name == c.Name {
			found = d.Entry
		}
		if found != nil || deleted.Sub(d.Time) > clockSkew {
			return errSearchDone
		}
		return nil
	})
	if err != nil && !errors.Is(err, errSearchDone) {
		return nil, err
	}
	if found == nil {
		return nil, nil
	}
	o, err := store.ReadVersion(ctx, found)
	if errors.Is(err, covey.NotFound) || errors.Is(err, covey.Corrupt) {
		return nil, nil // the client may have the only good copy
	}
	if err != nil || !sameUID(o.Data, c.Data) {
		return nil, err
	}
	return o.Private, nil
}

func sameUID(a, b []byte) bool {
	first, err := ical.Describe(a)
	if err != nil {
		return false
	}
	second, err := ical.Describe(b)
	return err == nil && first.UID == second.UID
}
