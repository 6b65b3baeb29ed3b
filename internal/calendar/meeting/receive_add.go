package meeting

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/itip"
)

// maxAdded limits the events that one click adds. A larger file is for the import.
const maxAdded = 100

// An Addition compares the events of a file, such as a booking, with the owner's calendars.
type Addition struct {
	Different  int // events whose UID is stored with other content
	Unreadable int

	missing [][]byte
}

// Missing returns the number of events that no calendar has.
func (a *Addition) Missing() int { return len(a.missing) }

// PlanAddition changes nothing. Its error is covey.Invalid or covey.TooBig if nothing can be added.
func (s *Service) PlanAddition(ctx context.Context, store *collection.Store, data []byte) (*Addition, error) {
	file, err := ical.Split(data)
	if err != nil {
		return nil, err
	}
	calendars, err := store.List(ctx, collection.Calendar)
	if err != nil {
		return nil, err
	}
	var plan Addition
	var count, size int
	for o := range file.Objects() {
		count++
		size += len(o.Data)
		if count > maxAdded || max(size, len(data)) > collection.MaxObjectSize {
			return nil, collection.ErrTooBig
		}
		event, err := s.unscheduled(o.Data)
		if err != nil {
			return nil, err
		}
		stored, err := readByUID(ctx, calendars, o.UID)
		switch {
		case errors.Is(err, collection.ErrNoObject):
			plan.missing = append(plan.missing, event)
		case err != nil:
			return nil, err
		case !bytes.Equal(stored.Data, event):
			plan.Different++
		}
	}
	if count == 0 {
		return nil, itip.ErrMessage
	}
	plan.Unreadable = file.Skipped
	return &plan, nil
}

// Store adds the missing events to the default calendar. It replaces nothing and sends nothing.
func (a *Addition) Store(ctx context.Context, store *collection.Store) error {
	for _, data := range a.missing {
		if _, err := store.Add(ctx, collection.Put{Key: defaultCalendar, Data: data}); err != nil {
			return err
		}
	}
	return nil
}

// unscheduled removes what would give the user a role in an event, so that editing or deleting it mails
// nobody. An external organizer stays, and can cancel it.
func (s *Service) unscheduled(data []byte) ([]byte, error) {
	cal, err := ical.Parse(data)
	if err != nil {
		return nil, err
	}
	organizer, ok := itip.OrganizerOf(cal)
	external := ok && !directory.Hosting{Directory: s.cfg.Directory}.Delivers(organizer.Domain)
	for _, c := range cal.Children {
		c.Remove("ATTENDEE")
		c.Lines = slices.DeleteFunc(c.Lines, func(l *ical.Line) bool {
			if l.Name != "ORGANIZER" {
				return false
			}
			address, _ := itip.Address(l)
			return !external || address != organizer
		})
	}
	return cal.Encode(), nil
}

func readByUID(ctx context.Context, calendars []*collection.Collection, uid string) (collection.Object, error) {
	for _, c := range calendars {
		e, err := c.LookupUID(ctx, uid)
		if err == nil {
			return c.Read(ctx, e)
		}
		if !errors.Is(err, collection.ErrNoObject) {
			return collection.Object{}, err
		}
	}
	return collection.Object{}, collection.ErrNoObject
}

// File stores an invitation without answering it, unless a calendar has its UID. It sends nothing.
func (s *Service) File(ctx context.Context, store *collection.Store, m Mail) error {
	return s.withArrival(ctx, store, m, directory.Account{}, func(a *arrival) error {
		if a.old != nil {
			return nil
		}
		applied, err := a.believe()
		if err != nil {
			return err
		}
		if applied.Calendar == nil {
			return itip.ErrNotInvited
		}
		return a.commit(ctx, applied)
	})
}
