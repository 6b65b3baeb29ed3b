package ical

import "strconv"

// Overlaps is the time-range test of RFC 4791 section 9.9 for a VEVENT, VTODO, VJOURNAL or VALARM of
// the object. It considers the instances that c describes, so not those of a master that are
// overridden. Other components never overlap.
func (t *Timeline) Overlaps(c *Component, r Range) bool {
	s := r.span()
	switch {
	case c.Name == "VALARM":
		return t.steps.exhausted() || t.triggers(c, s)
	case isEntry(c.Name):
		return t.steps.exhausted() || t.matches(t.entry(c), s, func(o occurrence) bool { return t.overlaps(o, s) })
	}
	return false
}

// PropertyInRange is the time-range test for the property l of c. The start and the end of a recurring
// entry are those of any of its instances.
func (t *Timeline) PropertyInRange(c *Component, l *Line, r Range) bool {
	s := r.span()
	switch {
	case t.steps.exhausted():
		return true
	case isEntry(c.Name) && l.Name == "DTSTART":
		return t.matches(t.entry(c), s, func(o occurrence) bool { return s.contains(o.start.utc) })
	case isEntry(c.Name) && l.Name == endName(c):
		return t.matches(t.entry(c), s, func(o occurrence) bool { return s.contains(o.end) })
	}
	for m := range t.moments(l) {
		if s.contains(m.utc) {
			return true
		}
	}
	return t.steps.exhausted()
}

// ImpliesEnd reports whether name is the DTEND or DUE that c expresses as a DURATION. A time range applies
// to it all the same (RFC 4791 section 9.9), and PropertyInRange needs only a line with the name.
func (c *Component) ImpliesEnd(name string) bool {
	return name == endName(c) && c.Line(name) == nil && c.Line("DTSTART") != nil && c.Line("DURATION") != nil
}

// matches reports whether an occurrence near s passes a test, or the budget runs out.
func (t *Timeline) matches(e *entry, s span, test func(occurrence) bool) bool {
	for o := range t.occurrences(e, s) {
		if test(o) {
			return true
		}
	}
	return t.steps.exhausted()
}

func (s span) contains(t int64) bool { return s.from <= t && t < s.to }

func (t *Timeline) overlaps(o occurrence, s span) bool {
	switch {
	case o.entry.Name == "VTODO":
		return t.taskOverlaps(o, s)
	case !o.entry.timed:
		return false
	case o.end == o.start.utc: // also with an equal DTEND, or adjacent ranges would both miss it
		return s.contains(o.end)
	}
	return s.from < o.end && s.to > o.start.utc
}

// taskOverlaps follows the rows of the RFC's table.
func (t *Timeline) taskOverlaps(o occurrence, s span) bool {
	e := o.entry
	reached := s.to > o.start.utc || s.to >= o.end
	switch {
	case e.hasStart && e.hasEnd:
		return (s.from < o.end || s.from <= o.start.utc) && reached
	case e.hasStart && e.hasLength:
		return s.from <= o.end && reached
	case e.hasStart:
		return s.contains(o.start.utc)
	case e.hasEnd:
		return s.from < o.end && s.to >= o.end
	}
	created, hasCreated := t.moment(e.Line("CREATED"))
	completed, hasCompleted := t.moment(e.Line("COMPLETED"))
	switch {
	case hasCreated && hasCompleted:
		return s.from <= max(created.utc, completed.utc) && s.to >= min(created.utc, completed.utc)
	case hasCompleted:
		return s.from <= completed.utc && s.to >= completed.utc
	case hasCreated:
		return s.to > created.utc
	}
	return true
}

// triggers reports whether an alarm goes off in s.
func (t *Timeline) triggers(alarm *Component, s span) bool {
	again := repetitionOf(alarm)
	trigger := alarm.Line("TRIGGER")
	if at, absolute := t.moment(trigger); absolute {
		return again.hits(at.utc, s) || t.steps.exhausted()
	}
	offset, ok := parseDuration(trigger.Value())
	parent := t.parent(alarm)
	if !ok || parent == nil || !t.entry(parent).timed {
		return false
	}
	near := span{s.from - offset.nominal() - again.total, s.to - offset.nominal()}
	if offset.days != 0 { // days differ in length
		near.include(near.from-day, near.to+day)
	}
	fromEnd := keyword(trigger.Param("RELATED")) == "END"
	return t.matches(t.entry(parent), near, func(o occurrence) bool {
		base := o.start
		if fromEnd {
			base = t.atUTC(base, o.end)
		}
		return again.hits(t.add(base, offset), s)
	})
}

func (t *Timeline) parent(alarm *Component) *Component {
	if t.parents == nil {
		t.parents = make(map[*Component]*Component)
		for _, c := range t.cal.entries() {
			for child := range c.Components("VALARM") {
				t.parents[child] = c
			}
		}
	}
	return t.parents[alarm]
}

// A repetition is the REPEAT of an alarm: the seconds between two triggers, and from first to last.
type repetition struct{ interval, total int64 }

func repetitionOf(alarm *Component) repetition {
	count, _ := strconv.ParseInt(keyword(alarm.Line("REPEAT").Value()), 10, 32) // 0 if there is none
	length, _ := parseDuration(alarm.Line("DURATION").Value())
	interval := length.nominal()
	if count <= 0 || interval <= 0 {
		return repetition{interval: 1}
	}
	return repetition{interval, interval * min(count, forever/interval)}
}

// hits reports whether the first trigger or a later one is in s.
func (r repetition) hits(first int64, s span) bool {
	next := max(first, s.from+mod(first-s.from, r.interval))
	return next <= first+r.total && next < s.to
}
