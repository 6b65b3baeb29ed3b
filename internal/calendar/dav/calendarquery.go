package dav

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
)

// componentParents says where the standard components can occur.
var componentParents = map[string][]string{
	"VCALENDAR": {""},
	"VEVENT":    {"VCALENDAR"},
	"VTODO":     {"VCALENDAR"},
	"VJOURNAL":  {"VCALENDAR"},
	"VFREEBUSY": {"VCALENDAR"},
	"VTIMEZONE": {"VCALENDAR"},
	"VALARM":    {"VEVENT", "VTODO"},
	"STANDARD":  {"VTIMEZONE"},
	"DAYLIGHT":  {"VTIMEZONE"},
}

// timed are the components and properties that can have a time-range, apart from extensions.
var timed = []string{
	"VEVENT", "VTODO", "VJOURNAL", "VFREEBUSY", "VALARM",
	"ACKNOWLEDGED", "COMPLETED", "CREATED", "DTEND", "DTSTAMP", "DTSTART", "DUE", "LAST-MODIFIED", "RECURRENCE-ID",
}

func validPeriod(f *filter) bool {
	return f.period == nil || slices.Contains(timed, f.name) || strings.HasPrefix(f.name, "X-")
}

func validCompFilter(f *filter, parent string) bool {
	if parents, known := componentParents[f.name]; known && !slices.Contains(parents, parent) {
		return false
	}
	validProps := combine(f.props, true, func(p *filter) bool { return validPeriod(p) && len(p.comps)+len(p.props) == 0 })
	validComps := combine(f.comps, true, func(c *filter) bool { return validCompFilter(c, f.name) })
	return validPeriod(f) && validProps && validComps && len(f.texts)+len(f.params) == 0
}

func reportCalendarQuery(q *request, top *resource, body *element) error {
	root, err := parseFilter(body, calendars)
	if err != nil {
		return err
	}
	if root.tests() != 1 || len(root.comps) != 1 || root.comps[0].name != "VCALENDAR" {
		return violates(calendars.badFilter, "the filter must have one comp-filter, for VCALENDAR")
	}
	f := root.comps[0]
	if !validCompFilter(f, "") {
		return violates(calendars.badFilter, "the filter tests something that iCalendar does not allow")
	}
	if e := body.child("C:timezone"); e != nil {
		zone, err := parseTimeZone(e.text())
		if err != nil {
			return err
		}
		q.zone = &zone
	}
	return runQuery(q, top, body, func(r *resource) (bool, error) {
		if found, certain := matchEntry(f, r.entry); certain {
			return found, nil
		}
		cal, timeline, err := parseCalendar(q, r)
		if err != nil {
			return false, err
		}
		return f.verdict(testComponent(f, cal, timeline)), nil
	})
}

// matchEntry evaluates the filter for VCALENDAR as far as the index allows.
func matchEntry(f *filter, e *collection.Entry) (found, certain bool) {
	if f.undefined {
		return false, true
	}
	certain = len(f.props) == 0
	for _, c := range f.comps {
		var passed bool
		switch {
		case !slices.Contains(componentTypes, c.name):
			certain = false
			continue
		case c.name != e.Type.Component():
			passed = c.undefined
		case c.tests() == 0:
			passed = !c.undefined
		case c.period == nil || !c.all || e.MayOverlap(c.period.Start, c.period.End):
			certain = false
			continue
		}
		if passed != f.all {
			return passed, true
		}
	}
	return f.all || len(f.comps) == 0, certain
}

// testComponent returns the results of a comp-filter's tests.
func testComponent(f *filter, c *ical.Component, t *ical.Timeline) (results []bool) {
	for _, p := range f.props {
		lines := c.All(p.name)
		if p.period != nil && c.ImpliesEnd(p.name) {
			lines = slices.Values([]*ical.Line{{Name: p.name}})
		}
		results = append(results, matchesAny(p, lines, func(l *ical.Line) []bool {
			passed := p.testProperty([]string{l.Text()}, l.Params)
			if p.period != nil {
				passed = append(passed, t.PropertyInRange(c, l, *p.period))
			}
			return passed
		}))
	}
	for _, inner := range f.comps {
		results = append(results, matchesAny(inner, c.Components(inner.name), func(child *ical.Component) []bool {
			return testComponent(inner, child, t)
		}))
	}
	if f.period != nil {
		results = append(results, t.Overlaps(c, *f.period))
	}
	return results
}

// maxBusyPeriods limits a free-busy response.
const maxBusyPeriods = 20_000

// periodMemory is the memory for a busy period, with its line in the response.
const periodMemory = 400

func reportFreeBusy(q *request, top *resource, body *element) error {
	period, ok := parseRange(body.child("C:time-range"))
	if !ok {
		return badRequest("a free-busy-query needs a valid time-range")
	}
	if err := q.memory.keep(q.Context(), maxBusyPeriods*periodMemory); err != nil {
		return err
	}
	var busy []ical.Busy
	err := searchObjects(q, top, func(r *resource) error {
		foreign := top.is(atHome) && r.plays(shared)
		if foreign || r.entry.Type != collection.Event || !r.entry.MayOverlap(period.Start, period.End) {
			return nil
		}
		more, err := busyTimes(q, r, period)
		busy = append(busy, more...)
		if len(busy) > maxBusyPeriods {
			busy = ical.MergeBusy(busy)
		}
		if len(busy) > maxBusyPeriods || errors.Is(err, ical.ErrTooManyInstances) {
			return errTooMuch
		}
		return err // even for a corrupt event, whose time must not look free
	})
	if err == nil {
		sendData(q, ical.FreeBusy(period, busy, time.Now().UTC()).Encode())
	}
	return err
}

func busyTimes(q *request, r *resource, period ical.Range) ([]ical.Busy, error) {
	cal, timeline, err := parseCalendar(q, r)
	if err != nil {
		return nil, err
	}
	if err := reserveInstances(q, r, cal); err != nil {
		return nil, err
	}
	return timeline.Busy(period)
}
