package eventedit

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/calendar/ical"
)

// LoadZone returns the IANA zone with a name such as Europe/Berlin or UTC, or nil.
func LoadZone(name string) *time.Location {
	_, unknown := ical.Zones{}.Resolve(ical.Time{Local: true}, name)
	if unknown || name != "UTC" && !strings.Contains(name, "/") {
		return nil
	}
	zone, _ := time.LoadLocation(name) // nil for a name with a vendor's prefix
	return zone
}

func readZones(cal *ical.Component) ical.Zones {
	zones := ical.Zones{}
	for c := range cal.Components("VTIMEZONE") {
		zone := new(ical.Zone)
		for observance := range c.Components("STANDARD", "DAYLIGHT") {
			rule := ical.NewZoneRule(observance.Name)
			for _, l := range observance.Lines {
				rule.Set(ical.Property{Name: l.Name, Value: l.Value()})
			}
			zone.Add(rule)
		}
		zones[c.Line("TZID").Text()] = zone
	}
	return zones
}

// define returns the frame for the zone of t, and adds its VTIMEZONE if the object has none.
func (e *Event) define(t time.Time) frame {
	name := t.Location().String()
	if name == "UTC" {
		return frame{utc: true}
	}
	if e.zones[name] == nil {
		e.cal.Children = slices.Insert(e.cal.Children, 0, timeZone(t))
		e.zones = readZones(e.cal)
	}
	return frame{tzid: name}
}

// WithZones returns cal with a VTIMEZONE, valid from now on, for each IANA zone that its events use and
// that it does not define. CalDAV clients may leave these out, but mail must have them (RFC 5546
// section 3.2.2). The result shares its other parts with cal, which is not modified.
func WithZones(cal *ical.Component, now time.Time) *ical.Component {
	seen := make(map[string]bool)
	for c := range cal.Components("VTIMEZONE") {
		seen[c.Line("TZID").Text()] = true
	}
	var added []*ical.Component
	for c := range cal.Components("VEVENT") {
		for _, l := range c.Lines {
			name := l.Param("TZID")
			if seen[name] {
				continue
			}
			seen[name] = true
			if zone := LoadZone(name); zone != nil {
				added = append(added, timeZone(now.In(zone)))
			}
		}
	}
	complete := *cal
	complete.Children = append(added, cal.Children...)
	return &complete
}

// timeZone describes the zone of t from then on. Outlook reads one STANDARD and one DAYLIGHT with a rule
// such as "last Sunday of March", so that form is used whenever it is right for the next years.
// Otherwise each change is listed.
func timeZone(t time.Time) *ical.Component {
	const years = 12 // every date falls on every weekday
	zone := &ical.Component{Name: "VTIMEZONE"}
	zone.Add("TZID", t.Location().String())
	changes := offsetChanges(t, t.AddDate(years, 0, 0))
	if len(changes) >= 2*years-1 {
		first, second := yearly(changes), yearly(changes[1:])
		if first != nil && second != nil {
			zone.Children = []*ical.Component{first, second}
			return zone
		}
	}
	initial := offsetChange{time.Unix(0, 0).UTC(), t, t}
	for _, change := range slices.Insert(changes, 0, initial) {
		zone.Children = append(zone.Children, change.observance())
	}
	return zone
}

type offsetChange struct {
	wall          time.Time // by the old offset
	before, after time.Time // times with the old and the new offset
}

func offset(t time.Time) int {
	_, seconds := t.Zone()
	return seconds
}

func offsetChanges(t, end time.Time) (changes []offsetChange) {
	for ; t.Before(end); t = t.Add(day) {
		next := t.Add(day)
		if offset(next) != offset(t) {
			at, _ := next.ZoneBounds()
			wall := at.UTC().Add(time.Duration(offset(t)) * time.Second)
			changes = append(changes, offsetChange{wall, t, next})
		}
	}
	return changes
}

func (o offsetChange) observance() *ical.Component {
	c := &ical.Component{Name: "STANDARD"}
	if offset(o.after) > offset(o.before) {
		c.Name = "DAYLIGHT"
	}
	frame{}.set(c.Ensure("DTSTART"), o.wall)
	c.Add("TZOFFSETFROM", o.before.Format("-0700"))
	c.Add("TZOFFSETTO", o.after.Format("-0700"))
	return c
}

// yearly returns one observance for every other change, or nil if no simple rule fits.
func yearly(changes []offsetChange) *ical.Component {
	first := changes[0]
	for _, n := range []int{-1, Ordinal(first.wall)} {
		in := func(year int) time.Time {
			return nthWeekday(year, first.wall.Month(), n, first.wall.Weekday()).Add(timeOfDay(first.wall))
		}
		fits := true
		for i := 0; i < len(changes); i += 2 {
			fits = fits && changes[i].wall.Equal(in(first.wall.Year()+i/2))
		}
		if fits {
			c := offsetChange{in(1970), first.before, first.after}.observance()
			c.Add("RRULE", fmt.Sprintf("FREQ=YEARLY;BYMONTH=%d;BYDAY=%s", first.wall.Month(), ordinalDay(n, first.wall)))
			return c
		}
	}
	return nil
}
