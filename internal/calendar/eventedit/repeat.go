package eventedit

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/calendar/ical"
)

// A Pattern says on which days a series falls, given its start.
type Pattern string

// The patterns.
const (
	Once        Pattern = ""
	Daily       Pattern = "daily"
	Weekly      Pattern = "weekly"
	Monthly     Pattern = "monthly" // on the same date
	NthWeekday  Pattern = "nth"     // such as the second Tuesday of the month
	LastWeekday Pattern = "last"
	Yearly      Pattern = "yearly"
	Custom      Pattern = "custom" // any other rule, which can be kept but not chosen
)

// Repeat is a recurrence rule as the form shows it. It is zero for Once.
type Repeat struct {
	Pattern  Pattern
	Interval int
	Days     [7]bool   // for Weekly, by time.Weekday; none means the day of the start
	Count    int       // 0 for no limit
	Until    time.Time // the last day, at midnight UTC; zero for no limit
}

// Ordinal returns 2 for the second Tuesday of a month, and so on.
func Ordinal(t time.Time) int { return (t.Day() + 6) / 7 }

func ordinalDay(n int, t time.Time) string { return strconv.Itoa(n) + ical.WeekdayCode(t.Weekday()) }

func inLastWeek(t time.Time) bool { return t.AddDate(0, 0, 7).Month() != t.Month() }

// nthWeekday returns the nth such weekday of a month, or the last for -1.
func nthWeekday(year int, month time.Month, n int, weekday time.Weekday) time.Time {
	from := time.Date(year, month, 7*n-6, 0, 0, 0, 0, time.UTC)
	if n < 0 {
		from = time.Date(year, month+1, -6, 0, 0, 0, 0, time.UTC)
	}
	return from.AddDate(0, 0, int(weekday-from.Weekday()+7)%7)
}

// A rule holds the parts of an RRULE. Empty ones are not written.
type rule map[string]string

func (e *Event) rule() rule {
	r := rule{}
	maps.Copy(r, ical.RuleParts(strings.ToUpper(e.Rule())))
	return r
}

func (e *Event) setRule(r rule) {
	if !maps.Equal(r, e.rule()) && r["FREQ"] != "" {
		e.master.Ensure("RRULE").SetValue(r.String())
	}
}

func (r rule) String() string {
	parts := []string{"FREQ=" + r["FREQ"]}
	for _, name := range slices.Sorted(maps.Keys(r)) {
		if name != "FREQ" && r[name] != "" {
			parts = append(parts, name+"="+r[name])
		}
	}
	return strings.Join(parts, ";")
}

// only reports whether r has no BY parts other than the given ones.
func (r rule) only(names ...string) bool {
	for name := range r {
		if name == "RSCALE" || strings.HasPrefix(name, "BY") && !slices.Contains(names, name) {
			return false
		}
	}
	return true
}

func (r rule) pattern(start time.Time) Pattern {
	implied := func(name string, n int) bool { return r[name] == "" || r[name] == strconv.Itoa(n) }
	sameDate := implied("BYMONTHDAY", start.Day()) && implied("BYMONTH", int(start.Month()))
	weekday := r["BYSETPOS"] + strings.TrimPrefix(r["BYDAY"], "+") // Outlook writes BYDAY=TU;BYSETPOS=2
	switch freq := r["FREQ"]; {
	case freq == "":
		return Once
	case freq == "DAILY" && r.only():
		return Daily
	case freq == "WEEKLY" && r.only("BYDAY"):
		return Weekly
	case freq == "MONTHLY" && r.only("BYMONTHDAY") && sameDate:
		return Monthly
	case freq == "MONTHLY" && r.only("BYDAY", "BYSETPOS") && weekday == ordinalDay(Ordinal(start), start):
		return NthWeekday
	case freq == "MONTHLY" && r.only("BYDAY", "BYSETPOS") && weekday == ordinalDay(-1, start):
		return LastWeekday
	case freq == "YEARLY" && sameDate && (r.only() || r.only("BYMONTH", "BYMONTHDAY") && r["BYMONTH"] != ""):
		return Yearly
	}
	return Custom
}

func (r rule) setPattern(p Repeat, start time.Time) {
	maps.DeleteFunc(r, func(name, _ string) bool {
		return !slices.Contains([]string{"INTERVAL", "COUNT", "UNTIL", "WKST"}, name)
	})
	r["FREQ"] = strings.ToUpper(string(p.Pattern))
	switch p.Pattern {
	case Weekly:
		var codes []string
		for i := range 7 {
			weekday := time.Weekday((i + 1) % 7)
			if p.Days[weekday] || p.Days == [7]bool{} && weekday == start.Weekday() {
				codes = append(codes, ical.WeekdayCode(weekday))
			}
		}
		r["BYDAY"] = strings.Join(codes, ",")
	case Monthly:
		r["BYMONTHDAY"] = strconv.Itoa(start.Day())
	case NthWeekday, LastWeekday:
		r["FREQ"] = "MONTHLY"
		r["BYDAY"] = ordinalDay(p.Pattern.ordinal(start), start)
	}
}

// ordinal counts a fifth weekday as the last, because most months have none.
func (p Pattern) ordinal(start time.Time) int {
	if p == LastWeekday || Ordinal(start) == 5 {
		return -1
	}
	return Ordinal(start)
}

// Rule returns the RRULE for an endless series with this pattern.
func (p Pattern) Rule(start time.Time) string {
	r := rule{}
	r.setPattern(Repeat{Pattern: p}, start)
	return r.String()
}

// includes reports whether a series through the day of anchor can fall on the day of t.
func (p Repeat) includes(t, anchor time.Time) bool {
	switch p.Pattern {
	case Weekly:
		return p.Days[t.Weekday()] || p.Days == [7]bool{} && t.Weekday() == anchor.Weekday()
	case Monthly:
		return t.Day() == anchor.Day()
	case NthWeekday, LastWeekday:
		return t.Day() == nthWeekday(t.Year(), t.Month(), p.Pattern.ordinal(anchor), anchor.Weekday()).Day()
	case Yearly:
		return t.Day() == anchor.Day() && t.Month() == anchor.Month()
	}
	return true
}

func (e *Event) repeat() (p Repeat) {
	r := e.rule()
	if r["FREQ"] == "" {
		return p
	}
	start := clockOf(e.master.Line("DTSTART"))
	p.Pattern = r.pattern(start)
	interval, _ := strconv.Atoi(r["INTERVAL"]) // 0 if missing
	p.Interval = max(interval, 1)
	p.Count, _ = strconv.Atoi(r["COUNT"])
	if r["UNTIL"] != "" && p.Count == 0 {
		p.Until = e.slot(r["UNTIL"], "").Add(-timeOfDay(start)).Truncate(day)
	}
	for i := range p.Days {
		p.Days[i] = p.Pattern == Weekly && strings.Contains(r["BYDAY"], ical.WeekdayCode(time.Weekday(i)))
	}
	return p
}

// until returns the UNTIL for a wall time. It is in UTC if the start has a zone (RFC 5545 section 3.3.10).
func (e *Event) until(f frame, wall time.Time) string {
	if f.tzid != "" {
		return ical.Time{Clock: e.instant(f, wall).UTC()}.String()
	}
	return f.value(wall).String()
}

// setRepeat changes the parts of the rule that differ. The anchor is the start that the form showed.
func (e *Event) setRepeat(old, p Repeat, anchor time.Time) error {
	r, f := e.rule(), e.seriesFrame()
	if p.Pattern != old.Pattern || p.Days != old.Days {
		if p.Pattern == Custom {
			return ErrComplex
		}
		anchor = e.wall(f, anchor)
		r.setPattern(p, anchor)
		// Clients disagree about a start that the rule does not include.
		start := clockOf(e.master.Line("DTSTART"))
		for !p.includes(start, anchor) {
			start = start.Add(day)
		}
		first := e.single(e.master)
		e.setTimes(e.master, f, start, f.length(first.Start, first.End))
	}
	delete(r, "INTERVAL")
	if p.Interval > 1 {
		r["INTERVAL"] = strconv.Itoa(p.Interval)
	}
	if p.Count != old.Count || !p.Until.Equal(old.Until) {
		delete(r, "COUNT")
		delete(r, "UNTIL")
		if p.Count > 0 {
			r["COUNT"] = strconv.Itoa(p.Count)
		} else if !p.Until.IsZero() {
			r["UNTIL"] = e.until(f, p.Until.Add(day-time.Second))
		}
	}
	e.setRule(r)
	return e.dropOrphans()
}

// dropOrphans removes the overrides of occurrences that the series no longer has.
func (e *Event) dropOrphans() error {
	overrides := map[int64]*ical.Component{}
	for _, c := range e.overrides() {
		overrides[e.instant(e.seriesFrame(), e.slotOf(c)).Unix()] = c
	}
	ids := slices.Sorted(maps.Keys(overrides))
	if len(ids) == 0 {
		return nil
	}
	span := ical.Range{Start: time.Unix(ids[0], 0), End: time.Unix(ids[len(ids)-1]+1, 0)}
	list, err := e.expand(e.master, span, "DTSTART", "RRULE", "RDATE")
	if err != nil {
		return err
	}
	for _, in := range list {
		delete(overrides, in.Start.Unix())
	}
	for _, c := range overrides {
		e.remove(c)
	}
	return nil
}
