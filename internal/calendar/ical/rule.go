package ical

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

type frequency int

const (
	secondly frequency = iota
	minutely
	hourly
	daily
	weekly
	monthly
	yearly
)

var frequencies = []string{"SECONDLY", "MINUTELY", "HOURLY", "DAILY", "WEEKLY", "MONTHLY", "YEARLY"}

// A rule is a recurrence rule (RFC 5545 section 3.3.10). It works on wall-clock times, in seconds as
// if they were UTC. Its lists are sorted, and nil if the rule lacks that part.
type rule struct {
	freq      frequency
	interval  int64
	count     int   // 0 if there is none
	until     *Time // applied by the caller, who knows the zone
	weekStart time.Weekday
	foreign   bool // it needs another calendar or SKIP (RFC 7529), and cannot be expanded

	seconds, minutes, hours            []int
	monthDays, yearDays, weeks, months []int
	positions                          []int
	days                               map[time.Weekday][]int // ordinals; 0 means every such day

	start     int64 // DTSTART
	exclusion bool  // an EXRULE, for which DTSTART is not an implicit first instance
}

// rulesOf returns the valid RRULE or EXRULE properties of an entry.
func rulesOf(c *Component, name string, start Time) []*rule {
	var rules []*rule
	for l := range c.All(name) {
		if r := parseRule(l.value); r != nil && len(rules) < maxEntryRules {
			r.exclusion = name == "EXRULE"
			r.startAt(start)
			rules = append(rules, r)
		}
	}
	return rules
}

// parseRule returns nil for an invalid rule.
func parseRule(text string) *rule {
	if len(text) > MaxValue {
		return nil
	}
	r := &rule{freq: -1, interval: 1, weekStart: time.Monday}
	parts := RuleParts(keyword(text))
	if scale := parts["RSCALE"]; scale != "" && scale != "GREGORIAN" {
		r.foreign = true
		delete(parts, "BYMONTH") // it may name a leap month
	}
	for name, value := range parts {
		if !r.set(name, value) {
			return nil
		}
	}
	if r.freq < 0 {
		return nil
	}
	return r
}

// set stores one part of a rule, and reports whether it is valid.
func (r *rule) set(name, value string) bool {
	switch name {
	case "FREQ":
		r.freq = frequency(slices.Index(frequencies, value))
		return r.freq >= 0
	case "INTERVAL":
		n, err := strconv.ParseInt(value, 10, 32)
		r.interval = n
		return err == nil && n > 0
	case "COUNT":
		n, err := strconv.ParseInt(value, 10, 32)
		r.count = int(n)
		return err == nil && n > 0
	case "UNTIL":
		until, ok := ParseTime(value)
		r.until = &until
		return ok
	case "WKST":
		r.weekStart = time.Weekday(slices.Index(weekdays, value))
		return r.weekStart >= 0
	case "BYSECOND":
		return parseNumbers(&r.seconds, value, 0, 60)
	case "BYMINUTE":
		return parseNumbers(&r.minutes, value, 0, 59)
	case "BYHOUR":
		return parseNumbers(&r.hours, value, 0, 23)
	case "BYDAY":
		return r.setDays(value)
	case "BYMONTHDAY":
		return parseNumbers(&r.monthDays, value, -31, 31)
	case "BYYEARDAY":
		return parseNumbers(&r.yearDays, value, -366, 366)
	case "BYWEEKNO":
		return parseNumbers(&r.weeks, value, -53, 53)
	case "BYMONTH":
		return parseNumbers(&r.months, value, 1, 12)
	case "BYSETPOS":
		return parseNumbers(&r.positions, value, -366, 366)
	case "SKIP":
		r.foreign = r.foreign || value != "OMIT"
		return true
	}
	return name == "" || name == "RSCALE" || strings.HasPrefix(name, "X-")
}

// parseNumbers adds numbers to a sorted set. Zero is valid only where counting starts at zero.
func parseNumbers(set *[]int, list string, low, high int) bool {
	for text := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(strings.TrimSpace(text))
		if err != nil || n < low || n > high || n == 0 && low != 0 {
			return false
		}
		if i, found := slices.BinarySearch(*set, n); !found {
			*set = slices.Insert(*set, i, n)
		}
	}
	return true
}

func (r *rule) setDays(list string) bool {
	r.days = make(map[time.Weekday][]int)
	for text := range strings.SplitSeq(list, ",") {
		text = strings.TrimSpace(text)
		cut := max(0, len(text)-len("MO"))
		weekday := time.Weekday(slices.Index(weekdays, text[cut:]))
		ordinals := r.days[weekday]
		switch {
		case weekday < 0:
			return false
		case cut == 0:
			ordinals = []int{0}
		case !parseNumbers(&ordinals, text[:cut], -53, 53):
			return false
		}
		r.days[weekday] = ordinals
	}
	return true
}

// startAt takes what the rule leaves open from DTSTART.
func (r *rule) startAt(start Time) {
	t := start.Clock.UTC()
	r.start = t.Unix()
	if start.Date || r.hours == nil && r.freq > hourly {
		r.hours = []int{t.Hour()}
	}
	if start.Date || r.minutes == nil && r.freq > minutely {
		r.minutes = []int{t.Minute()}
	}
	if start.Date || r.seconds == nil && r.freq > secondly {
		r.seconds = []int{t.Second()}
	}
	r.seconds = slices.DeleteFunc(r.seconds, func(s int) bool { return s == 60 }) // Unix time has no leap seconds
	if r.freq < weekly || r.days != nil {
		return
	}
	hasDates := r.monthDays != nil || r.yearDays != nil
	switch {
	case r.freq == weekly, r.weeks != nil && !hasDates:
		r.days = map[time.Weekday][]int{t.Weekday(): {0}}
	case !hasDates:
		r.monthDays = []int{t.Day()}
		if r.freq == yearly && r.months == nil {
			r.months = []int{int(t.Month())}
		}
	}
}
