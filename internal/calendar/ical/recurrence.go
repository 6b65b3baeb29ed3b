package ical

import (
	"strings"
	"time"
)

// RuleParts splits a recurrence rule (RFC 5545 section 3.3.10).
func RuleParts(rule string) map[string]string {
	parts := make(map[string]string)
	for part := range strings.SplitSeq(rule, ";") {
		name, value, _ := strings.Cut(part, "=")
		parts[strings.ToUpper(name)] = value
	}
	return parts
}

var weekdays = []string{"SU", "MO", "TU", "WE", "TH", "FR", "SA"}

// WeekdayCode returns the name of a day in a recurrence rule, such as MO.
func WeekdayCode(day time.Weekday) string { return weekdays[day] }
