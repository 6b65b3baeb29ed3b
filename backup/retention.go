package backup

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/textclean"
)

const (
	day  = 24 * time.Hour
	week = 7 * day

	// MaxRetention is the longest period in a Retention.
	MaxRetention = 100 * 365 * day
)

// A Retention says which runs to keep, by their age. The latest run is always kept.
type Retention struct {
	All    time.Duration // keep every run for this long
	Daily  time.Duration // keep the last run of each day (UTC) for this long
	Weekly time.Duration // keep the last run of each week, which ends on Sunday, for this long
}

// ParseRetention parses a duration such as "30d", for which every run is kept. It can be followed
// by longer periods for fewer runs, as in "2d,daily=30d,weekly=26w".
func ParseRetention(text string) (Retention, error) {
	var r Retention
	fields := map[string]*time.Duration{"all": &r.All, "daily": &r.Daily, "weekly": &r.Weekly}
	for part := range strings.SplitSeq(text, ",") {
		name, value, named := strings.Cut(strings.TrimSpace(part), "=")
		if !named {
			name, value = "all", name
		}
		d, ok := parseAge(value)
		if !ok || fields[name] == nil {
			return Retention{}, covey.Errorf(covey.Invalid, "invalid retention %.64q: expected a duration such as 12h, 30d or 8w, or a list such as 2d,daily=30d,weekly=26w", text)
		}
		*fields[name] = d
		delete(fields, name)
	}
	return r, nil
}

// parseAge is time.ParseDuration with days, weeks and years.
func parseAge(text string) (time.Duration, bool) {
	for suffix, unit := range map[string]time.Duration{"d": day, "w": week, "y": 365 * day} {
		if digits, ok := strings.CutSuffix(text, suffix); ok {
			n, err := strconv.ParseUint(digits, 10, 32)
			return time.Duration(n) * unit, err == nil && time.Duration(n) <= MaxRetention/unit
		}
	}
	d, err := time.ParseDuration(text)
	return d, err == nil && d >= 0 && d <= MaxRetention
}

func formatAge(d time.Duration) string {
	switch {
	case d == 0:
		return "0s"
	case d%day == 0:
		return fmt.Sprintf("%dd", d/day)
	case d%time.Hour == 0:
		return fmt.Sprintf("%dh", d/time.Hour)
	}
	return d.String()
}

// String returns the form that ParseRetention accepts.
func (r Retention) String() string {
	text := formatAge(r.All)
	if r.Daily > 0 {
		text += ",daily=" + formatAge(r.Daily)
	}
	if r.Weekly > 0 {
		text += ",weekly=" + formatAge(r.Weekly)
	}
	return text
}

// Describe returns the rules in words, such as "every backup for 2 days, one per day for 30 days".
func (r Retention) Describe() string {
	var rules []string
	add := func(which string, age time.Duration) {
		if n, unit := SplitAge(age); n > 0 {
			rules = append(rules, which+" for "+textclean.Plural(n, unit.Name))
		}
	}
	add("every backup", r.All)
	add("one per day", r.Daily)
	add("one per week", r.Weekly)
	if rules == nil {
		return "only the latest backup"
	}
	return strings.Join(rules, ", ")
}

// An AgeUnit is a unit in which people state a retention period.
type AgeUnit struct {
	Name   string // in the singular
	Length time.Duration
}

// AgeUnits returns all units, the shortest first.
func AgeUnits() []AgeUnit {
	return []AgeUnit{{"second", time.Second}, {"minute", time.Minute}, {"hour", time.Hour}, {"day", day}, {"week", week}, {"year", 365 * day}}
}

// SplitAge expresses a period, rounded up to seconds, in the longest unit that divides it. 0 is in days.
func SplitAge(age time.Duration) (n int64, unit AgeUnit) {
	age = (age + time.Second - 1).Truncate(time.Second)
	for _, u := range AgeUnits() {
		if age%u.Length == 0 && (age > 0 || u.Length == day) {
			unit = u
		}
	}
	return int64(age / unit.Length), unit
}

// keeps reports whether to keep a run, given the start of the run that followed it.
func (r Retention) keeps(started, next, now time.Time) bool {
	age := now.Sub(started)
	// Truncate counts from the zero time, which is midnight UTC on a Monday.
	lastOf := func(period time.Duration) bool { return !started.Truncate(period).Equal(next.Truncate(period)) }
	return age < r.All || age < r.Daily && lastOf(day) || age < r.Weekly && lastOf(week)
}
