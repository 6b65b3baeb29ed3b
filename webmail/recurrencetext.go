package webmail

import (
	"cmp"
	"html/template"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/webmail/calendar"
	"github.com/covey-mail/covey/webmail/display"
)

const maxListedDates = 6 // added or excluded dates of a series

// linkedText returns the location or description of an event as HTML, with links as in a message.
func linkedText(lang *i18n.Language, text string) template.HTML {
	if text == "" {
		return ""
	}
	var out strings.Builder
	if _, err := display.Text(languageWriter{&out, lang}, strings.NewReader(text), display.Options{Letters: mailtoPath}); err != nil {
		return "" // not expected: the input is in memory
	}
	return template.HTML(out.String()) // already escaped by package display
}

// recurrenceOf returns the recurrence of a stored event, given the VEVENT of its series.
func recurrenceOf(event *ical.Component) calendar.Recurrence {
	values := func(name string) (list []string) {
		for l := range event.All(name) {
			list = append(list, l.Value())
		}
		return list
	}
	start := event.Line("DTSTART")
	return calendar.Recurrence{
		Start: start.Value(), Zone: start.Param("TZID"),
		Rules: values("RRULE"), Added: values("RDATE"), Excluded: values("EXDATE"),
	}
}

// recurrenceText describes a recurrence, such as "every 2 weeks, on Monday, 5 times", or returns "" for a
// single event. Its days are those of the event's zone, which it names if the reader's differs or is nil.
func recurrenceText(lang *i18n.Language, r calendar.Recurrence, reader *time.Location) string {
	start, _ := ical.ParseTime(r.Start)
	d := recurrenceDescriber{lang: lang, start: start, zone: r.Zone}
	if len(r.Rules) > 1 || len(r.Rules) == 1 && !d.rule(r.Rules[0]) {
		return lang.T("calendar::repeats")
	}
	if added := d.dates(r.Added); added != "" {
		d.addDays(lang.T("also on {dates}", added))
	}
	if excluded := d.dates(r.Excluded); excluded != "" && len(d.phrases) > 0 {
		d.addDays(lang.T("except on {dates}", excluded))
	}
	text := strings.Join(d.phrases, ", ")
	if d.namesDays && d.differsFrom(reader) {
		zone := cmp.Or(textclean.Line(r.Zone, addrlist.MaxName), start.Clock.Format("MST"))
		return lang.T("{recurrence} ({zone} time)", text, zone)
	}
	return text
}

// A recurrenceDescriber collects the phrases that describe a recurrence.
type recurrenceDescriber struct {
	lang      *i18n.Language
	start     ical.Time
	zone      string
	phrases   []string
	namesDays bool // a phrase depends on the time zone
}

func (d *recurrenceDescriber) addDays(phrase string) {
	d.phrases = append(d.phrases, phrase)
	d.namesDays = true
}

// differsFrom reports whether the event may start at another time of day for the reader.
func (d *recurrenceDescriber) differsFrom(reader *time.Location) bool {
	if d.start.Date || d.start.Local && d.zone == "" {
		return false
	}
	utc, unknown := ical.Zones{}.Resolve(d.start, d.zone)
	return reader == nil || unknown || utc.In(reader).Format(time.DateTime) != d.start.Clock.Format(time.DateTime)
}

// rule describes an RRULE. It returns false unless the phrases cover all its parts.
func (d *recurrenceDescriber) rule(rule string) bool {
	parts := ical.RuleParts(strings.ToUpper(strings.ReplaceAll(rule, " ", "")))
	take := func(name string) string {
		value := parts[name]
		delete(parts, name)
		return value
	}
	take("") // after a trailing semicolon
	take("WKST")
	frequency := take("FREQ")
	interval, _ := strconv.Atoi(cmp.Or(take("INTERVAL"), "1"))
	if frequency == "DAILY" && interval == 1 && parts["BYDAY"] != "" {
		frequency = "WEEKLY"
	}
	every := intervalText(d.lang, frequency, interval)
	d.phrases = append(d.phrases, every)
	monthly := frequency == "MONTHLY"
	if month, _ := strconv.Atoi(parts["BYMONTH"]); frequency == "YEARLY" && month >= 1 && month <= 12 {
		take("BYMONTH")
		d.addDays(d.lang.Date(time.Time{}.AddDate(0, month-1, 0), i18n.Text("every year::in {month}")))
		monthly = true
	}
	switch {
	case frequency == "WEEKLY" && parts["BYDAY"] != "":
		d.phrases = nil // the next phrase includes the interval
		d.addDays(weeklyText(d.lang, every, take("BYDAY")))
	case monthly && parts["BYDAY"] != "":
		d.addDays(nthWeekdayText(d.lang, take("BYSETPOS")+take("BYDAY")))
	case monthly && parts["BYMONTHDAY"] != "":
		d.addDays(monthDayText(d.lang, take("BYMONTHDAY")))
	}
	if count, _ := strconv.Atoi(parts["COUNT"]); count > 0 {
		take("COUNT")
		d.phrases = append(d.phrases, d.lang.N(count, "recurrence::{n} time", "{n} times"))
	} else if until, ok := ical.ParseTime(parts["UNTIL"]); ok {
		take("UNTIL")
		last := d.clock(until)
		if !until.Date && last.Format(time.TimeOnly) < d.start.Clock.Format(time.TimeOnly) {
			last = last.AddDate(0, 0, -1) // the series ends before that day's occurrence
		}
		d.addDays(d.lang.T("recurrence::until {date}", d.lang.Date(last, i18n.ShortDate)))
	}
	return interval > 0 && len(parts) == 0 && !slices.Contains(d.phrases, "")
}

// clock returns the wall-clock time of t in the event's zone.
func (d *recurrenceDescriber) clock(t ical.Time) time.Time {
	clock := t.Clock
	if t.Date || t.Local {
		return clock
	}
	for range 2 { // the first guess may be on the other side of a change of offset
		utc, _ := ical.Zones{}.Resolve(ical.Time{Clock: clock, Local: true}, d.zone)
		clock = clock.Add(t.Clock.Sub(utc))
	}
	return clock
}

// dates lists the days in RDATE or EXDATE values.
func (d *recurrenceDescriber) dates(values []string) string {
	var days []string
	more := 0
	for value := range strings.SplitSeq(strings.Join(values, ","), ",") {
		start, _, _ := strings.Cut(value, "/") // a period
		t, ok := ical.ParseTime(start)
		if ok && len(days) < maxListedDates {
			days = append(days, d.lang.Date(d.clock(t), i18n.ShortDate))
		} else if ok {
			more++
		}
	}
	if more > 0 {
		days = append(days, d.lang.N(more, "{n} more date", "{n} more dates"))
	}
	return strings.Join(days, ", ")
}

// weeklyText adds days such as "MO,WE" to an interval. It returns "" if one is invalid.
func weeklyText(lang *i18n.Language, every, byDay string) string {
	codes := slices.Compact(slices.Sorted(strings.SplitSeq(byDay, ",")))
	var names []string
	for day, name := range recurringDays {
		if slices.Contains(codes, ical.WeekdayCode(time.Weekday(day))) {
			names = append(names, lang.T(name))
		}
	}
	if len(names) < len(codes) {
		return ""
	}
	return lang.T("{everyWeek}, on {weekdays}", every, strings.Join(names, ", "))
}

var nthWeekdayLayouts = map[string]i18n.Text{
	"1":  i18n.Text("every month::on the first {weekday}"),
	"2":  i18n.Text("every month::on the second {weekday}"),
	"3":  i18n.Text("every month::on the third {weekday}"),
	"4":  i18n.Text("every month::on the fourth {weekday}"),
	"-1": i18n.Text("every month::on the last {weekday}"),
}

// nthWeekdayText describes a day such as "2TU", or returns "".
func nthWeekdayText(lang *i18n.Language, byDay string) string {
	for i := range 7 {
		day := time.Time{}.AddDate(0, 0, i)
		n, ok := strings.CutSuffix(strings.TrimPrefix(byDay, "+"), ical.WeekdayCode(day.Weekday()))
		if layout := nthWeekdayLayouts[n]; ok && layout != "" {
			return lang.Date(day, layout)
		}
	}
	return ""
}

// monthDayText describes one day of the month, or returns "".
func monthDayText(lang *i18n.Language, byMonthDay string) string {
	switch day, _ := strconv.Atoi(byMonthDay); {
	case day == -1:
		return lang.T("every month::on the last day")
	case day >= 1 && day <= 31:
		return lang.T("every month::on day {day}", strconv.Itoa(day))
	}
	return ""
}

// recurringDays has its own texts, because some languages inflect the day of a recurring event.
var recurringDays = [...]i18n.Text{
	time.Sunday:    i18n.Text("every week on::Sunday"),
	time.Monday:    i18n.Text("every week on::Monday"),
	time.Tuesday:   i18n.Text("every week on::Tuesday"),
	time.Wednesday: i18n.Text("every week on::Wednesday"),
	time.Thursday:  i18n.Text("every week on::Thursday"),
	time.Friday:    i18n.Text("every week on::Friday"),
	time.Saturday:  i18n.Text("every week on::Saturday"),
}

// intervalText returns a phrase such as "every 2 weeks", or "" for other frequencies. An interval of 1
// is not a plural form, because some languages have only one.
func intervalText(lang *i18n.Language, frequency string, interval int) string {
	var single, several string
	switch frequency {
	case "DAILY":
		single = lang.T("every day")
		several = lang.N(interval, "every {n} day", "every {n} days")
	case "WEEKLY":
		single = lang.T("every week")
		several = lang.N(interval, "every {n} week", "every {n} weeks")
	case "MONTHLY":
		single = lang.T("every month")
		several = lang.N(interval, "every {n} month", "every {n} months")
	case "YEARLY":
		single = lang.T("every year")
		several = lang.N(interval, "every {n} year", "every {n} years")
	}
	if interval > 1 {
		return several
	}
	return single
}
