package ical

import (
	"cmp"
	"regexp"
	"strings"
	"time"
)

// A Time is a DATE or DATE-TIME value (RFC 5545 sections 3.3.4 and 3.3.5).
type Time struct {
	Clock time.Time // as written; in UTC unless the value has an offset
	Date  bool      // there is no time of day, and Clock is midnight UTC
	Local bool      // there is a time of day without "Z" or an offset
}

// maxTime is more than the length of any valid time, in bytes.
const maxTime = 64

// timePattern captures the date, hour, minute, second and offset.
var timePattern = regexp.MustCompile(`^(\d{8}|\d{4}-\d\d-\d\d)(?:Z|[T ](\d\d):?(\d\d)(?::?(\d\d)(?:\.\d+)?)? ?(Z|[+-]\d\d(?::?\d\d)?)?)?$`)

// ParseTime parses a date or time. Beyond RFC 5545, it accepts surrounding spaces, lowercase, the
// separators and offsets of ISO 8601, and missing or fractional seconds.
func ParseTime(s string) (Time, bool) {
	if len(s) > maxTime {
		return Time{}, false
	}
	m := timePattern.FindStringSubmatch(strings.ToUpper(strings.TrimSpace(s)))
	if m == nil {
		return Time{}, false
	}
	date := strings.ReplaceAll(m[1], "-", "")
	clock := cmp.Or(m[2]+m[3], "0000") + cmp.Or(m[4], "00")
	zone := strings.ReplaceAll(m[5], ":", "")
	if len(zone) == len("+01") {
		zone += "00"
	}
	var carry time.Duration // for the times that package time rejects
	switch {
	case clock == "240000":
		clock = "235959"
		carry = time.Second
	case m[4] == "60": // a leap second
		clock = m[2] + m[3] + "59"
	}
	t, err := time.ParseInLocation("20060102150405Z0700", date+clock+cmp.Or(zone, "Z"), time.UTC)
	if err != nil {
		return Time{}, false
	}
	isDate := m[2] == ""
	return Time{Clock: t.Add(carry), Date: isDate, Local: !isDate && zone == ""}, true
}

// Durations longer than ten years are treated as invalid.
const (
	maxDays   = 10 * 366
	maxLength = maxDays * 24 * time.Hour
)

// ParseDuration parses a duration (RFC 5545 section 3.3.6) into days and a remainder. It returns
// zeros if s is invalid.
func ParseDuration(s string) (days int, d time.Duration) {
	s, ok := strings.CutPrefix(strings.TrimPrefix(strings.ToUpper(s), "+"), "P")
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
