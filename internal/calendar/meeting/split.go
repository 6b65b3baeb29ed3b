package meeting

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/itip"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/feature"
)

const (
	maxCutBytes = 256 << 10 // of private.cut

	// Anyone can send an invitation that claims to continue a series, so the search for it is limited.
	maxPartsRead  = 200
	maxLaterParts = 20
	maxPartsBytes = 2 * collection.MaxObjectSize
)

// A part is a stored object that may belong to a split series.
type part struct {
	calendar *collection.Collection
	*collection.Entry
}

// seriesStart returns zero if cal has only single occurrences, or is canceled.
func seriesStart(cal *ical.Component) time.Time {
	for c := range cal.Components("VEVENT") {
		if c.Line("RECURRENCE-ID") == nil && c.Line("STATUS").Value() != "CANCELLED" {
			return ical.NewTimeline(cal, ical.TimeZone{}).Extent(c).Start
		}
	}
	return time.Time{}
}

// firstStart returns the earliest start of an event in cal.
func firstStart(cal *ical.Component) (first time.Time) {
	timeline := ical.NewTimeline(cal, ical.TimeZone{})
	for c := range cal.Components("VEVENT") {
		if start := timeline.Extent(c).Start; first.IsZero() || start.Before(first) {
			first = start
		}
	}
	return first
}

// continueSeries sets a.result if a new invitation is the later part of a series that the owner has from
// the same organizer. It is then an update, so neither mail rules nor the lack of colleagues keep it out.
func (s *Service) continueSeries(ctx context.Context, a *arrival, who author) (bool, error) {
	earlier, err := s.earlierPart(ctx, a, who)
	if err != nil || earlier == nil {
		return false, err
	}
	fresh, err := itip.Apply(nil, earlier.incoming(who.match(earlier)))
	if err != nil || fresh.Calendar == nil {
		return false, err
	}
	cal, err := earlier.passOn(fresh.Calendar, nil)
	if err != nil || cal == nil {
		return false, err
	}
	if admitted, err := s.admitSplit(ctx, a, who); !admitted {
		return false, err
	}
	calendar, err := a.store.Collection(ctx, earlier.key)
	if err != nil {
		return false, err
	}
	if a.name, err = nameFor(ctx, calendar, a.uid()); err != nil {
		return false, err
	}
	a.key = earlier.key
	a.people = earlier.people
	a.result = itip.Applied{Calendar: cal}
	return true, a.repeatAnswers(s.cfg.Now())
}

// continueLate returns cal, the copy after a message, with the settings of the earlier part if the message
// brings a series that its own exceptions have overtaken.
func (s *Service) continueLate(ctx context.Context, a *arrival, who author, cal *ical.Component) (*ical.Component, error) {
	if a.old == nil || a.method != itip.Request || !seriesStart(a.old).IsZero() || seriesStart(cal).IsZero() {
		return cal, nil
	}
	earlier, err := s.earlierPart(ctx, a, who)
	if err != nil || earlier == nil {
		return cal, err
	}
	inherited, err := earlier.passOn(cal, a.old)
	return cmp.Or(inherited, cal), err
}

// passOn calls itip.Inherit with the copy, or else with what was cut off it.
func (a *arrival) passOn(later, filed *ical.Component) (_ *ical.Component, err error) {
	change := itip.Change{Old: a.old, New: later, Me: a.me()}
	if cal := itip.Inherit(change, filed); cal != nil || len(a.private.cut) == 0 {
		return cal, nil
	}
	if change.Old, err = ical.Parse(a.private.cut); err != nil {
		return nil, err
	}
	return itip.Inherit(change, filed), nil
}

// earlierPart returns the message together with the last part of its series that starts no later, or nil.
func (s *Service) earlierPart(ctx context.Context, a *arrival, who author) (found *arrival, _ error) {
	linked := a.method == itip.Request && ical.SeriesID(a.message) != a.uid()
	if !linked || a.room || !feature.Scheduling.On(a.level) || !a.deleted.IsZero() {
		return nil, nil
	}
	startOf := seriesStart
	if seriesStart(a.message).IsZero() {
		startOf = firstStart
	}
	id, start := ical.SeriesID(a.message), startOf(a.message)
	parts, err := possibleParts(ctx, a.store, id, start)
	if err != nil {
		return nil, err
	}
	var latest time.Time
	var spans []span
	budget := int64(maxPartsBytes)
	for _, p := range parts {
		if p.Size > budget || p.HasUID(a.uid()) {
			continue
		}
		budget -= p.Size
		other, err := s.withPart(ctx, *a, p, who)
		if errors.Is(err, covey.Invalid) || damage.IsBadItem(err) {
			continue
		} else if err != nil {
			return nil, err
		}
		if other == nil {
			continue
		}
		if live, ok := spanOf(other.old); ok {
			spans = append(spans, live)
		}
		if at := startOf(other.old); at.After(latest) && !at.After(start) {
			found = other
			latest = at
		} else if found == nil && at.IsZero() && who.account.ID != 0 { // it may have been canceled after the split
			found = other
		}
	}
	// One shortening may be late. More would let one accepted invitation admit any number of others.
	if countOverlapping(spans) > 1 {
		return nil, nil
	}
	return found, nil
}

// withPart returns a with p as its copy, or nil unless p is the author's invitation to the same series.
func (s *Service) withPart(ctx context.Context, a arrival, p part, who author) (_ *arrival, err error) {
	a.key = p.calendar.Key
	if a.stored, err = p.calendar.Read(ctx, p.Entry); err != nil {
		return nil, err
	}
	if a.old, err = ical.Parse(a.stored.Data); err != nil || ical.SeriesID(a.old) != ical.SeriesID(a.message) {
		return nil, err
	}
	if a.private, err = decodePrivate(a.stored.Private); err != nil {
		return nil, err
	}
	if a.people, err = s.participantsFor(ctx, a.Owner, a.stored.Private, a.old); err != nil {
		return nil, err
	}
	if err := s.identify(ctx, &a, who.account); err != nil {
		return nil, err
	}
	organizer, _ := itip.OrganizerOf(a.old)
	if itip.PartOf(a.old, a.me()).Role != itip.Attendee || !who.match(&a)(organizer) {
		return nil, nil
	}
	return &a, nil
}

// possibleParts returns the object whose UID is id, and then the meetings that run around start or later,
// most recently changed first. The index does not have the links.
func possibleParts(ctx context.Context, store *collection.Store, id string, start time.Time) ([]part, error) {
	calendars, err := store.List(ctx, collection.Calendar)
	if err != nil {
		return nil, err
	}
	var first, others, later []part
	for _, c := range calendars {
		if e, err := c.LookupUID(ctx, id); err == nil {
			first = append(first, part{c, e})
		} else if !errors.Is(err, collection.ErrNoObject) {
			return nil, err
		}
		entries, err := c.Entries(ctx)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			switch {
			case e.ScheduleTag() == "", e.HasUID(id):
			case e.MayOverlap(start.AddDate(0, -3, -7), start.Add(time.Second)):
				others = append(others, part{c, e})
			case e.MayOverlap(start, time.Time{}):
				later = append(later, part{c, e})
			}
		}
		others = newestParts(others, maxPartsRead)
		later = newestParts(later, maxLaterParts)
	}
	return slices.Concat(first, others, later), nil
}

func newestParts(parts []part, n int) []part {
	slices.SortFunc(parts, func(a, b part) int { return cmp.Or(b.Modified().Compare(a.Modified()), cmp.Compare(b.Seq, a.Seq)) })
	return parts[:min(len(parts), n)]
}

// followUpdate completes a.result for a verified message to a guest.
func (a *arrival) followUpdate(now time.Time) error {
	if a.method == itip.Reply || !feature.Scheduling.On(a.level) {
		return nil
	}
	if before := itip.BeforeCut(itip.Change{Old: a.old, New: a.result.Calendar, Me: a.me()}); before != nil {
		if data := a.underPresentAddress(before, a.me()).Encode(); len(data) <= maxCutBytes {
			a.private.cut = data
		}
	}
	// Other servers need not show the answers in a request, and may respond to a reply with another request.
	if a.method != itip.Request || a.people.hasExternalOrganizer(a.message) && !a.recovered {
		return nil
	}
	return a.repeatAnswers(now)
}

// repeatAnswers announces the answers in a.result that the message lacks.
func (a *arrival) repeatAnswers(now time.Time) (err error) {
	r := revision{request: Change{Owner: a.Owner}}
	r.Change = itip.Change{Old: a.old, New: a.result.Calendar, Me: a.me(), Now: now.Truncate(time.Second), Roster: &itip.Roster{Recovered: a.recovered}}
	if r.New, err = itip.RepeatAnswers(r.Change, a.message); err != nil || r.New == nil {
		return err
	}
	a.result.Calendar = r.New
	a.note, err = r.note()
	return err
}
