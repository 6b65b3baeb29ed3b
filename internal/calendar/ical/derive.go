package ical

import (
	"fmt"
	"time"
)

// Err returns ErrTooManyInstances if the budget is spent, which makes the results of RecurrenceIDs,
// Extent and Derive meaningless.
func (t *Timeline) Err() error {
	if t.steps.exhausted() {
		return ErrTooManyInstances
	}
	return nil
}

// RecurrenceIDs returns the original starts that a RECURRENCE-ID, EXDATE or RDATE names.
func (t *Timeline) RecurrenceIDs(l *Line) []time.Time {
	var ids []time.Time
	for m := range t.moments(l) {
		if t.loadSeries().master != nil {
			m = t.align(m)
		}
		ids = append(ids, unix(m.utc))
	}
	return ids
}

// Extent returns the start and the end of an entry, without regard to recurrence.
func (t *Timeline) Extent(c *Component) Range {
	e := t.entry(c)
	return Range{unix(e.start.utc), unix(t.add(e.start, e.length))}
}

// Derive returns a new override that describes an occurrence as the series does, or nil if the series
// has none with that original start. It ignores an EXDATE or an override for that occurrence.
func (t *Timeline) Derive(recurrenceID time.Time) *Component {
	master := t.loadSeries().master
	if master == nil || !master.recurs {
		return nil
	}
	wall := t.atUTC(master.start, recurrenceID.Unix()).wall
	for id, length := range t.starts(span{wall - 3600, wall + 1}) { // a skipped time was moved forward
		if id.utc == recurrenceID.Unix() {
			return t.derive(id, length)
		}
	}
	return nil
}

// describing returns the master or the THISANDFUTURE override that applies to an occurrence, and the
// start that it gives to it.
func (t *Timeline) describing(id moment) (*entry, moment) {
	e, start := t.series.master, id
	latest := int64(-forever)
	for _, c := range t.cal.entries() {
		split := t.entry(c)
		if !split.changesFuture {
			continue
		}
		if from := t.align(split.id); latest < from.utc && from.utc < id.utc {
			latest = from.utc
			e, start = split, t.at(split.start, id.wall+split.start.wall-from.wall)
		}
	}
	return e, start
}

func (t *Timeline) derive(id moment, length *duration) *Component {
	e, start := t.describing(id)
	if length == nil || e.override {
		length = &e.length
	}
	end := t.add(start, *length)
	c := e.Clone()
	c.Remove("RRULE", "RDATE", "EXRULE", "EXDATE", "RECURRENCE-ID")
	form := startLine(e.Component)
	c.Ensure(form.Name).setLike(form, start)
	c.Ensure("RECURRENCE-ID").setLike(startLine(t.series.master.Component), id)
	switch {
	case e.hasEnd:
		c.Line(endName(c)).setLike(form, t.atUTC(start, end))
	case *length != e.length:
		c.Ensure("DURATION").SetValue(fmt.Sprintf("PT%dS", end-start.utc))
	}
	return c
}

// setLike sets the value to m, in the form and the zone of another property.
func (l *Line) setLike(form *Line, m moment) {
	value, _ := ParseTime(form.value)
	value.Clock = unix(m.wall)
	l.SetTime(value, form.Param("TZID"))
}
