package webmail

import "testing"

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
