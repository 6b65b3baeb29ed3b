package calendar

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
)

// One time of a repetition, as Outlook writes it.
var outlook = event(
	"UID:040000008200E00074C5B7101A82E00800000000D0A7B8C95E6FDC01000000000000000010000000F5", "SEQUENCE:2",
	"RECURRENCE-ID;TZID=W. Europe Standard Time:20260310T090000", "DTSTART;TZID=W. Europe Standard Time:20260310T100000",
	"DTEND;TZID=W. Europe Standard Time:20260310T110000", `SUMMARY;LANGUAGE=de:Plan\, und mehr`, "LOCATION:Room 7", "CLASS:PUBLIC",
	`ORGANIZER;CN="Bell, Ann":MAILTO:ann@example.org`, "ATTENDEE;CN=Eve:mailto:eve@example.org",
	"ATTENDEE;ROLE=REQ-PARTICIPANT;PARTSTAT=NEEDS-ACTION;RSVP=TRUE;CN=Bob:mailto:Bob@example.org",
)

func TestReply(t *testing.T) {
	got := parse(t, outlook).Reply(Reply{
		UID: "040000008200E00074C5B7101A82E00800000000D0A7B8C95E6FDC01000000000000000010000000F5", Guest: "Bob@example.org", Answer: "ACCEPTED", At: at("2026-03-01 12:00"),
	})
	want := `BEGIN:VCALENDAR
PRODID:-//Covey//Webmail//EN
VERSION:2.0
METHOD:REPLY
BEGIN:VTIMEZONE
TZID:W. Europe Standard Time
BEGIN:STANDARD
DTSTART:16010101T030000
TZOFFSETFROM:+0200
TZOFFSETTO:+0100
RRULE:FREQ=YEARLY;INTERVAL=1;BYDAY=-1SU;BYMONTH=10
END:STANDARD
BEGIN:DAYLIGHT
DTSTART:16010101T020000
TZOFFSETFROM:+0100
TZOFFSETTO:+0200
RRULE:FREQ=YEARLY;INTERVAL=1;BYDAY=-1SU;BYMONTH=3
END:DAYLIGHT
END:VTIMEZONE
BEGIN:VEVENT
DTSTAMP:20260301T120000Z
UID:040000008200E00074C5B7101A82E00800000000D0A7B8C95E6FDC01000000000000000
 010000000F5
SEQUENCE:2
RECURRENCE-ID;TZID=W. Europe Standard Time:20260310T090000
DTSTART;TZID=W. Europe Standard Time:20260310T100000
DTEND;TZID=W. Europe Standard Time:20260310T110000
SUMMARY:Plan\, und mehr
ORGANIZER;CN="Bell, Ann":MAILTO:ann@example.org
ATTENDEE;ROLE=REQ-PARTICIPANT;PARTSTAT=ACCEPTED;CN=Bob:mailto:Bob@example.o
 rg
END:VEVENT
END:VCALENDAR
`
	if d := cmp.Diff(want, strings.ReplaceAll(got, "\r\n", "\n")); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}

// An answer speaks of all that the guest was invited to, and of nothing else.
func TestReplyToSome(t *testing.T) {
	one := func(lines string) string { return "BEGIN:VEVENT\n" + lines + "\nEND:VEVENT\n" }
	f := parse(t, "BEGIN:VCALENDAR\nMETHOD:REQUEST\n"+one("UID:1\nSUMMARY:All\nATTENDEE:mailto:a@x\nDTSTART;VALUE=DATE:20260303")+
		one("UID:1\nSUMMARY:Without\nATTENDEE:mailto:b@x")+one("UID:1\nSUMMARY:Off\nSTATUS:CANCELLED\nATTENDEE:mailto:a@x")+
		one("UID:2\nSUMMARY:Other\nATTENDEE:mailto:a@x")+one("UID:1\nSUMMARY:Once\nATTENDEE:mailto:a@x\nRECURRENCE-ID;VALUE=DATE:20260310"))
	text := f.Reply(Reply{UID: "1", Guest: "a@x", Answer: "DECLINED", At: at("2026-03-01 12:00")})
	var got []string
	for _, e := range parse(t, text).Events {
		got = append(got, e.Summary)
	}
	if !slices.Equal(got, []string{"All", "Once"}) || !strings.Contains(text, "\nDTSTART;VALUE=DATE:20260303\r\n") || !strings.Contains(text, "\nRECURRENCE-ID;VALUE=DATE:20260310\r\n") {
		t.Errorf("of %q:\n%s", got, text)
	}
}

// What is written is read as it was meant, whatever the invitation has.
func FuzzReply(f *testing.F) {
	f.Add(outlook)
	f.Add(event("UID:1", "ATTENDEE:mailto:a@b", "SUMMARY;ENCODING=QUOTED-PRINTABLE:=C3=A4=0D=0AUID:2", "DTSTART;TZID=a:b:2027-05-04T10:00"))
	f.Add(event("UID:1", "SUMMARY:"+strings.Repeat("é", 200), "ATTENDEE;CN=\"a;b\":mailto:a@b", "DTSTART;TZID=Romance Standard Time:20260303T090000", "DURATION:P1D"))
	f.Add("BEGIN:VCALENDAR\nMETHOD:REQUEST\nBEGIN:VEVENT\nUID:\x00\\\nATTENDEE;CN=a\"b\tc,\"d\":x@y\nORGANIZER;EMAIL=a:urn:uuid:1")
	f.Add(strings.ReplaceAll(event("UID:1", "ATTENDEE:mailto:a%40b", "DTSTART;TZID=\"a, b\":20260303T000000", "DTEND;TZID=\"a, b\":20260304T000000", "X-MICROSOFT-CDO-ALLDAYEVENT:TRUE"),
		"TZID:W. Europe Standard Time", `TZID:a\, b`))
	noon := at("2026-03-01 12:00")
	f.Fuzz(func(t *testing.T, s string) {
		file := parse(t, s)
		at := slices.IndexFunc(file.Events, func(e Event) bool { return e.Answerable() && len(e.Guests) > 0 })
		if at < 0 {
			return
		}
		r := Reply{UID: file.Events[at].UID, Guest: file.Events[at].Guests[0].Address, Answer: "TENTATIVE", At: noon}
		var want []Event
		for _, e := range file.Events {
			i := slices.IndexFunc(e.Guests, func(p Person) bool { return p.Address == r.Guest })
			if e.Answerable() && e.UID == r.UID && i >= 0 {
				guest := Person{e.Guests[i].Name, r.Guest, r.Answer}
				want = append(want, Event{
					Method: "REPLY", UID: e.UID, Summary: e.Summary, Organizer: e.Organizer, Guests: []Person{guest},
					Start: e.Start, End: e.End, Days: e.Days, Floating: e.Floating, Zone: e.Zone, Sequence: e.Sequence, Stamp: r.At, Instance: e.Instance,
				})
			}
		}
		text := file.Reply(r)
		if d := cmp.Diff(want, parse(t, text).Events); d != "" {
			t.Errorf("(-want +got):\n%s\n%s", d, text)
		}
		for line := range strings.SplitSeq(text, "\r\n") {
			if len(line) > 75 || !utf8.ValidString(line) || strings.ContainsFunc(line, func(c rune) bool { return c < ' ' && c != '\t' }) {
				t.Errorf("line %q", line)
			}
		}
	})
}
