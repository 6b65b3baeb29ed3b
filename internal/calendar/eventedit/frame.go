package eventedit

import (
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/calendar/ical"
)

const day = 24 * time.Hour

// A frame is the form in which times are written. The zero value is floating time. A wall time is the
// reading of a clock in some frame, kept as a time in UTC so that every day has 24 hours.
type frame struct {
	date, utc bool
	tzid      string
}

func frameOf(l *ical.Line) frame {
	t, _ := ical.ParseTime(l.Value()) // stored objects are valid
	return frameFor(t, l.Param("TZID"))
}

func frameFor(t ical.Time, tzid string) frame {
	if t.Local {
		return frame{tzid: tzid}
	}
	return frame{date: t.Date, utc: !t.Date}
}

func clockOf(l *ical.Line) time.Time {
	t, _ := ical.ParseTime(l.Value())
	return t.Clock.UTC()
}

func (f frame) value(wall time.Time) ical.Time {
	return ical.Time{Clock: wall, Date: f.date, Local: !f.date && !f.utc}
}

func (f frame) set(l *ical.Line, wall time.Time) { l.SetTime(f.value(wall), f.tzid) }

// sameClock returns the time at which clocks in zone show what t shows.
func sameClock(t time.Time, zone *time.Location) time.Time {
	return time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), 0, zone)
}

func timeOfDay(wall time.Time) time.Duration { return wall.Sub(wall.Truncate(day)) }

func (e *Event) instant(f frame, wall time.Time) time.Time {
	t, floating := e.zones.Resolve(f.value(wall), f.tzid)
	if floating || f.date {
		return sameClock(wall, e.zone)
	}
	return t
}

// wall is the inverse of instant. It tries the offsets of the day before and the day after.
func (e *Event) wall(f frame, t time.Time) time.Time {
	if f.date {
		return sameClock(t.In(e.zone).Add(time.Hour), time.UTC).Truncate(day) // some zones skip midnight
	}
	t = t.UTC()
	withOffsetAt := func(near time.Time) time.Time { return t.Add(near.Sub(e.instant(f, near))) }
	if wall := withOffsetAt(t.Add(day)); e.instant(f, wall).Equal(t) {
		return wall
	}
	if wall := withOffsetAt(t.Add(-day)); e.instant(f, wall).Equal(t) {
		return wall
	}
	return withOffsetAt(t.Add(day)) // the second pass through a repeated hour
}

func (e *Event) seriesFrame() frame { return frameOf(e.master.Line("DTSTART")) }

// slot converts a value that identifies an occurrence to a wall time of the series. Clients mix dates,
// times and zones here.
func (e *Event) slot(value, tzid string) time.Time {
	t, _ := ical.ParseTime(value)
	wall := t.Clock.UTC()
	from, to := frameFor(t, tzid), e.seriesFrame()
	switch {
	case from.date || to.date:
		return wall.Truncate(day).Add(timeOfDay(clockOf(e.master.Line("DTSTART"))))
	case from == to, from == frame{}, to == frame{}:
		return wall
	}
	return e.wall(to, e.instant(from, wall))
}

func (e *Event) slotOf(override *ical.Component) time.Time {
	l := override.Line("RECURRENCE-ID")
	return e.slot(l.Value(), l.Param("TZID"))
}

func (e *Event) selectedSlot() time.Time {
	if c := e.override(e.RecurrenceID); c != nil {
		return e.slotOf(c)
	}
	return e.wall(e.seriesFrame(), e.RecurrenceID)
}

// length returns the time between start and end, in whole days if f is a date.
func (f frame) length(start, end time.Time) time.Duration {
	if f.date {
		return end.Sub(start).Round(day)
	}
	return end.Sub(start)
}

func (e *Event) setTimes(c *ical.Component, f frame, start time.Time, length time.Duration) {
	end := start.Add(length)
	if !f.date {
		end = e.wall(f, e.instant(f, start).Add(length))
	}
	f.set(c.Ensure("DTSTART"), start)
	f.set(c.Ensure("DTEND"), end)
	c.Remove("DURATION")
	if length == 0 {
		c.Remove("DTEND") // it must be later than the start (RFC 5545 section 3.8.2.2)
	}
}

// keepDates removes the values of EXDATE and RDATE that keep rejects.
func (e *Event) keepDates(keep func(slot time.Time) bool) {
	e.master.Lines = slices.DeleteFunc(e.master.Lines, func(l *ical.Line) bool {
		if l.Name != "EXDATE" && l.Name != "RDATE" {
			return false
		}
		values := slices.DeleteFunc(strings.Split(l.Value(), ","), func(value string) bool {
			start, _, _ := strings.Cut(value, "/")
			return !keep(e.slot(start, l.Param("TZID")))
		})
		l.SetValue(strings.Join(values, ","))
		return len(values) == 0
	})
}
