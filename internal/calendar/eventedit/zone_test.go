package eventedit

import (
	"slices"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/calendar/ical"
)

func TestWithZones(t *testing.T) {
	cal, err := ical.Parse([]byte(`BEGIN:VCALENDAR
BEGIN:VTIMEZONE
TZID:Europe/Berlin
END:VTIMEZONE
BEGIN:VEVENT
DTSTART;TZID=America/New_York:20050301T100000
DTEND;TZID=Europe/Berlin:20050301T170000
RRULE:FREQ=DAILY
EXDATE;TZID=Nowhere/Special:20270301T100000
END:VEVENT
BEGIN:VEVENT
RECURRENCE-ID;TZID=America/New_York:20270302T100000
DTSTART;TZID=Asia/Tokyo:20270302T100000
END:VEVENT
END:VCALENDAR
`))
	if err != nil {
		t.Fatal(err)
	}
	before := cal.Encode()
	complete := WithZones(cal, time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))
	var got []string
	for c := range complete.Components("VTIMEZONE") {
		got = append(got, c.Line("TZID").Text())
		for summer := range c.Components("DAYLIGHT") {
			got = append(got, summer.Line("RRULE").Value())
		}
	}
	// New York has changed its rule since the series began.
	want := []string{"America/New_York", "FREQ=YEARLY;BYMONTH=3;BYDAY=2SU", "Asia/Tokyo", "Europe/Berlin"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if !slices.Equal(cal.Encode(), before) {
		t.Error("the argument was modified")
	}
}
