package calendar

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // this host may have no names of time zones

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/calendar/ical"
)

// event returns a file with one event of these lines, and what it says of Berlin as Outlook does.
func event(lines ...string) string {
	return "BEGIN:VCALENDAR\r\nMETHOD:request\r\nBEGIN:VTIMEZONE\r\nTZID:W. Europe Standard Time\r\n" +
		"BEGIN:STANDARD\r\nDTSTART:16010101T030000\r\nTZOFFSETFROM:+0200\r\nTZOFFSETTO:+0100\r\nRRULE:FREQ=YEARLY;INTERVAL=1;BYDAY=-1SU;BYMONTH=10\r\nEND:STANDARD\r\n" +
		"BEGIN:DAYLIGHT\r\nDTSTART:16010101T020000\r\nTZOFFSETFROM:+0100\r\nTZOFFSETTO:+0200\r\nRRULE:FREQ=YEARLY;INTERVAL=1;BYDAY=-1SU;BYMONTH=3\r\nEND:DAYLIGHT\r\nEND:VTIMEZONE\r\n" +
		"BEGIN:VEVENT\r\n" + strings.Join(lines, "\r\n") + "\r\nBEGIN:VALARM\r\nSUMMARY:no summary of the event\r\nEND:VALARM\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
}

func at(text string) time.Time {
	t, err := time.Parse("2006-01-02 15:04", text)
	if err != nil {
		panic(err)
	}
	return t
}

func parse(t *testing.T, file string) *File {
	t.Helper()
	f, err := Parse(strings.NewReader(file), "")
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestParse(t *testing.T) {
	for _, tt := range []struct {
		what, file string
		want       Event
	}{
		{"an invitation", event(
			"SUMMARY:Plan\\, and\\nmore", "LOCATION:Room 7\\; upsta", " irs", "DESCRIPTION:Join:\\nhttps://meet.example/1", `ORGANIZER;CN="Bell, Ann":MAILTO:ann@example.org`,
			"ATTENDEE;PARTSTAT=ACCEPTED;CN=Bob:mailto:bob@example.org", "DTSTART:20260303T090000Z", "DTEND:20260303T100000Z", "RRULE:FREQ=WEEKLY;INTERVAL=2",
		), Event{
			Summary: "Plan, and\nmore", Location: "Room 7; upstairs", Details: "Join:\nhttps://meet.example/1", Organizer: Person{Name: "Bell, Ann", Address: "ann@example.org"},
			Guests: []Person{{"Bob", "bob@example.org", "ACCEPTED"}}, Start: at("2026-03-03 09:00"), End: at("2026-03-03 10:00"), Every: "WEEKLY", Intervals: 2,
		}},
		{"winter in a zone of the file", event("DTSTART;TZID=W. Europe Standard Time:20260303T090000", "DURATION:PT1H30M"), Event{Start: at("2026-03-03 08:00"), End: at("2026-03-03 09:30")}},
		{"summer", event("DTSTART;TZID=W. Europe Standard Time:20260703T090000"), Event{Start: at("2026-07-03 07:00")}},
		{"summer by the last of several days", strings.ReplaceAll(event("DTSTART;TZID=W. Europe Standard Time:20260703T090000"), "BYDAY=-1SU", "BYDAY=SU;BYSETPOS=-1"), Event{Start: at("2026-07-03 07:00")}},
		{"summer by dates", strings.NewReplacer("RRULE:FREQ=YEARLY;INTERVAL=1;BYDAY=-1SU;BYMONTH=10", "RDATE:20251026T030000\r\nRDATE:20261025T030000", "RRULE:FREQ=YEARLY;INTERVAL=1;BYDAY=-1SU;BYMONTH=3", "RDATE:20250330T020000,20260329T020000").
			Replace(event("DTSTART;TZID=W. Europe Standard Time:20260703T090000")), Event{Start: at("2026-07-03 07:00")}},
		{"a day later, over the change", event("DTSTART;TZID=Europe/Berlin:20260328T120000", "DURATION:P1DT1H"), Event{Start: at("2026-03-28 11:00"), End: at("2026-03-29 11:00")}},
		{"on several days", event("RRULE:FREQ=WEEKLY;BYDAY=TU,TH"), Event{Every: "WEEKLY", Intervals: 1, On: []time.Weekday{time.Tuesday, time.Thursday}}},
		{"the day of the change, before", event("DTSTART;TZID=W. Europe Standard Time:20260329T013000"), Event{Start: at("2026-03-29 00:30")}},
		{"the day of the change, after", event("DTSTART;TZID=W. Europe Standard Time:20261025T033000"), Event{Start: at("2026-10-25 02:30")}},
		{"a zone of Outlook's that the file leaves out", event("DTSTART;TZID=Romance Standard Time:20260703T090000"), Event{Start: at("2026-07-03 07:00")}},
		{"people of groups, and with quotes in their names", event(
			`ATTENDEE;MEMBER="mailto:a@x","mailto:b@x";CN=Ann ^'Bee^' O"Neil:mailto:ann@example.org`, "UID:1@x",
		), Event{UID: "1@x", Guests: []Person{{`Ann "Bee" ONeil`, "ann@example.org", ""}}}},
		{"lines that end within a character", event("SUMMARY:Caf\xc3", " \xa9 \x01now"), Event{Summary: "Café now"}},
		{"days", event("DTSTART;VALUE=DATE:20260303", "DTEND;VALUE=DATE:20260306"), Event{Days: true, Start: at("2026-03-03 00:00"), End: at("2026-03-05 00:00")}},
		{"a day", event("DTSTART;VALUE=DATE:20260303"), Event{Days: true, Start: at("2026-03-03 00:00"), End: at("2026-03-03 00:00")}},
		{"wherever one is", event("DTSTART:20260303T090000"), Event{Floating: true, Start: at("2026-03-03 09:00")}},
		{"a zone that nobody knows", event("DTSTART;TZID=Local:20260303T090000"), Event{Floating: true, Zone: "Local", Start: at("2026-03-03 09:00")}},
		{"a zone that the file alone knows", strings.ReplaceAll(event("DTSTART;TZID=W. Europe Standard Time:20260303T090000"), "W. Europe Standard Time", "Our office"),
			Event{Start: at("2026-03-03 08:00")}},
		{"a zone whose name has another meaning elsewhere", strings.ReplaceAll(event("DTSTART;TZID=W. Europe Standard Time:20260703T090000"), "W. Europe Standard Time", "GMT"),
			Event{Start: at("2026-07-03 07:00")}},
		{"a zone whose name has commas", strings.ReplaceAll(event(`DTSTART;TZID="(UTC+01:00) Amsterdam, Berlin":20260703T090000`), "TZID:W. Europe Standard Time", `TZID:(UTC+01:00) Amsterdam\, Berlin`),
			Event{Start: at("2026-07-03 07:00")}},
		{"a zone that has no summer time any more", strings.NewReplacer(
			"W. Europe Standard Time", "Our office", "BYMONTH=10", "BYMONTH=10;UNTIL=20141026T010000Z", "BYMONTH=3", "BYMONTH=3;UNTIL=20140330T010000Z", "16010101T02", "19900101T02",
		).Replace(event("DTSTART;TZID=W. Europe Standard Time:20260703T090000")), Event{Start: at("2026-07-03 08:00")}},
		{"days of Exchange", event("DTSTART;TZID=W. Europe Standard Time:20260303T000000", "DTEND;TZID=W. Europe Standard Time:20260305T000000", "X-MICROSOFT-CDO-ALLDAYEVENT:TRUE"),
			Event{Days: true, Start: at("2026-03-03 00:00"), End: at("2026-03-04 00:00")}},
		{"an address that is escaped", event(`ATTENDEE;CN=Bell\, Bob:mailto:bob%2bx%40example.org`), Event{Guests: []Person{{Name: "Bell, Bob", Address: "bob+x@example.org"}}}},
		{"a version", event("SEQUENCE:3", "DTSTART:20260303T090000Z", "RECURRENCE-ID;TZID=Europe/Berlin:20260310T090000"),
			Event{Sequence: 3, Instance: "2026-03-10 08:00:00", Start: at("2026-03-03 09:00")}},
		{"a version that is none", event("SEQUENCE:-1", "RECURRENCE-ID:x"), Event{Instance: "x"}},
		{"an end before the beginning", event("DTSTART:20260303T090000Z", "DTEND:20260302T090000Z"), Event{Start: at("2026-03-03 09:00")}},
		{"no time", event("DTSTART:tomorrow", "STATUS:cancelled"), Event{Status: "CANCELLED"}},
	} {
		tt.want.Method = "REQUEST"
		if d := cmp.Diff([]Event{tt.want}, parse(t, tt.file).Events); d != "" {
			t.Errorf("%s (-want +got):\n%s", tt.what, d)
		}
	}
}

// Not all programs write UTF-8.
func TestCharacterSets(t *testing.T) {
	for _, tt := range []struct{ set, octets, want string }{
		{"iso-8859-2", "Sch\xf6n\xed", "Schöní"}, {"", "Sch\xf6n", "Schön"}, {"iso-8859-1", "Schön", "Schön"}, {"iso-2022-jp", "\x1b$BCf\x1b(B", "中"},
	} {
		f, err := Parse(strings.NewReader(event("SUMMARY:"+tt.octets)), tt.set)
		if err != nil || len(f.Events) != 1 || f.Events[0].Summary != tt.want {
			t.Errorf("%q in %q: %+v, error %v, want %s", tt.octets, tt.set, f.Events, err, tt.want)
		}
	}
}

func TestNamedZone(t *testing.T) {
	for _, name := range []string{"Europe/Berlin", "/citadel.org/20190914_1/Europe/Berlin", "CET"} {
		got := parse(t, event("DTSTART;TZID="+name+":20260703T090000")).Events
		if len(got) != 1 || !got[0].Start.Equal(at("2026-07-03 07:00")) || got[0].Floating {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// What an organizer sends later counts, and nothing that others send.
func TestOvertakes(t *testing.T) {
	of := func(method, sequence, organizer string, more ...string) *Event {
		lines := append([]string{"METHOD:" + method, "BEGIN:VEVENT", "UID:1", "SEQUENCE:" + sequence, "ORGANIZER:mailto:" + organizer}, more...)
		return &parse(t, "BEGIN:VCALENDAR\n"+strings.Join(lines, "\n")+"\nEND:VEVENT\nEND:VCALENDAR\n").Events[0]
	}
	const noon, one, once = "DTSTAMP:20260301T120000Z", "DTSTAMP:20260301T130000Z", "RECURRENCE-ID:20260303T090000Z"
	all, single := of("REQUEST", "2", "a@x", noon), of("REQUEST", "2", "a@x", noon, once)
	for _, tt := range []struct {
		what     string
		old, now *Event
		want     bool
	}{
		{"a newer version", all, of("REQUEST", "3", "A@x"), true},
		{"the same once more", all, of("REQUEST", "2", "a@x", one), false},
		{"a cancellation of an older one", all, of("CANCEL", "1", "a@x", one), false},
		{"a cancellation", all, of("CANCEL", "3", "a@x"), true},
		{"one with the same number", all, of("CANCEL", "2", "a@x", one), true},
		{"one that was taken back", all, of("CANCEL", "2", "a@x", "DTSTAMP:20260301T110000Z"), false},
		{"a status", all, of("REQUEST", "2", "a@x", "STATUS:CANCELLED", one), true},
		{"somebody else", all, of("CANCEL", "9", "b@x"), false},
		{"an answer", all, of("REPLY", "9", "a@x"), false},
		{"one time of all", all, of("CANCEL", "3", "a@x", once), true},
		{"all times, for one", single, of("CANCEL", "3", "a@x"), true},
		{"the same time", single, of("CANCEL", "3", "a@x", "RECURRENCE-ID;TZID=Europe/Berlin:20260303T100000"), true},
		{"another time", single, of("CANCEL", "3", "a@x", "RECURRENCE-ID:20260310T090000Z"), false},
	} {
		if got := tt.now.Overtakes(tt.old); got != tt.want {
			t.Errorf("%s: %v", tt.what, got)
		}
	}
}

func TestLimits(t *testing.T) {
	many := "BEGIN:VCALENDAR\n" + strings.Repeat("BEGIN:VEVENT\nSUMMARY:x\n"+strings.Repeat("ATTENDEE:mailto:a@b\n", 600)+"END:VEVENT\n", 60)
	if got := parse(t, many).Events; len(got) != maxEvents || len(got[0].Guests) != maxGuests {
		t.Errorf("%d events", len(got))
	}
	long := event("SUMMARY:" + strings.Repeat("é\r\n ", 100_000))
	if got := parse(t, long).Events; len(got) != 1 || len(got[0].Summary) > ical.MaxValue || strings.Trim(got[0].Summary, "é") != "" {
		t.Errorf("a long summary: %d events", len(got))
	}
	if got := parse(t, event("UID:"+strings.Repeat("x", maxUID+1))).Events; got[0].UID != "" {
		t.Error("a part of a long id is one")
	}
}

func FuzzParse(f *testing.F) {
	f.Add(event("SUMMARY:x", "DTSTART;TZID=W. Europe Standard Time:20260303T090000", "DURATION:P1DT2H", "ORGANIZER;CN=\"a\":mailto:a@b"))
	f.Add("END:\nEND:VEVENT\nBEGIN:\nEND:\nEND:")
	f.Add("BEGIN:VEVENT\nBEGIN:VEVENT\nSUMMARY;X=\"a:b")
	f.Fuzz(func(t *testing.T, s string) {
		events := parse(t, s).Events
		if len(events) > maxEvents {
			t.Fatalf("%d events", len(events))
		}
		for _, e := range events {
			if !e.End.IsZero() && e.End.Before(e.Start) || len(e.Summary) > ical.MaxValue || len(e.Guests) > maxGuests {
				t.Errorf("%+v", e)
			}
		}
	})
}
