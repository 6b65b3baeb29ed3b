package webmail

import (
	"strings"
	"testing"
)

func TestInvitationStart(t *testing.T) {
	const unreadable = "The start time of this event could not be read."
	for _, tt := range []struct {
		method, lines string
		want          []string
	}{
		{"REQUEST", "DTSTART:tomorrow", []string{unreadable}},
		{"CANCEL", "UID:1", []string{"Canceled", "-" + unreadable}},
		{"REQUEST", "DTSTART;TZID=tzone://Microsoft/Utc:20270709T0800", []string{`datetime="2027-07-09T08:00`, "-" + unreadable}},
		{"REQUEST", "DTSTART:20270504T000000Z\nX-MICROSOFT-CDO-ALLDAYEVENT:TRUE", []string{"4 May 2027</dd>"}},
	} {
		s := newSite(t)
		s.keep("INBOX", "Subject: Plan\nContent-Type: text/calendar\n\nBEGIN:VCALENDAR\nMETHOD:"+tt.method+
			"\nBEGIN:VEVENT\n"+tt.lines+"\nEND:VEVENT\nEND:VCALENDAR\n")
		s.shows("/message?folder=INBOX&uid=1", tt.want...)
	}
}

// meetingMail returns a message from zora about the event "Team meeting".
func meetingMail(method string, lines ...string) string {
	return "From: zora@example.org\nSubject: Plan\nContent-Type: text/calendar; method=" + method + "\n\nBEGIN:VCALENDAR\nVERSION:2.0\nMETHOD:" + method +
		"\nBEGIN:VEVENT\nUID:team\nSUMMARY:Team meeting\n" + strings.Join(lines, "\n") + "\nEND:VEVENT\nEND:VCALENDAR\n"
}

const cardAt = "/message?folder=INBOX&uid="

func TestCardNamesOccurrences(t *testing.T) {
	const one, following = `Only this occurrence: <time datetime="2027-03-16T09:00`, `All occurrences from: <time datetime="2027-03-23T09:00`
	s := newSite(t)
	s.keep("INBOX", meetingMail("REQUEST", "DTSTART:20270309T090000Z", "RRULE:FREQ=WEEKLY;BYDAY=TU"))
	s.keep("INBOX", meetingMail("CANCEL", "SEQUENCE:1", "RECURRENCE-ID:20270316T090000Z"))
	s.keep("INBOX", meetingMail("REQUEST", "SEQUENCE:1", "RECURRENCE-ID;VALUE=DATE:20270330"))
	s.shows(cardAt+"2", one)
	s.shows(cardAt+"3", "Updated invitation", "Only this occurrence: Tuesday, 30 March 2027", "-has since")
	s.keep("INBOX", meetingMail("CANCEL", "SEQUENCE:2", "RECURRENCE-ID;RANGE=THISANDFUTURE:20270323T090000Z"))
	s.shows(cardAt+"1", "on Tuesday (UTC time)", "Part of this series has since been canceled.", following)
	s.shows(cardAt+"3", "This event has since been canceled.")
	s.shows(cardAt+"4", "Canceled", following)
}

func TestCardLinksAreWhole(t *testing.T) {
	const link = "https://cut.example.net/j/42?pwd=0123456789"
	for _, description := range []string{
		"DESCRIPTION:" + strings.Repeat("a ", 2033) + link,
		"DESCRIPTION;ENCODING=QUOTED-PRINTABLE:" + strings.Repeat("=41 ", 2031) + link,
	} {
		s := newSite(t)
		s.keep("INBOX", meetingMail("REQUEST", description, `LOCATION:<Room 2>\; https://meet.example.net/j?pwd=abc`,
			"CONFERENCE:https://video.example.net/42", "CONFERENCE:javascript:alert(1)"))
		s.shows(cardAt+"1", `href="https://meet.example.net/j?pwd=abc"`, `href="https://video.example.net/42"`, "The rest of the description",
			`-href="https://cut`, `-href="javascript`, "-<Room")
	}
}
