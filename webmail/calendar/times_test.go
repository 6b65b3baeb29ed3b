package calendar

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestUnquotedZone(t *testing.T) {
	const label = "(UTC+01:00) Amsterdam, Berlin"
	for _, value := range []string{
		label + ":20270709T100000",
		label + ";VALUE=DATE-TIME:2027-07-09T10:00 ",
		"tzone://Microsoft/Utc:20270709T080000",
	} {
		file := event("UID:1", "ATTENDEE:mailto:a@x", "DTSTART;TZID="+value, "DTEND;TZID="+value, "RECURRENCE-ID;TZID="+value)
		f := parse(t, strings.ReplaceAll(file, "W. Europe Standard Time", label))
		reply := parse(t, f.Reply(Reply{UID: "1", Guest: "a@x", Answer: "ACCEPTED"}))
		want := at("2027-07-09 08:00")
		for _, e := range []Event{f.Events[0], reply.Events[0]} {
			if e.Floating || !e.Start.Equal(want) || !e.End.Equal(want) || e.Instance != want.Format(time.DateTime) {
				t.Errorf("%s: got %+v, want %s", value, e, want)
			}
		}
	}
}

func TestAllDayMark(t *testing.T) {
	const start, mark = "DTSTART:20270504T000000Z", allDay + ":true "
	first := at("2027-05-04 00:00")
	oneDay := Event{Days: true, Start: first, End: first}
	twoDays := Event{Days: true, Start: first, End: at("2027-05-05 00:00")}
	for _, tt := range []struct {
		lines []string
		want  Event
	}{
		{[]string{mark, start, "DTEND:20270505T000000Z"}, oneDay},
		{[]string{mark, start}, oneDay},
		{[]string{mark, start, "DURATION:P2D"}, twoDays},
		{[]string{mark, start, "DTEND:20270505T235959Z"}, twoDays},
		{[]string{mark, "DTSTART:2027-05-04T00:00+02:00", "DTEND:20270506"}, twoDays},
		{[]string{"DTSTART;VALUE=DATE:20270504T000000Z"}, oneDay},
		{[]string{mark, start, "DURATION:PT1H"}, Event{Start: first, End: at("2027-05-04 01:00")}},
		{[]string{start, "DTEND:20270505T000000Z"}, Event{Start: first, End: twoDays.End}},
	} {
		tt.want.Method = "REQUEST"
		if d := cmp.Diff(tt.want, parse(t, event(tt.lines...)).Events[0]); d != "" {
			t.Errorf("%q (-want +got):\n%s", tt.lines, d)
		}
	}
}
