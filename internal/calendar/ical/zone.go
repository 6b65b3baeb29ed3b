package ical

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// maxRules limits the rules of one time zone. Most senders write two, but some include the zone's
// history.
const maxRules = 200

// A Zone is a VTIMEZONE component (RFC 5545 section 3.6.5).
type Zone struct {
	ID    string      // the TZID, still escaped
	Rules []*ZoneRule // appended by Add
}

// A ZoneRule describes when a zone's UTC offset changes. Its times are local times before the change.
type ZoneRule struct {
	Kind     string              // STANDARD or DAYLIGHT
	props    map[string]Property // those in ruleProperties
	from, to time.Duration       // the UTC offsets before and after the change
	start    time.Time           // the first change
	last     time.Time           // approximate end of the rule; zero if it has none
	dates    []time.Time         // additional one-time changes
	yearly   bool
	month    time.Month
	weekday  time.Weekday
	nth      int   // 2 means the second such weekday of the month, -1 the last; if 0, the days field applies
	days     []int // candidate days of the month; the change is on the one that has the right weekday
}

var ruleProperties = []string{"DTSTART", "TZOFFSETFROM", "TZOFFSETTO", "RRULE", "RDATE"}

// NewZoneRule returns an empty STANDARD or DAYLIGHT component.
func NewZoneRule(kind string) *ZoneRule {
	return &ZoneRule{Kind: kind, props: make(map[string]Property)}
}

// Set stores p if it is one of the properties that define a rule.
func (r *ZoneRule) Set(p Property) {
	if before := r.props["RDATE"].Value; p.Name == "RDATE" && before != "" && len(before) < MaxValue { // dates may be spread over several lines
		p.Value = before + "," + p.Value
	}
	if slices.Contains(ruleProperties, p.Name) {
		r.props[p.Name] = p
	}
}

// Properties returns what Set has stored, in a fixed order.
func (r *ZoneRule) Properties() []Property {
	var props []Property
	for _, name := range ruleProperties {
		if p, ok := r.props[name]; ok {
			props = append(props, p)
		}
	}
	return props
}

// Add adds a rule whose properties are all set, unless the zone has too many rules.
func (z *Zone) Add(r *ZoneRule) {
	if len(z.Rules) < maxRules {
		r.read()
		z.Rules = append(z.Rules, r)
	}
}

// read fills in the rule from its properties.
func (r *ZoneRule) read() {
	r.from, r.to = offset(r.props["TZOFFSETFROM"].Value), offset(r.props["TZOFFSETTO"].Value)
	start, _ := ParseTime(r.props["DTSTART"].Value)
	r.start = start.Clock
	for text := range strings.SplitSeq(r.props["RDATE"].Value, ",") {
		if at, ok := ParseTime(text); ok && len(r.dates) < maxRules {
			r.dates = append(r.dates, at.Clock)
		}
	}
	r.repeat(r.props["RRULE"].Value)
}

// offset parses a UTC offset such as +0130 or +01:30.
func offset(s string) time.Duration {
	s = strings.ReplaceAll(s, ":", "")
	n, err := strconv.Atoi(strings.TrimLeft(s, "+-"))
	if err != nil || n < 0 || n > 235959 {
		return 0
	}
	if len(s) <= len("+0130") {
		n *= 100
	}
	d := time.Duration(n/10000)*time.Hour + time.Duration(n/100%100)*time.Minute + time.Duration(n%100)*time.Second
	if strings.HasPrefix(s, "-") {
		return -d
	}
	return d
}

// repeat parses a yearly recurrence on one weekday of a month, the form used for daylight saving
// time. A rule of any other form applies only once.
func (r *ZoneRule) repeat(rule string) {
	parts := RuleParts(rule)
	month, err := strconv.Atoi(parts["BYMONTH"])
	by := strings.ToUpper(parts["BYDAY"])
	if !strings.EqualFold(parts["FREQ"], "YEARLY") || err != nil || month < 1 || month > 12 || len(by) < 2 {
		return
	}
	day := slices.Index(weekdays, by[len(by)-2:])
	nth, _ := strconv.Atoi(cmp.Or(by[:len(by)-2], parts["BYSETPOS"])) // 0 if there is no number
	for text := range strings.SplitSeq(parts["BYMONTHDAY"], ",") {
		if n, err := strconv.Atoi(text); err == nil && n > 0 && n <= 31 && len(r.days) < 31 {
			r.days = append(r.days, n)
		}
	}
	if day < 0 || nth < -5 || nth > 5 || nth == 0 && len(r.days) == 0 {
		return
	}
	r.yearly, r.month, r.weekday, r.nth = true, time.Month(month), time.Weekday(day), nth
	if until, err := time.Parse("20060102", parts["UNTIL"][:min(8, len(parts["UNTIL"]))]); err == nil {
		r.last = until.AddDate(0, 0, 2) // UNTIL is in UTC, and local time may be later
	}
	if count, err := strconv.ParseUint(parts["COUNT"], 10, 16); err == nil && count > 0 {
		r.last = r.in(r.start.Year() + int(count) - 1)
	}
}

// latest returns the last time at or before t when the rule took effect, or zero if there is none.
func (r *ZoneRule) latest(t time.Time) time.Time {
	if r.start.After(t) {
		return time.Time{}
	}
	last := r.start
	if r.yearly {
		lastYear := t.Year()
		if !r.last.IsZero() {
			lastYear = min(lastYear, r.last.Year())
		}
		for year := lastYear; year >= lastYear-1; year-- {
			at := r.in(year)
			if !at.After(t) && !at.Before(r.start) && (r.last.IsZero() || !at.After(r.last)) {
				last = at
				break
			}
		}
	}
	for _, at := range r.dates {
		if at.After(last) && !at.After(t) {
			last = at
		}
	}
	return last
}

// The in method returns the time at which the rule takes effect in the given year.
func (r *ZoneRule) in(year int) time.Time {
	hour, minute, second := r.start.Clock()
	at := time.Date(year, r.month, 1, hour, minute, second, 0, time.UTC)
	switch {
	case r.nth > 0:
		return at.AddDate(0, 0, (int(r.weekday-at.Weekday())+7)%7+7*(r.nth-1))
	case r.nth < 0:
		end := at.AddDate(0, 1, -1)
		return end.AddDate(0, 0, -(int(end.Weekday()-r.weekday)+7)%7+7*(r.nth+1))
	}
	for _, day := range r.days {
		if date := at.AddDate(0, 0, day-1); date.Weekday() == r.weekday {
			return date
		}
	}
	return at
}

// offset returns the zone's UTC offset at local time t. A time that is skipped or repeated has the
// offset from before the change (RFC 5545 section 3.3.5).
func (z *Zone) offset(t time.Time) time.Duration {
	r, since := z.ruleAt(t)
	if since.IsZero() || t.Before(since.Add(r.to-r.from)) {
		return r.from
	}
	return r.to
}

// ruleAt returns the last change at or before local time t, or else the earliest rule and zero.
func (z *Zone) ruleAt(t time.Time) (current *ZoneRule, since time.Time) {
	current = slices.MinFunc(z.Rules, func(a, b *ZoneRule) int { return a.start.Compare(b.start) })
	for _, r := range z.Rules {
		if at := r.latest(t); !at.IsZero() && !at.Before(since) {
			current, since = r, at
		}
	}
	return current, since
}

// readZone reads a VTIMEZONE.
func readZone(c *Component) *Zone {
	z := &Zone{ID: c.Line("TZID").Value()}
	for child := range c.Components("STANDARD", "DAYLIGHT") {
		r := NewZoneRule(child.Name)
		for _, l := range child.Lines {
			r.Set(Property{Name: l.Name, Value: strings.TrimSpace(l.value[:min(len(l.value), MaxValue)])})
		}
		z.Add(r)
	}
	return z
}

// zoneDefinitions returns the VTIMEZONE components of a calendar by name.
func zoneDefinitions(cal *Component) map[string]*Component {
	zones := make(map[string]*Component)
	for c := range cal.Components("VTIMEZONE") {
		zones[Text(c.Line("TZID").Value())] = c
	}
	return zones
}

// zoneName returns the name of the zone that a property refers to, or "".
func (l *Line) zoneName() string { return Text(l.Param("TZID")) }
