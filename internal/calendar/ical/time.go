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
	if t, ok := parseStandardTime(s); ok {
		return t, true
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

// The forms of a time that RFC 5545 allows.
const (
	dateLayout  = "20060102"
	localLayout = "20060102T150405"
	utcLayout   = "20060102T150405Z"
)

// parseStandardTime is the fast path of ParseTime.
func parseStandardTime(s string) (Time, bool) {
	if len(s) != len(dateLayout) && len(s) != len(localLayout) && len(s) != len(utcLayout) {
		return Time{}, false
	}
	clock, err := time.Parse(utcLayout[:len(s)], s)
	return Time{Clock: clock, Date: len(s) == len(dateLayout), Local: len(s) == len(localLayout)}, err == nil
}

// String returns t in the form of RFC 5545.
func (t Time) String() string {
	switch {
	case t.Date:
		return t.Clock.Format(dateLayout)
	case t.Local:
		return t.Clock.Format(localLayout)
	}
	return t.Clock.UTC().Format(utcLayout)
}

// Times are computed in seconds since 1970, because a time.Duration holds only 292 years.
const (
	minute  = 60
	hour    = 60 * minute
	day     = 24 * hour
	forever = 1 << 40 // longer than the time between any two dates
)

// maxDays is the longest duration that ParseDuration accepts.
const maxDays = 10 * 366

// ParseDuration parses the length of an event into days and a remainder. It returns zeros if s is
// invalid, negative or longer than ten years.
func ParseDuration(s string) (days int, d time.Duration) {
	length, _ := parseDuration(s)
	if length.nominal() < 0 || length.days > maxDays || length.seconds > maxDays*day {
		return 0, 0
	}
	return int(length.days), time.Duration(length.seconds) * time.Second
}

// A duration is a number of calendar days followed by an exact time (RFC 5545 section 3.3.6).
type duration struct{ days, seconds int64 }

// nominal returns the length in seconds if every day has 24 hours.
func (d duration) nominal() int64 { return d.days*day + d.seconds }

var durationUnits = map[byte]duration{'W': {days: 7}, 'D': {days: 1}, 'H': {seconds: hour}, 'M': {seconds: minute}, 'S': {seconds: 1}}

func parseDuration(s string) (duration, bool) {
	s, negative := strings.CutPrefix(keyword(s), "-")
	s, ok := strings.CutPrefix(strings.TrimPrefix(s, "+"), "P")
	if !ok || len(s) > maxTime {
		return duration{}, false
	}
	var d duration
	var n int64
	for _, c := range []byte(s) {
		switch unit, isUnit := durationUnits[c]; {
		case c >= '0' && c <= '9' && n < 1e9:
			n = 10*n + int64(c-'0')
		case isUnit:
			d.days += n * unit.days
			d.seconds += n * unit.seconds
			n = 0
		case c != 'T':
			return duration{}, false
		}
	}
	if d.nominal() > forever/4 {
		return duration{}, false
	}
	if negative {
		d = duration{-d.days, -d.seconds}
	}
	return d, n == 0
}

// A period is one value of a property that holds times. Only a PERIOD has an end or a length (RFC 5545
// section 3.3.9).
type period struct {
	start, end        Time
	length            duration
	hasEnd, hasLength bool
}

// periods yields the comma-separated times of a line, and whether each is valid.
func (l *Line) periods(yield func(period, bool) bool) {
	for text := range strings.SplitSeq(l.value, ",") {
		if strings.TrimSpace(text) != "" && !yield(parsePeriod(text)) {
			return
		}
	}
}

func parsePeriod(text string) (p period, ok bool) {
	start, end, isPeriod := strings.Cut(text, "/")
	p.start, ok = ParseTime(start)
	if !ok || !isPeriod {
		return p, ok
	}
	p.end, p.hasEnd = ParseTime(end)
	p.length, p.hasLength = parseDuration(end)
	return p, p.hasEnd || p.hasLength
}
