package calendar

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// A parser reads a file line by line.
type parser struct {
	method string
	stack  []string // the open components, outermost first
	events []rawEvent
	zones  map[string]*zone // by name

	event *rawEvent // the open VEVENT, or nil
	zone  *zone     // the open VTIMEZONE, or nil
	rule  *rule     // the open STANDARD or DAYLIGHT component, or nil
}

// A rawEvent is an event whose times are not resolved yet, because its time zones may come later in
// the file.
type rawEvent struct {
	Event
	source
}

// A source holds the original properties of an event that a reply must repeat.
type source struct {
	props  properties
	guests []property // parallel to Event.Guests
}

// properties maps each name to the last property with that name.
type properties map[string]property

// put stores p if its name is in the given list.
func (s properties) put(p property, wanted []string) {
	if slices.Contains(wanted, p.name) {
		s[p.name] = p
	}
}

// line handles one unfolded line.
func (p *parser) line(line string) {
	prop := parseLine(line)
	switch prop.name {
	case "":
	case "BEGIN":
		p.begin(strings.ToUpper(prop.value))
	case "END":
		p.end(strings.ToUpper(prop.value))
	default:
		switch component := p.current(); {
		case component == "VCALENDAR" && prop.name == "METHOD":
			p.method = strings.ToUpper(prop.value)
		case component == "VEVENT" && p.event != nil:
			p.event.set(prop)
		case component == "VTIMEZONE" && p.zone != nil && prop.name == "TZID" && p.zone.id == "":
			p.zone.id = prop.value
			p.zones[text(prop.value)] = p.zone
		case p.rule != nil:
			if before := p.rule.props["RDATE"].value; prop.name == "RDATE" && before != "" && len(before) < maxValue { // dates may be spread over several lines
				prop.value = before + "," + prop.value
			}
			p.rule.props.put(prop, ruleProperties)
		}
	}
}

// current returns the name of the innermost open component.
func (p *parser) current() string {
	if len(p.stack) == 0 {
		return ""
	}
	return p.stack[len(p.stack)-1]
}

func (p *parser) begin(name string) {
	if len(p.stack) == maxDepth { // no supported component is nested this deeply
		return
	}
	switch {
	case name == "VEVENT" && len(p.events) < maxEvents:
		p.events = append(p.events, rawEvent{source: source{props: make(properties)}})
		p.event = &p.events[len(p.events)-1]
	case name == "VTIMEZONE" && len(p.zones) < maxZones:
		p.zone = new(zone)
	case (name == "STANDARD" || name == "DAYLIGHT") && p.current() == "VTIMEZONE" && p.zone != nil && len(p.zone.rules) < maxRules:
		p.rule = &rule{kind: name, props: make(properties)}
	}
	p.stack = append(p.stack, name)
}

func (p *parser) end(name string) {
	if len(p.stack) == 0 || p.current() != name { // the length check keeps an END without a name from matching an empty stack
		return
	}
	p.stack = p.stack[:len(p.stack)-1]
	switch name {
	case "VEVENT":
		p.event = nil
	case "VTIMEZONE":
		p.zone = nil
	case "STANDARD", "DAYLIGHT":
		if p.zone != nil && p.rule != nil {
			p.rule.read()
			p.zone.rules = append(p.zone.rules, p.rule)
		}
		p.rule = nil
	}
}

func (d *rawEvent) set(prop property) {
	d.props.put(prop, eventProperties)
	switch prop.name {
	case "UID":
		if d.UID = prop.value; len(d.UID) > maxUID {
			d.UID = ""
		}
	case "SUMMARY":
		d.Summary = text(prop.value)
	case "LOCATION":
		d.Location = text(prop.value)
	case "DESCRIPTION":
		d.Details = text(prop.value)
	case "STATUS":
		d.Status = strings.ToUpper(prop.value)
	case "DTSTAMP":
		d.Stamp, _ = time.Parse("20060102T150405", strings.TrimSuffix(prop.value, "Z")) // some senders omit the Z
	case "SEQUENCE":
		if n, err := strconv.ParseUint(prop.value, 10, 31); err == nil {
			d.Sequence = int(n)
		}
	case "ORGANIZER":
		d.Organizer = prop.person()
	case "ATTENDEE":
		if len(d.Guests) < maxGuests {
			d.Guests, d.guests = append(d.Guests, prop.person()), append(d.guests, prop)
		}
	case "RRULE":
		d.repeat(prop.value)
	}
}

// repeat reads the frequency from a recurrence rule.
func (d *rawEvent) repeat(rule string) {
	parts := ruleParts(rule)
	switch every := strings.ToUpper(parts["FREQ"]); every {
	case "DAILY", "WEEKLY", "MONTHLY", "YEARLY":
		d.Every, d.Intervals = every, 1
		if n, err := strconv.Atoi(parts["INTERVAL"]); err == nil && n > 0 && n < 1000 {
			d.Intervals = n
		}
		for i, day := range weekdays {
			if on := strings.Split(strings.ToUpper(parts["BYDAY"]), ","); every == "WEEKLY" && len(on) > 1 && slices.Contains(on, day) {
				d.On = append(d.On, time.Weekday(i))
			}
		}
	}
}

// ruleParts splits a recurrence rule (RFC 5545 section 3.3.10).
func ruleParts(rule string) map[string]string {
	parts := make(map[string]string)
	for part := range strings.SplitSeq(rule, ";") {
		name, value, _ := strings.Cut(part, "=")
		parts[strings.ToUpper(name)] = value
	}
	return parts
}

// resolveTimes sets the start, end and instance of an event.
func (p *parser) resolveTimes(e *Event, props properties) {
	var ok bool
	if id := props["RECURRENCE-ID"]; id.value != "" {
		e.Instance = id.value
		if t, _, _, ok := p.time(id); ok { // normalize it, because other versions of the event may give the time in UTC
			e.Instance = t.Format(time.DateTime)
		}
	}
	from, to := props["DTSTART"], props["DTEND"]
	if strings.EqualFold(props[allDay].value, "TRUE") && isMidnight(from) && isMidnight(to) {
		from.value, to.value = from.value[:len("20060102")], to.value[:len("20060102")]
	}
	if e.Start, e.Days, e.Floating, ok = p.time(from); !ok {
		e.Start, e.Days, e.Floating = time.Time{}, false, false
		return
	}
	if e.Floating {
		e.Zone = from.params["TZID"]
	}
	end, days, _, ok := p.time(to)
	if !ok || days != e.Days {
		wholeDays, rest := parseDuration(props["DURATION"].value)
		if t, err := time.Parse("20060102T150405", strings.TrimSuffix(from.value, "Z")); err == nil && wholeDays > 0 { // add calendar days, which may span a DST change
			from.value = t.AddDate(0, 0, wholeDays).Format("20060102T150405") + from.value[len("20060102T150405"):]
			wholeDays = 0
		}
		end, _, _, _ = p.time(from)
		if end = end.AddDate(0, 0, wholeDays).Add(rest); end.Equal(e.Start) {
			if e.Days {
				e.End = e.Start
			}
			return
		}
	}
	if e.Days { // DTEND is exclusive (RFC 5545 section 3.6.1)
		end = end.AddDate(0, 0, -1)
	}
	if !end.Before(e.Start) {
		e.End = end
	}
}

// allDay is the property that Exchange sets on a midnight-to-midnight event to make it an all-day
// event in every time zone ([MS-OXCICAL] section 2.1.3.1.1.20.28).
const allDay = "X-MICROSOFT-CDO-ALLDAYEVENT"

func isMidnight(prop property) bool {
	return len(prop.value) == len("20060102T150405") && strings.HasSuffix(prop.value, "T000000")
}

// time parses a DATE or DATE-TIME property.
func (p *parser) time(prop property) (t time.Time, day, floating, ok bool) {
	value := prop.value
	if len(value) == len("20060102") {
		t, err := time.Parse("20060102", value)
		return t, true, false, err == nil
	}
	if clock, utc := strings.CutSuffix(value, "Z"); utc {
		t, err := time.Parse("20060102T150405", clock)
		return t, false, false, err == nil
	}
	t, err := time.Parse("20060102T150405", value)
	if err != nil {
		return t, false, false, false
	}
	name := prop.params["TZID"]
	if name == "" {
		return t, false, true, true
	}
	loc := loadZone(name)
	// For a name such as EST, prefer the file's definition, which usually includes daylight saving
	// time (RFC 5545 section 3.2.19).
	if z := p.zones[text(name)]; z != nil && len(z.rules) > 0 && (loc == nil || !strings.Contains(name, "/")) {
		return t.Add(-z.offset(t)), false, false, true
	}
	if loc == nil {
		loc = loadZone(windowsZones[name])
	}
	if loc == nil {
		return t, false, true, true
	}
	return time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), 0, loc).UTC(), false, false, true
}

// shortZoneNames lists the accepted zone names without a slash. It keeps "Local" and other files in
// the zone database from being loaded.
var shortZoneNames = []string{"UTC", "GMT", "WET", "CET", "MET", "EET", "EST", "MST", "HST", "EST5EDT", "CST6CDT", "MST7MDT", "PST8PDT"}

// loadZone returns the IANA time zone with the given name, or nil. It ignores the path prefix that
// some senders add.
func loadZone(name string) *time.Location {
	parts := strings.Split(name, "/")
	if n := len(parts); strings.HasPrefix(name, "/") && n > 2 {
		name = strings.Join(parts[n-2:], "/")
	}
	if !strings.Contains(name, "/") && !slices.Contains(shortZoneNames, name) {
		return nil
	}
	loc, err := time.LoadLocation(name)
	if err != nil {
		return nil
	}
	return loc
}

// Durations longer than ten years are treated as invalid.
const (
	maxDays   = 10 * 366
	maxLength = maxDays * 24 * time.Hour
)

// parseDuration parses a duration (RFC 5545 section 3.3.6) into days and a remainder. It returns
// zeros if s is invalid.
func parseDuration(s string) (days int, d time.Duration) {
	s, ok := strings.CutPrefix(strings.TrimPrefix(s, "+"), "P")
	if !ok {
		return 0, 0
	}
	units := map[byte]time.Duration{'H': time.Hour, 'M': time.Minute, 'S': time.Second}
	n := 0
	for _, c := range []byte(s) {
		switch unit := units[c]; {
		case c >= '0' && c <= '9' && n < 1000:
			n = 10*n + int(c-'0')
		case c == 'W':
			days, n = days+7*n, 0
		case c == 'D':
			days, n = days+n, 0
		case unit > 0:
			d, n = d+time.Duration(n)*unit, 0
		case c != 'T':
			return 0, 0
		}
		if d > maxLength || days > maxDays {
			return 0, 0
		}
	}
	return days, d
}
