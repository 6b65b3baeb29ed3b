package calendar

import (
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/calendar/ical"
)

// allDay is the property that Exchange sets on a midnight-to-midnight event to make it an all-day
// event in every time zone ([MS-OXCICAL] section 2.1.3.1.1.20.28).
const allDay = "X-MICROSOFT-CDO-ALLDAYEVENT"

// resolveTimes sets the start, end and instance of an event.
func (p *parser) resolveTimes(e *Event, props properties) {
	id := props["RECURRENCE-ID"]
	e.Instance = id.Value
	if t, ok := ical.ParseTime(id.Value); ok { // normalize it, because other versions of the event may give the time in UTC
		utc, floating := p.zones.Resolve(t, id.Params["TZID"])
		e.Instance = utc.Format(time.DateTime)
		e.Following = strings.EqualFold(id.Params["RANGE"], "THISANDFUTURE")
		if t.Date || floating || isAllDay(t, props) {
			e.InstanceDay = dateOf(t.Clock)
		}
	}
	start, ok := ical.ParseTime(props["DTSTART"].Value)
	if !ok {
		return
	}
	if start.Date || isAllDay(start, props) {
		e.Days = true
		e.Start = dateOf(start.Clock)
		e.End = lastDay(e.Start, props)
		return
	}
	tzid := props["DTSTART"].Params["TZID"]
	e.Start, e.Floating = p.zones.Resolve(start, tzid)
	if e.Floating {
		e.Zone = tzid
	}
	if end := p.endTime(start, props); !end.Before(e.Start) {
		e.End = end
	}
}

// endTime returns the end of an event with a time of day, or zero if it has none.
func (p *parser) endTime(start ical.Time, props properties) time.Time {
	if t, ok := ical.ParseTime(props["DTEND"].Value); ok && !t.Date {
		end, _ := p.zones.Resolve(t, props["DTEND"].Params["TZID"])
		return end
	}
	days, rest := ical.ParseDuration(props["DURATION"].Value)
	if days == 0 && rest == 0 {
		return time.Time{}
	}
	start.Clock = start.Clock.AddDate(0, 0, days) // add calendar days, which may span a DST change
	end, _ := p.zones.Resolve(start, props["DTSTART"].Params["TZID"])
	return end.Add(rest)
}

// isAllDay reports whether an event with times of day is marked as all-day and covers whole days.
func isAllDay(start ical.Time, props properties) bool {
	marked := strings.EqualFold(props[allDay].Value, "TRUE") || strings.EqualFold(props["DTSTART"].Params["VALUE"], "DATE")
	if !marked || !isMidnight(start.Clock) {
		return false
	}
	end := writtenEnd(start.Clock, props)
	return isMidnight(end) || end.Format("15:04") == "23:59"
}

// lastDay returns the last day of an all-day event, or zero if it ends before it starts.
func lastDay(first time.Time, props properties) time.Time {
	end := writtenEnd(first, props)
	last := dateOf(end)
	switch {
	case last.Before(first):
		return time.Time{}
	case last.After(first) && isMidnight(end): // DTEND is exclusive (RFC 5545 section 3.6.1)
		return last.AddDate(0, 0, -1)
	}
	return last
}

// writtenEnd returns the end of an event without regard to time zones, or start if it has none.
func writtenEnd(start time.Time, props properties) time.Time {
	if end, ok := ical.ParseTime(props["DTEND"].Value); ok {
		return end.Clock
	}
	days, rest := ical.ParseDuration(props["DURATION"].Value)
	return start.AddDate(0, 0, days).Add(rest)
}

func isMidnight(t time.Time) bool { return t.Format(time.TimeOnly) == "00:00:00" }

func dateOf(t time.Time) time.Time {
	return time.Date(t.Year(), t.Month(), t.Day(), 0, 0, 0, 0, time.UTC)
}
