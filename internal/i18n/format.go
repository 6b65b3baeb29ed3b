package i18n

import (
	"strconv"
	"strings"
	"time"
)

// Layouts for Date.
const (
	DayMonth     = Text("date::{day} {mon}")
	ShortDate    = Text("date::{day} {mon} {year}")
	LongDate     = Text("date::{weekday}, {day} {month} {year}")
	LongDateTime = Text("date::{weekday}, {day} {month} {year}, {time}")
)

const (
	months        = Text("names in a date::January|February|March|April|May|June|July|August|September|October|November|December")
	shortMonths   = Text("names in a date::Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec")
	weekdays      = Text("names in a date::Sunday|Monday|Tuesday|Wednesday|Thursday|Friday|Saturday")
	shortWeekdays = Text("names in a date::Sun|Mon|Tue|Wed|Thu|Fri|Sat")
)

// Date formats a time in its own zone. The layout can have the placeholders {weekday}, {month}, their short
// forms {wd} and {mon}, {day}, {year} and {time}.
func (l *Language) Date(t time.Time, layout Text) string {
	return placeholder.ReplaceAllStringFunc(l.T(layout), func(field string) string {
		switch field {
		case "{weekday}":
			return l.nameIn(weekdays, int(t.Weekday()))
		case "{wd}":
			return l.nameIn(shortWeekdays, int(t.Weekday()))
		case "{month}":
			return l.nameIn(months, int(t.Month())-1)
		case "{mon}":
			return l.nameIn(shortMonths, int(t.Month())-1)
		case "{day}":
			return strconv.Itoa(t.Day())
		case "{year}":
			return t.Format("2006")
		case "{time}":
			return t.Format("15:04")
		}
		return field
	})
}

func (l *Language) nameIn(list Text, i int) string {
	names := strings.Split(strings.Trim(l.T(list), "⟦⟧"), "|")
	return names[i%len(names)]
}

// Size formats a number of bytes in decimal units.
func (l *Language) Size(n int64) string {
	switch {
	case n < 1000:
		return l.T("{size} B", strconv.FormatInt(n, 10))
	case n < 1000_000:
		return l.T("{size} KB", strconv.FormatInt((n+500)/1000, 10))
	}
	whole, tenths, _ := strings.Cut(strconv.FormatFloat(float64(n)/1e6, 'f', 1, 64), ".")
	return l.T("{whole}.{tenths} MB", whole, tenths)
}
