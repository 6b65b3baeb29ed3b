package message

import (
	"strings"
	"time"
)

// The range that years are clamped to.
const (
	minYear = 1900
	maxYear = 9999
)

// Sent returns the time in the Date field, in its original zone. ok is false if there is no valid
// date. Years are clamped to the range 1900 to 9999.
func (e *Envelope) Sent() (t time.Time, ok bool) { return parseDate(e.Date) }

// parseDate parses an RFC 5322 date-time (section 3.3), including the obsolete forms (section 4.3),
// in one pass. It ignores the day of the week and everything after the zone. An invalid time of day
// becomes midnight UTC.
func parseDate(s string) (time.Time, bool) {
	d := dateScanner{s: s}
	if c := d.peek(); c < '0' || c > '9' {
		d.word()
		d.accept(',')
	}
	day, _ := d.number()
	d.accept('-')
	month := monthOf(d.word())
	d.accept('-')
	year, digits := d.number()
	if digits == 0 || month == 0 || day < 1 || day > 31 {
		return time.Time{}, false
	}
	hour, _ := d.number()
	var minute, second int
	if d.accept(':') {
		minute, _ = d.number()
	}
	if d.accept(':') {
		second, _ = d.number()
	}
	zone := d.zone()
	if hour > 23 || minute > 59 || second > 60 { // RFC 5256 section 2.2
		hour, minute, second, zone = 0, 0, 0, time.UTC
	}
	second = min(second, 59) // no leap seconds in a time.Time
	t := time.Date(fullYear(year, digits), month, day, hour, minute, second, 0, zone)
	if t.Day() != day { // no such day, as in 31 February
		return time.Time{}, false
	}
	return t, true
}

// fullYear expands two- and three-digit years (RFC 5322 section 4.3) and clamps the result.
func fullYear(year, digits int) int {
	switch {
	case digits <= 2 && year < 50:
		year += 2000
	case digits <= 3 && year < 1000:
		year += 1900
	}
	return max(minYear, min(maxYear, year))
}

func monthOf(s string) time.Month {
	const names = "janfebmaraprmayjunjulaugsepoctnovdec"
	if len(s) < 3 {
		return 0
	}
	for m := range 12 {
		if strings.EqualFold(names[3*m:3*m+3], s[:3]) {
			return time.Month(m + 1)
		}
	}
	return 0
}

type dateScanner struct {
	s string
	i int
}

// peek skips white space and comments and returns the next byte, or 0 at the end.
func (d *dateScanner) peek() byte {
	depth := 0
	for ; d.i < len(d.s); d.i++ {
		switch c := d.s[d.i]; {
		case c == '(':
			depth++
		case c == ')' && depth > 0:
			depth--
		case c != ' ' && c != '\t' && depth == 0:
			return c
		}
	}
	return 0
}

func (d *dateScanner) accept(c byte) bool {
	if d.peek() != c {
		return false
	}
	d.i++
	return true
}

// number reads digits. A very large number saturates instead of overflowing.
func (d *dateScanner) number() (n, digits int) {
	d.peek()
	for ; d.i < len(d.s) && '0' <= d.s[d.i] && d.s[d.i] <= '9'; d.i++ {
		n = min(n*10+int(d.s[d.i]-'0'), 1_000_000)
		digits++
	}
	return n, digits
}

func (d *dateScanner) word() string {
	d.peek()
	start := d.i
	for ; d.i < len(d.s) && (d.s[d.i]|0x20 >= 'a' && d.s[d.i]|0x20 <= 'z'); d.i++ {
	}
	return d.s[start:d.i]
}

// zone reads +hhmm or a zone name. An unknown or invalid zone is UTC.
func (d *dateScanner) zone() *time.Location {
	sign := 1
	switch d.peek() {
	case '-':
		sign = -1
		fallthrough
	case '+':
		d.i++
		n, digits := d.number()
		if digits != 4 || n/100 > 23 || n%100 > 59 || n == 0 {
			return time.UTC
		}
		return time.FixedZone("", sign*(n/100*3600+n%100*60))
	}
	hours := 0
	switch strings.ToUpper(d.word()) {
	case "EDT":
		hours = -4
	case "EST", "CDT":
		hours = -5
	case "CST", "MDT":
		hours = -6
	case "MST", "PDT":
		hours = -7
	case "PST":
		hours = -8
	default:
		return time.UTC
	}
	return time.FixedZone("", hours*3600)
}
