package dav

import (
	"cmp"
	"strings"

	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/damage"
)

func parseTimeZone(text string) (ical.TimeZone, error) {
	if len(text) > collection.MaxPropertiesSize {
		return ical.TimeZone{}, errXMLSize
	}
	return ical.ParseTimeZone([]byte(text))
}

func checkTimeZone(text string) *rejection {
	_, err := parseTimeZone(text)
	return rejectionOf(err, location{})
}

// floatingZone returns the zone of the query, or else that of the calendar, or else UTC.
func floatingZone(q *request, r *resource) (ical.TimeZone, error) {
	if zone := cmp.Or(q.zone, r.folder.zone); zone != nil {
		return *zone, nil
	}
	var zone ical.TimeZone
	p, err := q.properties(r)
	if err == nil {
		zone, _ = parseTimeZone(p.TimeZone) // most calendars have none
	} else if !damage.IsBadItem(err) {
		return zone, err
	}
	r.folder.zone = &zone
	return zone, nil
}

func parseCalendar(q *request, r *resource) (*ical.Component, *ical.Timeline, error) {
	zone, err := floatingZone(q, r)
	if err != nil {
		return nil, nil, err
	}
	cal, err := parseObject(q, r, ical.Parse)
	if err != nil {
		return nil, nil, err
	}
	return cal, ical.NewTimeline(cal, zone), nil
}

// reserveInstances reserves the memory for listing the instances of an object.
func reserveInstances(q *request, r *resource, cal *ical.Component) error {
	for c := range cal.Components(componentTypes...) {
		if c.Line("RRULE") != nil || c.Line("RDATE") != nil {
			return q.memory.borrow(q.Context(), parseMemory(r.data)+ical.TimelineMemory)
		}
	}
	return nil
}

// calendarView parses a calendar-data element (RFC 4791 section 9.6).
func calendarView(e *element) (view, error) {
	comp, expand, limit := e.child("C:comp"), e.child("C:expand"), e.child("C:limit-recurrence-set")
	if cmp.Or(comp, expand, limit) == nil {
		return nil, nil
	}
	if comp != nil && !strings.EqualFold(comp.attr("name"), "VCALENDAR") || expand != nil && limit != nil {
		return nil, badRequest("invalid calendar-data element")
	}
	bounds := cmp.Or(expand, limit)
	period, ok := parseRange(bounds)
	if bounds != nil && (!ok || bounds.attr("start") == "" || bounds.attr("end") == "") {
		return nil, badRequest("the recurrence must be limited by a start and a later end, in UTC")
	}
	return func(q *request, r *resource) ([]byte, error) {
		cal, timeline, err := parseCalendar(q, r)
		if err != nil {
			return nil, err
		}
		if limit != nil {
			cal = timeline.LimitRecurrenceSet(period)
		}
		if expand != nil {
			if err := reserveInstances(q, r, cal); err != nil {
				return nil, err
			}
			cal, err = timeline.Expand(period)
			if err != nil {
				return nil, err
			}
		}
		return selectParts(cal, comp).Encode(), nil
	}, nil
}

// selectParts returns what a comp element selects. An empty one selects everything, as in the example
// of RFC 4791 section 7.8.1.
func selectParts(c *ical.Component, comp *element) *ical.Component {
	if len(comp.elements()) == 0 {
		return c
	}
	part := &ical.Component{Name: c.Name}
	for _, l := range c.Lines {
		prop := cmp.Or(comp.child("C:allprop"), childNamed(comp, "C:prop", l.Name))
		if prop.attr("novalue") == "yes" {
			l.SetValue("")
		}
		if prop != nil {
			part.Lines = append(part.Lines, l)
		}
	}
	for _, child := range c.Children {
		if inner := cmp.Or(comp.child("C:allcomp"), childNamed(comp, "C:comp", child.Name)); inner != nil {
			part.Children = append(part.Children, selectParts(child, inner))
		}
	}
	return part
}

// childNamed finds a child by its name attribute.
func childNamed(parent *element, kind, name string) *element {
	for e := range parent.all(kind) {
		if strings.EqualFold(e.attr("name"), name) {
			return e
		}
	}
	return nil
}
