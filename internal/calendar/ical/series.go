package ical

import (
	"iter"
	"slices"
)

// An entry holds the times of an event, a task or a journal entry.
type entry struct {
	*Component
	start, id moment // id is the RECURRENCE-ID, or else start
	length    duration

	timed                           bool // start is set, perhaps from DUE
	hasStart, hasEnd, hasLength     bool // DTSTART, DTEND or DUE, and DURATION
	recurs, override, changesFuture bool
}

// An occurrence is the internal form of an Instance.
type occurrence struct {
	entry     *entry
	start, id moment
	end       int64 // in UTC
}

// entry remembers its result, because each of thousands of alarms may ask for one large entry.
func (t *Timeline) entry(c *Component) *entry {
	if t.entries[c] == nil {
		t.entries[c] = t.readEntry(c)
	}
	return t.entries[c]
}

func (t *Timeline) readEntry(c *Component) *entry {
	e := &entry{Component: c, changesFuture: changesFuture(c)}
	start := startLine(c)
	e.start, e.timed = t.moment(start)
	e.hasStart = e.timed && start.Name != "DUE"
	e.id, e.override = t.moment(c.Line("RECURRENCE-ID"))
	if !e.override {
		e.id = e.start
	}
	e.recurs = e.timed && (e.override || c.Line("RRULE").Value() != "" || c.Line("RDATE") != nil)
	var end moment
	if c.Name != "VJOURNAL" {
		end, e.hasEnd = t.moment(c.Line(endName(c)))
		e.length, e.hasLength = parseDuration(c.Line("DURATION").Value())
	}
	switch {
	case e.hasEnd && e.start.date && end.date:
		e.length = duration{days: (end.wall - e.start.wall) / day}
	case e.hasEnd: // every instance has the same exact length (RFC 5545 section 3.8.5.3)
		e.length = duration{seconds: end.utc - e.start.utc}
	}
	if e.length.nominal() <= 0 {
		e.length = duration{}
		if e.start.date && c.Name != "VTODO" {
			e.length.days = 1
		}
	}
	return e
}

func (t *Timeline) occurrence(e *entry, start, id moment) occurrence {
	return occurrence{entry: e, start: start, id: id, end: max(start.utc, t.add(start, e.length))}
}

// A series is the recurrence set of an object.
type series struct {
	master            *entry // nil if there are only overrides
	rules, exclusions []*rule
	removed           map[int64]bool // excluded and overridden starts, in UTC
	removedDays       map[int64]bool // by the wall clock at midnight
	splits            []int64        // where THISANDFUTURE overrides take effect, in UTC and in order
}

func (t *Timeline) loadSeries() *series {
	if t.series != nil {
		return t.series
	}
	s := &series{removed: make(map[int64]bool), removedDays: make(map[int64]bool)}
	t.series = s
	entries := t.cal.entries()
	i := slices.IndexFunc(entries, func(c *Component) bool { return c.Line("RECURRENCE-ID") == nil && startLine(c) != nil })
	if i < 0 {
		return s
	}
	s.master = t.entry(entries[i])
	start := Time{Clock: unix(s.master.start.wall), Date: s.master.start.date}
	s.rules = rulesOf(entries[i], "RRULE", start)
	s.exclusions = rulesOf(entries[i], "EXRULE", start)
	for l := range s.master.All("EXDATE") {
		for m := range t.moments(l) {
			if m.date {
				s.removedDays[m.wall] = true
			} else {
				s.removed[t.align(m).utc] = true
			}
		}
	}
	for _, c := range entries {
		if id, ok := t.moment(c.Line("RECURRENCE-ID")); ok {
			id = t.align(id)
			s.removed[id.utc] = true
			if changesFuture(c) {
				s.splits = append(s.splits, id.utc)
			}
		}
	}
	slices.Sort(s.splits)
	return s
}

// moments yields the times of a property, each with its length if it is a PERIOD.
func (t *Timeline) moments(l *Line) iter.Seq2[moment, *duration] {
	return func(yield func(moment, *duration) bool) {
		if !t.steps.spend(1 + (len(l.params)+len(l.value))/16) {
			return
		}
		zone := t.zoneOf(l)
		for p, ok := range l.periods {
			m := t.resolve(p.start, zone)
			var length *duration
			switch {
			case p.hasEnd:
				length = &duration{seconds: t.resolve(p.end, zone).utc - m.utc}
			case p.hasLength:
				length = new(p.length)
			}
			if !t.steps.spend(2) || ok && !yield(m, length) {
				return
			}
		}
	}
}

// align converts a time that identifies an instance to the form and the zone of the master's start.
// Clients mix dates with times here, although RFC 5545 forbids it.
func (t *Timeline) align(m moment) moment {
	start := t.series.master.start
	switch {
	case start.date || m.date:
		return t.at(start, floor(m.wall, day)+mod(start.wall, day))
	case m.floating || start.floating || m.zone == start.zone:
		return t.at(start, m.wall)
	}
	return t.atUTC(start, m.utc)
}

// share returns the original starts of the instances that the master or an override that changes the
// future describes. from is that override's RECURRENCE-ID, or -forever.
func (s *series) share(from int64) span {
	if i, _ := slices.BinarySearch(s.splits, from+1); i < len(s.splits) {
		return span{from, s.splits[i]}
	}
	return span{from, forever}
}

// occurrences yields the occurrences that e describes, in no order: all that touch s, and perhaps
// others. The sequence ends early if the budget runs out.
func (t *Timeline) occurrences(e *entry, s span) iter.Seq[occurrence] {
	return func(yield func(occurrence) bool) {
		if e.timed && !e.override {
			t.repeat(e, t.loadSeries().share(-forever), 0, s, yield)
			return
		}
		if !yield(t.occurrence(e, e.start, e.id)) || !e.changesFuture || t.loadSeries().master == nil {
			return
		}
		id := t.align(e.id)
		t.repeat(e, t.series.share(id.utc), e.start.wall-id.wall, s, yield)
	}
}

// repeat yields the occurrences near s whose original start is in share, with the length and the
// zone of e, and moved by shift on the wall clock.
func (t *Timeline) repeat(e *entry, share span, shift int64, s span, yield func(occurrence) bool) {
	if t.series.master == nil || !t.steps.spend(4*e.start.zone.cost()) {
		return
	}
	from := s.from - e.length.seconds
	from += min(e.start.zone.offsetsNear(from)) - e.length.days*day
	to := s.to + max(e.start.zone.offsetsNear(s.to))
	walls := span{max(from-shift, share.from-day), min(to-shift, share.to+day)}
	seen := make(map[int64]bool)
	for id, length := range t.starts(walls) {
		if !share.contains(id.utc) || seen[id.utc] || t.isRemoved(id) {
			continue
		}
		seen[id.utc] = true
		start := id
		if e.override {
			start = t.at(e.start, id.wall+shift)
		}
		o := t.occurrence(e, start, id)
		if length != nil && !e.override {
			o.end = max(start.utc, t.add(start, *length))
		}
		if !t.steps.spend(2) || !yield(o) {
			return
		}
	}
}

// starts yields every RDATE and the DTSTART of the master, and the times of its rules within walls.
func (t *Timeline) starts(walls span) iter.Seq2[moment, *duration] {
	return func(yield func(moment, *duration) bool) {
		master := t.series.master
		t.steps.spend(len(master.Lines) / 16)
		for l := range master.All("RDATE") {
			for m, length := range t.moments(l) {
				if !yield(t.align(m), length) {
					return
				}
			}
		}
		if !yield(master.start, nil) {
			return
		}
		for _, r := range t.series.rules {
			lastWall, lastUTC := r.end(master.start)
			for wall := range r.between(span{walls.from, min(walls.to, lastWall)}, &t.steps) {
				if m := t.at(master.start, wall); m.utc <= lastUTC && !yield(m, nil) {
					return
				}
			}
		}
	}
}

// end returns the limits that UNTIL sets for a series with the given start.
func (r *rule) end(start moment) (wall, utc int64) {
	if r.until == nil {
		return forever, forever
	}
	until := r.until.Clock.Unix()
	switch {
	case r.until.Date:
		return until + day - 1, forever
	case r.until.Local || start.floating:
		return until, forever
	}
	return until + day, until
}

func (t *Timeline) isRemoved(m moment) bool {
	for _, r := range t.series.exclusions {
		lastWall, lastUTC := r.end(m)
		for range r.between(span{m.wall, min(m.wall, lastWall)}, &t.steps) {
			if m.utc <= lastUTC {
				return true
			}
		}
	}
	return t.series.removed[m.utc] || t.series.removedDays[floor(m.wall, day)]
}
