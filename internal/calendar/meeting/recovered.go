package meeting

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/itip"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/textclean"
)

// MaxRecovered is the number of meetings that a Recovery names.
const MaxRecovered = 100

// A Recovered is an upcoming meeting that has come back. Its participants may still have it as canceled
// or declined.
type Recovered struct {
	Title   string    // one line
	Date    time.Time // the wall clock of the start; for a series, that of its first occurrence
	Recurs  bool
	Private bool
}

// A Recovery describes the recovered meetings of an account.
type Recovery struct {
	Meetings []Recovered // by date
	Total    int
}

// Unannounced returns the recovered meetings whose participants have not been notified since.
func (s *Service) Unannounced(ctx context.Context, store *collection.Store, owner directory.Account) (Recovery, error) {
	return s.eachRecovered(ctx, store, owner, func(Change) error { return nil })
}

// AnnounceRecovered notifies the participants of those meetings, and returns the meetings that it has done,
// even after an error. Repeating it sends nothing.
func (s *Service) AnnounceRecovered(ctx context.Context, store *collection.Store, owner directory.Account) (Recovery, error) {
	return s.eachRecovered(ctx, store, owner, func(c Change) error { return s.Resend(ctx, store, c) })
}

func (s *Service) eachRecovered(ctx context.Context, store *collection.Store, owner directory.Account, fn func(Change) error) (Recovery, error) {
	var found Recovery
	calendars, err := store.List(ctx, collection.Calendar)
	for _, c := range calendars {
		entries, err := c.Entries(ctx)
		if err != nil {
			return found, err
		}
		for _, e := range entries {
			m, err := s.readRecovered(ctx, owner, c, e)
			if m != nil {
				err = fn(Change{Owner: owner, Key: c.Key, Name: e.Name, If: isRecovered})
			}
			switch {
			case errors.Is(err, collection.ErrNoObject), errors.Is(err, collection.ErrCondition): // changed meanwhile
			case damage.IsBadItem(err): // one must not hide the rest
			case err != nil:
				return found, err
			case m != nil:
				found.add(*m)
			}
		}
	}
	return found, err
}

func isRecovered(e *collection.Entry) bool { return e != nil && e.Recovered() }

func (r *Recovery) add(m Recovered) {
	r.Total++
	r.Meetings = append(r.Meetings, m)
	slices.SortStableFunc(r.Meetings, func(a, b Recovered) int { return a.Date.Compare(b.Date) })
	r.Meetings = r.Meetings[:min(len(r.Meetings), MaxRecovered)]
}

// readRecovered returns nil unless the entry is a recovered meeting with somebody to notify.
func (s *Service) readRecovered(ctx context.Context, owner directory.Account, c *collection.Collection, e *collection.Entry) (*Recovered, error) {
	if !e.Recovered() || !e.MayOverlap(s.cfg.Now(), time.Time{}) {
		return nil, nil
	}
	ctx, held, err := s.cfg.Memory.changes.reserve(ctx, func() (int64, error) { return e.StoredSize(), nil })
	if err != nil {
		return nil, err
	}
	defer held.Release()
	o, err := c.Read(ctx, e)
	if err != nil {
		return nil, err
	}
	cal, people, err := s.parseObject(ctx, owner, o)
	if err != nil {
		return nil, err
	}
	if !itip.Scheduled(cal, people.match(owner)) {
		return nil, nil
	}
	return describeRecovered(cal, s.cfg.Now()), nil
}

// describeRecovered returns nil if the meeting is over or canceled.
func describeRecovered(cal *ical.Component, now time.Time) *Recovered {
	const maxTitle = 200
	timeline := ical.NewTimeline(cal, ical.TimeZone{})
	for event := range cal.Components("VEVENT") {
		if strings.EqualFold(event.Line("STATUS").Value(), "CANCELLED") || !timeline.Overlaps(event, ical.Range{Start: now}) {
			continue
		}
		start, _ := ical.ParseTime(event.Line("DTSTART").Value())
		title := strings.Clone(textclean.Line(event.Line("SUMMARY").Text(), maxTitle))
		return &Recovered{Title: title, Date: start.Clock, Recurs: event.Line("RRULE") != nil, Private: itip.HasPrivate(cal)}
	}
	return nil
}
