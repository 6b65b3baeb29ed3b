package collection

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/booking"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/storage"
)

// ErrRoomZone rejects a time zone that would move bookings without a check.
var ErrRoomZone = covey.Errorf(covey.Denied, "%w", covey.Bound("a room's time zone cannot change while it has upcoming all-day or floating events"))

// A revision is the object that a write stores.
type revision struct {
	next     *Entry
	replaced *Entry    // nil or a tombstone for a new object
	key      Key       // where replaced is
	now      time.Time // zero for the present
}

// guardRoom rejects a write that would make the events of a room overlap, and otherwise makes it conditional on
// what the check has read. It does nothing for other accounts.
func (s *Store) guardRoom(ctx context.Context, calendars []*Collection, w *write) error {
	if w.stores == nil || w.stores.next.Type != Event {
		return nil
	}
	if p := calendars[0].admitted; p != nil && p.Other[roomKey] == "" { // saves three round trips
		return nil
	}
	r, err := RoomOf(ctx, calendars)
	if damage.IsBadItem(err) { // admit then closes the default calendar, and a user still needs the others
		return nil
	}
	if err != nil || r.Address.IsZero() {
		return err
	}
	err = s.checkBooking(ctx, r, w)
	if errors.Is(err, covey.NotFound) { // a version has just been replaced
		return covey.Errorf(covey.Conflict, "read a booking: %v", err)
	} else if err != nil {
		return err
	}
	return calendars[0].fence(ctx, w)
}

func (s *Store) checkBooking(ctx context.Context, r *Room, w *write) (err error) {
	v := w.stores
	var before Object
	after := Object{Data: w.data, Private: w.private}
	if v.next.body != 0 {
		if after, err = s.ReadVersion(ctx, v.next); err != nil {
			return err
		}
	}
	if v.replaced.live() {
		before, err = s.ReadVersion(ctx, v.replaced)
		if err != nil && !damage.IsBadItem(err) {
			return err
		}
	}
	stored, _ := r.Parse(before) // an unreadable version holds nothing, and can be replaced
	next, err := r.Parse(after)
	if err != nil {
		return err
	}
	check, err := booking.NewCheck(stored, next, cmp.Or(v.now, time.Now()))
	if err != nil {
		return err
	}
	wants, err := r.Check(ctx, check, func(key Key, e *Entry) bool {
		return v.replaced != nil && key == v.key && e.Name == v.replaced.Name
	})
	return cmp.Or(err, next.Err(wants))
}

// fence makes a write change the default calendar c, and expect it as it was listed. Every booking does so,
// whichever calendar it is in, so of two that have not seen each other only one succeeds.
func (c *Collection) fence(ctx context.Context, w *write) error {
	inDefault := func(e storage.CollectionEdit) bool { return e.Name == c.mailboxName() }
	if !slices.ContainsFunc(w.edits, inDefault) {
		var described *Entry
		edit, err := c.edit(ctx, func(x *view) { described = x.byName("") })
		if err != nil || described == nil {
			return cmp.Or(err, errBusy)
		}
		edit.Add = described.newObject(c.Key)
		edit.Remove = seqs(described)
		w.edits = append(w.edits, edit)
	}
	for _, e := range w.edits {
		if inDefault(e) && e.UIDNext != c.box.UIDNext {
			return covey.Errorf(covey.Conflict, "the room's calendars have changed")
		}
	}
	return nil
}

// guardRoomZone returns ErrRoomZone if an upcoming event would have other times in a new zone.
func (s *Store) guardRoomZone(ctx context.Context, definition string) error {
	r, err := s.Room(ctx)
	if err != nil {
		return err
	}
	zone, _ := ical.ParseTimeZone([]byte(definition)) // as in RoomOf
	upcoming := func(_ Key, e *Entry) bool { return e.MayOverlap(time.Now(), time.Time{}) }
	return r.each(ctx, upcoming, func(o booking.Object) error {
		moved := o
		moved.Zone = zone
		check, err := booking.NewCheck(o, moved, time.Now())
		if err != nil || len(check.Windows) > 0 {
			return ErrRoomZone
		}
		return nil
	})
}
