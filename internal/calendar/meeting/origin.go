package meeting

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/itip"
	"github.com/covey-mail/covey/internal/damage"
)

// inherit prefers the bindings of an earlier object to today's. Those of the stored version come first.
func (r *revision) inherit(private []byte) error {
	if err := r.people.decode(private); err != nil {
		return err
	}
	return r.people.decode(r.stored.Private)
}

// resume lets a new object continue a deleted meeting, which is how clients undo, and how some move.
func (r *revision) resume(ctx context.Context, store *collection.Store) error {
	deleted, err := lastDeletion(ctx, store, r.request.Name)
	if err != nil {
		return err
	}
	remembered, err := store.MeetingDeleted(ctx, uidIn(r.New))
	if err != nil {
		return err
	}
	limit := 100 // a deleted calendar leaves no tombstones, but most meetings are simply new
	if remembered || !deleted.IsZero() {
		limit = collection.MaxObjects
	}
	last, err := deletedVersion(ctx, store, uidIn(r.New), limit)
	if err != nil {
		return err
	}
	if len(r.request.Origin) == 0 {
		r.request.Origin = last.Private
	}
	if err := r.inherit(r.request.Origin); err != nil || r.roleIn(r.New) != itip.Organizer {
		return err
	}
	reissued := itip.Reissue(r.Change, deleted)
	invitesNobody := itip.Reissue(r.Change, r.Now) == r.New
	switch {
	case r.Roster == nil, invitesNobody:
		r.New = reissued
	case last.Entry == nil:
		r.resumed = remembered || reissued != r.New && r.request.Predecessor == nil
	default:
		cal, err := ical.Parse(last.Data)
		if err != nil {
			return err
		}
		r.New = itip.Continue(r.New, cal)
		r.resumed = !last.current
		r.MinSequence = min(itip.Sequence(cal)+2, math.MaxInt32) // the cancellation had the next one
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

// A deletedObject is a version that can still be recovered.
type deletedObject struct {
	collection.Object
	time    time.Time
	current bool // its cancellation is the last that the guests can have heard
}

// deletedVersion returns the last deleted event with a UID, or zero unless it is among the newest limit.
func deletedVersion(ctx context.Context, store *collection.Store, uid string, limit int) (deletedObject, error) {
	var found collection.Deleted
	err := store.EachDeleted(ctx, 0, func(d collection.Deleted) error {
		if d.Type == collection.Event && d.HasUID(uid) {
			found = d
		}
		limit--
		if found.Entry != nil || limit == 0 {
			return errSearchDone
		}
		return nil
	})
	if err != nil && !errors.Is(err, errSearchDone) {
		return deletedObject{}, err
	}
	if found.Entry == nil {
		return deletedObject{}, nil
	}
	o, err := store.ReadVersion(ctx, found.Entry)
	if errors.Is(err, covey.NotFound) || damage.IsBadItem(err) {
		return deletedObject{}, nil // the client may have the only good copy
	}
	if err != nil {
		return deletedObject{}, err
	}
	c, err := store.Collection(ctx, found.Key)
	if errors.Is(err, collection.ErrNoCollection) {
		return deletedObject{Object: o, time: found.Time}, nil
	} else if err != nil {
		return deletedObject{}, err
	}
	p, err := decodePrivate(o.Private)
	return deletedObject{o, found.Time, p.writtenAt(c.PositionOf(o.Entry))}, err
}

func uidIn(cal *ical.Component) string {
	for c := range cal.Components("VEVENT") {
		return c.Line("UID").Text()
	}
	return ""
}
