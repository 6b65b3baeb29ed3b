package imapd

import (
	"strings"
	"time"
)

// dateTimeLayout is the date-time format of RFC 3501.
const dateTimeLayout = "_2-Jan-2006 15:04:05 -0700"

// appendDateTime appends t in dateTimeLayout. It is several times faster than Time.AppendFormat.
func appendDateTime(b []byte, t time.Time) []byte {
	year, month, day := t.Date()
	if year < 0 || year > 9999 {
		return t.AppendFormat(b, dateTimeLayout)
	}
	two := func(n int) { b = append(b, byte('0'+n/10), byte('0'+n%10)) }
	two(day)
	if day < 10 {
		b[len(b)-2] = ' '
	}
	b = append(append(append(b, '-'), month.String()[:3]...), '-')
	two(year / 100)
	two(year % 100)
	hour, minute, second := t.Clock()
	b = append(b, ' ')
	two(hour)
	b = append(b, ':')
	two(minute)
	b = append(b, ':')
	two(second)
	_, offset := t.Zone()
	sign, zone := byte('+'), offset/60
	if zone < 0 {
		sign, zone = '-', -zone
	}
	b = append(b, ' ', sign)
	two(zone / 60)
	two(zone % 60)
	return b
}

// displayTime converts an internal date to zone, or to UTC if the result cannot be represented.
// Historical zone offsets are not always whole minutes.
func displayTime(t time.Time, zone *time.Location) time.Time {
	local := t.In(zone)
	if _, offset := local.Zone(); offset%60 != 0 || local.Year() < 0 || local.Year() > 9999 {
		return t.UTC()
	}
	return local
}

// midnight returns the start of a day in zone. day is given as midnight UTC.
func midnight(day time.Time, zone *time.Location) time.Time {
	return time.Date(day.Year(), day.Month(), day.Day(), 0, 0, 0, 0, zone)
}

// parseDateTime parses an RFC 3501 date-time. A leap second is rounded up to the next second.
func parseDateTime(s string) (t time.Time, ok bool) {
	zone := len(s) - len(" -0700")
	if zone < 0 {
		return t, false
	}
	leap := strings.HasSuffix(s[:zone], ":60")
	if leap {
		s = s[:zone-len("60")] + "59" + s[zone:]
	}
	t, err := time.Parse(dateTimeLayout, s)
	// time.Parse also accepts fractional seconds and single digits; reject those.
	if err != nil || !strings.EqualFold(t.Format("2-Jan-2006 15:04:05"), strings.TrimLeft(s[:zone], " 0")) {
		return t, false
	}
	if t = t.UTC(); leap {
		t = t.Add(time.Second)
	}
	return t, t.Year() >= 0 && t.Year() <= 9999 // INTERNALDATE needs a four-digit year
}

// dateTime parses a quoted date-time.
func (c *cursor) dateTime() time.Time {
	t, ok := parseDateTime(c.quoted())
	if !ok && c.err == nil {
		c.fail(bad("Malformed date"))
	}
	// The zero Time is a valid date, but Append would treat it as "now". Add a nanosecond, which
	// storage discards.
	return t.Add(time.Nanosecond)
}
