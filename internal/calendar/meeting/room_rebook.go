package meeting

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/itip"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/feature"
)

// RequestRooms sends local rooms a new request for the owner's upcoming meetings that were imported, restored or
// recovered, and sends nothing to people. A refusal reaches only the owner. If the owner is a room, it repeats its
// answers for the bookings that were restored or recovered. It returns the requested meetings, even after an error.
// Repeating it sends nothing.
func (s *Service) RequestRooms(ctx context.Context, store *collection.Store, owner directory.Account) (Recovery, error) {
	return s.requestRooms(ctx, store, owner, false)
}

// RequestAllRooms is RequestRooms for all upcoming meetings, for an account that is back after its removal.
func (s *Service) RequestAllRooms(ctx context.Context, store *collection.Store, owner directory.Account) (Recovery, error) {
	return s.requestRooms(ctx, store, owner, true)
}

func (s *Service) requestRooms(ctx context.Context, store *collection.Store, owner directory.Account, all bool) (found Recovery, _ error) {
	if !feature.RoomUpdates.On(s.cfg.Directory.Level()) {
		return found, nil
	}
	calendars, err := store.List(ctx, collection.Calendar)
	if err != nil {
		return found, err
	}
	err = s.eachUpcoming(ctx, calendars, func(ctx context.Context, c *collection.Collection, o collection.Object) error {
		change := Change{Owner: owner, Key: c.Key, Name: o.Name, If: collection.IfETag(o.ETag())}
		r, err := s.newRevision(ctx, store, change)
		if err != nil {
			return err
		}
		at := c.PositionOf(o.Entry)
		role := r.roleIn(r.Old)
		cameBack := len(r.private.history) > 0 && !r.private.writtenAt(at)
		if role == itip.Attendee && s.rooms().Has(owner.ID) && (all || cameBack) {
			return s.Resend(ctx, store, change)
		}
		known := r.private.writtenAt(at) || r.private.roomsAskedAt(at)
		if role != itip.Organizer || known && !all {
			return nil
		}
		r.Rooms = r.people.roomsOrRemoved(s.cfg.Directory, r.Old)
		r.MinSequence = jump(itip.Sequence(r.Old), s.cfg.Now()) + 1 // above a cancellation that has just made the same jump
		if asked, err := r.askRooms(ctx, store, at); err != nil || !asked {
			return err
		}
		if m := describeRecovered(r.New, r.Now); m != nil {
			found.add(*m)
		}
		return nil
	})
	return found, err
}

// A meetingFunc works on a stored meeting. The context has its reservation.
type meetingFunc func(context.Context, *collection.Collection, collection.Object) error

// eachUpcoming calls fn for the meetings that may not have ended, with the memory to change them. It skips
// those that are unreadable or invalid, and calls fn again for one that was changed meanwhile.
func (s *Service) eachUpcoming(ctx context.Context, calendars []*collection.Collection, fn meetingFunc) error {
	for _, c := range calendars {
		entries, err := c.Entries(ctx)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if e.Type != collection.Event || !e.MayOverlap(s.cfg.Now(), time.Time{}) {
				continue
			}
			err := withMeeting(ctx, s.cfg.Memory.changes, c, e, fn)
			kind := covey.KindOf(err)
			if err != nil && !errors.Is(err, collection.ErrNoObject) && !damage.IsBadItem(err) && kind != covey.Invalid {
				return err
			}
		}
	}
	return nil
}

func withMeeting(ctx context.Context, memory lanes, c *collection.Collection, e *collection.Entry, fn meetingFunc) error {
	ctx, held, err := memory.reserve(ctx, func() (int64, error) { return 2 * e.StoredSize(), nil })
	if err != nil {
		return err
	}
	defer held.Release()
	for range maxAttempts {
		o, err := c.Read(ctx, e)
		if err != nil || !hasOrganizer(o.Data) {
			return err
		}
		if err := fn(ctx, c, o); !errors.Is(err, collection.ErrCondition) {
			return err
		}
		if e, err = c.Lookup(ctx, e.Name); err != nil { // the outbox may keep the replaced version readable
			return err
		}
	}
	return errBusy
}

// askRooms stores the version in which the rooms have yet to answer as r.New, and reports whether there are any.
func (r *revision) askRooms(ctx context.Context, store *collection.Store, at collection.Position) (asked bool, err error) {
	if !slices.ContainsFunc(itip.Attendees(r.Old), r.Rooms) {
		return false, nil
	}
	r.New = r.Old
	r.New, asked, err = itip.AskRooms(r.Change)
	if err != nil || !asked && r.private.writtenAt(at) {
		return false, err
	}
	// Even with nothing to ask, the version is marked, so that a later answer does not announce it to the guests.
	// Replies in flight still count, unless the cancellation of a deleted meeting has voided them.
	if !asked && !r.stored.Recovered() {
		r.New = r.Old
	}
	if err := r.people.forgetUnknown(r.stored.Private); err != nil {
		return false, err
	}
	r.private.people = r.people.encode(r.New)
	r.private.asksRooms = true
	if r.private.writtenAt(at) { // the guests do not get this version
		r.private.history = nil
	}
	c := r.request
	put := collection.Put{Key: c.Key, Name: c.Name, Data: r.New.Encode(), If: c.If, IgnoreQuota: true, Quiet: true}
	put.ScheduleTag = cmp.Or(r.stored.ScheduleTag(), scheduleTag(put.Data))
	if asked {
		put.Announce = newNote(r.Change, c.Owner.ID, toRooms).encode()
	}
	put.Seal = r.private.seal(r.level)
	_, err = store.Put(ctx, put)
	return asked, err
}

// DropCalendar deletes a calendar or an address book, and sends nothing to people. Local rooms get a
// cancellation of its upcoming meetings. If the owner is a room, it declines the bookings instead.
func (s *Service) DropCalendar(ctx context.Context, store *collection.Store, owner directory.Account, key collection.Key) error {
	if key.Kind != collection.Calendar || key.Name == collection.DefaultName || !feature.RoomUpdates.On(s.cfg.Directory.Level()) {
		return store.Drop(ctx, key, "")
	}
	c, err := store.Collection(ctx, key)
	if err != nil {
		return err
	}
	released := false
	err = s.eachUpcoming(ctx, []*collection.Collection{c}, func(ctx context.Context, _ *collection.Collection, o collection.Object) error {
		cal, people, err := s.parseObject(ctx, owner, o)
		if err != nil {
			return err
		}
		var n note
		switch role := itip.PartOf(cal, people.match(owner)).Role; {
		case role == itip.Attendee && s.rooms().Has(owner.ID):
			n = newNote(itip.Change{Now: s.cfg.Now(), RoomUpdates: true}, owner.ID, toEveryone)
		case role == itip.Organizer && slices.ContainsFunc(itip.Attendees(cal), people.rooms(s.cfg.Directory)):
			n = releaseNote(cal, owner.ID, s.cfg.Now())
		default:
			return nil
		}
		released = true
		return store.AnnounceDeletion(ctx, o.Entry, n.encode())
	})
	if err == nil {
		err = store.Drop(ctx, key, "")
	}
	if err != nil && released { // the meetings are still there
		_, _ = s.RequestAllRooms(ctx, store, owner) // the first error says more
	}
	return err
}

// releaseNote returns the note that cancels the bookings of a stored version, whatever its history.
func releaseNote(cal *ical.Component, owner covey.AccountID, now time.Time) note {
	return newNote(itip.Change{Now: now, MinSequence: jump(itip.Sequence(cal), now), RoomUpdates: true}, owner, cancelRooms)
}

// ReplaceImported is collection.Store.Put for an imported version that overwrites another. It cancels the
// bookings of that one, and RequestRooms then makes those of the new one. It needs feature.RoomUpdates.
func ReplaceImported(ctx context.Context, store *collection.Store, current collection.Object, put collection.Put) error {
	if old := bookedVersion(current); old != nil {
		next, err := ical.Parse(put.Data)
		if err != nil {
			return err
		}
		put.Data = itip.Continue(next, old).Encode()
		put.Announce = releaseNote(old, 0, time.Now()).encode()
	}
	_, err := store.Put(ctx, put)
	return err
}

// ImportedBefore reports whether a stored meeting with a room is data, apart from what booking has changed in it.
func ImportedBefore(current collection.Object, data []byte) bool {
	old := bookedVersion(current)
	if old == nil {
		return false
	}
	next, err := ical.Parse(data)
	return err == nil && itip.SameMeeting(old, next)
}

// MayBeMeeting reports whether an object may have an organizer, without parsing it.
func MayBeMeeting(data []byte) bool { return hasOrganizer(data) }

// bookedVersion returns nil unless an object is a scheduled meeting with a room.
func bookedVersion(o collection.Object) *ical.Component {
	if len(o.Private) == 0 {
		return nil
	}
	cal, err := ical.Parse(o.Data)
	if err != nil || len(itip.RoomsIn(cal)) == 0 {
		return nil
	}
	return cal
}
