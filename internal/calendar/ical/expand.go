package ical

import (
	"fmt"
	"slices"
	"strings"
)

// Expand returns a calendar with one component for each instance that overlaps r, without rules and
// zones (RFC 4791 section 9.6.5). Dates and floating times keep their form, and other times are in UTC.
// It returns ErrTooManyInstances if the result would be much larger than an object may be.
func (t *Timeline) Expand(r Range) (*Component, error) {
	found, err := t.list(r.span())
	if err != nil {
		return nil, err
	}
	cal := (&Component{Name: t.cal.Name, Lines: t.cal.Lines}).Clone()
	templates := make(map[*entry]*Component)
	var size, lineCount int
	for _, o := range found {
		if templates[o.entry] == nil {
			templates[o.entry] = t.template(o.entry.Component)
		}
		c := templates[o.entry].Clone()
		if o.entry.timed {
			t.setTimes(c, o)
		}
		text := c.text()
		size += len(text)
		lineCount += strings.Count(text, "\n")
		if size > MaxSize+MaxSize/4 || lineCount > maxLines || t.steps.exhausted() {
			return nil, ErrTooManyInstances
		}
		cal.Children = append(cal.Children, c)
	}
	return cal, nil
}

// template returns a copy of an entry that has no rules and refers to no zone.
func (t *Timeline) template(c *Component) *Component {
	c = c.Clone()
	c.Remove("RRULE", "RDATE", "EXRULE", "EXDATE")
	c.walk(func(l *Line) {
		if l.zoneName() == "" {
			return
		}
		if m, ok := t.moment(l); ok {
			l.SetValue(m.value().String())
		}
		l.SetParam("TZID")
	})
	return c
}

func (t *Timeline) setTimes(c *Component, o occurrence) {
	e := o.entry
	if e.hasStart {
		c.Ensure("DTSTART").SetTime(o.start.value(), "")
	}
	length := o.end - o.start.utc
	switch {
	case e.hasEnd && e.recurs:
		end := t.atUTC(o.start, o.end)
		end.date = len(c.Line(endName(c)).value) == len(dateLayout)
		c.Line(endName(c)).SetTime(end.value(), "")
	case !e.hasEnd && !o.start.date && length != e.length.nominal(): // a PERIOD, or a day of 23 or 25 hours
		c.Ensure("DURATION").SetValue(fmt.Sprintf("PT%dS", length))
	}
	if e.recurs {
		id := c.Ensure("RECURRENCE-ID")
		id.SetTime(o.id.value(), "")
		id.SetParam("RANGE")
	}
}

// value returns m in a form that needs no TZID.
func (m moment) value() Time {
	if m.floating {
		return Time{Clock: unix(m.wall), Date: m.date, Local: !m.date}
	}
	return Time{Clock: unix(m.utc)}
}

// LimitRecurrenceSet returns the calendar without the overrides that do not affect r (RFC 4791 section
// 9.6.6). The result shares its properties and children with the original.
func (t *Timeline) LimitRecurrenceSet(r Range) *Component {
	cal := *t.cal
	cal.Children = slices.DeleteFunc(slices.Clone(cal.Children), func(c *Component) bool {
		isOverride := isEntry(c.Name) && c.Line("RECURRENCE-ID") != nil
		return isOverride && !t.Overlaps(c, r) && !t.replaces(t.entry(c), r.span())
	})
	return &cal
}

// replaces reports whether an override replaces an instance that would otherwise overlap s.
func (t *Timeline) replaces(e *entry, s span) bool {
	master := t.loadSeries().master
	if master == nil {
		return t.overlaps(t.occurrence(e, e.id, e.id), s) || t.steps.exhausted()
	}
	id := t.align(e.id)
	if splits := t.series.splits; len(splits) > 0 && splits[0] < id.utc {
		return true // an earlier override may have moved the instance into s
	}
	found := t.overlaps(t.occurrence(master, id, id), s)
	if !found && e.changesFuture {
		t.repeat(master, t.series.share(id.utc), 0, s, func(o occurrence) bool {
			found = t.overlaps(o, s)
			return !found
		})
	}
	return found || t.steps.exhausted()
}
