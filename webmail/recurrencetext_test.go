package webmail

import (
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/webmail/calendar"
)

func TestRecurrenceText(t *testing.T) {
	const utc, sydney, denver = "DTSTART:20270309T090000Z\n", "DTSTART;TZID=Australia/Sydney:20270308T080000\n", "DTSTART;TZID=America/Denver:20270308T190000\n"
	for lines, want := range map[string]string{
		utc + "EXDATE:20270316T090000Z":                            "",
		utc + "RRULE:FREQ=DAILY;BYDAY=MO, TU, WE, TH, FR":          "every week, on Monday, Tuesday, Wednesday, Thursday, Friday",
		utc + "RRULE:FREQ=DAILY;COUNT=3;":                          "every day, 3 times",
		utc + "RRULE:FREQ=MONTHLY;BYDAY=2TU":                       "every month, on the second Tuesday",
		utc + "RRULE:FREQ=MONTHLY;INTERVAL=3;BYDAY=FR;BYSETPOS=-1": "every 3 months, on the last Friday",
		utc + "RRULE:FREQ=YEARLY;BYMONTH=3;BYMONTHDAY=9":           "every year, in March, on day 9",
		utc + "RRULE:FREQ=WEEKLY;UNTIL=20270330T090000Z":           "every week, until 30 Mar 2027",
		utc + "RRULE:FREQ=DAILY;UNTIL=20270330T085959Z":            "every day, until 29 Mar 2027",
		utc + "RRULE:FREQ=WEEKLY\nEXDATE:20270316T090000Z":         "every week, except on 16 Mar 2027",
		utc + "RDATE:20270318T090000Z,20270401T090000Z/PT1H":       "also on 18 Mar 2027, 1 Apr 2027",
		utc + "RRULE:FREQ=MONTHLY;BYDAY=MO,TU;BYSETPOS=1":          "repeats",
		utc + "RRULE:FREQ=DAILY;INTERVAL=2;BYDAY=MO":               "repeats",
		utc + "RRULE:FREQ=YEARLY;BYDAY=2TU":                        "repeats",
		utc + "RRULE:FREQ=WEEKLY;BYDAY=MO,XX":                      "repeats",
		utc + "RRULE:FREQ=HOURLY":                                  "repeats",
		sydney + "RRULE:FREQ=WEEKLY":                               "every week",
		sydney + "RRULE:FREQ=WEEKLY;BYDAY=MO,WE":                   "every week, on Monday, Wednesday (Australia/Sydney time)",
		denver + "RRULE:FREQ=DAILY;UNTIL=20270402T010000Z":         "every day, until 1 Apr 2027 (America/Denver time)",
	} {
		cal, err := ical.Parse([]byte("BEGIN:VCALENDAR\nBEGIN:VEVENT\n" + lines + "\nEND:VEVENT\nEND:VCALENDAR\n"))
		if err != nil {
			t.Fatal(err)
		}
		if got := recurrenceText(nil, recurrenceOf(cal.Children[0]), time.UTC); got != want {
			t.Errorf("%q: got %q, want %q", lines, got, want)
		}
	}
}

func FuzzRecurrenceText(f *testing.F) {
	f.Add("FREQ=YEARLY;BYMONTH=12;BYDAY=-1SU;UNTIL=20270101", strings.Repeat("20270101,", 500))
	f.Fuzz(func(t *testing.T, rule, dates string) {
		text := recurrenceText(nil, calendar.Recurrence{Rules: []string{rule}, Added: []string{dates}}, nil)
		if text == "" || len(text) > 500 {
			t.Errorf("got %q", text)
		}
	})
}
