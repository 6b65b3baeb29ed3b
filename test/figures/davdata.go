package main

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// davObjects holds the contents of a calendar or an address book, by name.
type davObjects map[string]string

const eventFormat = `BEGIN:VCALENDAR
VERSION:2.0
PRODID:figures
BEGIN:VTIMEZONE
TZID:Europe/Berlin
BEGIN:DAYLIGHT
DTSTART:19810329T020000
RRULE:FREQ=YEARLY;BYMONTH=3;BYDAY=-1SU
TZOFFSETFROM:+0100
TZOFFSETTO:+0200
END:DAYLIGHT
BEGIN:STANDARD
DTSTART:19961027T030000
RRULE:FREQ=YEARLY;BYMONTH=10;BYDAY=-1SU
TZOFFSETFROM:+0200
TZOFFSETTO:+0100
END:STANDARD
END:VTIMEZONE
BEGIN:VEVENT
UID:event-%[1]d
DTSTAMP:20220101T000000Z
DTSTART;TZID=Europe/Berlin:%[2]sT100000
DTEND;TZID=Europe/Berlin:%[2]sT110000
SUMMARY:Meeting %[1]d
DESCRIPTION:Join at https://meet.example.org/%[3]x
%[4]sEND:VEVENT
END:VCALENDAR
`

const cardFormat = `BEGIN:VCARD
VERSION:3.0
UID:contact-%[1]d
FN:Pat Person%[1]d
N:Person%[1]d;Pat;;;
EMAIL:person%[1]d@example.net
TEL:+1 555 %07[1]d
ORG:Company %[1]d
END:VCARD
`

// davEvent returns an event that starts between 2022 and 2026. Every tenth recurs, half of those forever.
func davEvent(n int) (name, data string) {
	random := rand.New(rand.NewPCG(1, uint64(n)))
	day := time.Date(2022, 1, 1+random.IntN(5*365), 0, 0, 0, 0, time.UTC)
	rule := ""
	if n%10 == 0 {
		rules := []string{"WEEKLY", "YEARLY", "DAILY;COUNT=10", "MONTHLY;COUNT=12"}
		rule = "RRULE:FREQ=" + rules[n/10%len(rules)] + "\n"
	}
	text := fmt.Sprintf(eventFormat, n, day.Format("20060102"), random.Uint64(), rule)
	return fmt.Sprintf("%016x.ics", random.Uint64()), strings.ReplaceAll(text, "\n", "\r\n")
}

func davCard(n int) (name, data string) {
	return fmt.Sprintf("%d.vcf", n), strings.ReplaceAll(fmt.Sprintf(cardFormat, n), "\n", "\r\n")
}

func generateObjects(count int, object func(int) (name, data string)) davObjects {
	objects := make(davObjects)
	for n := range count {
		name, data := object(n)
		objects[name] = data
	}
	return objects
}

// compare returns an error unless got has the same names, and every line of each event or contact.
// Other servers reorder lines, add their own and rewrite time zones.
func (o davObjects) compare(got davObjects) error {
	if len(got) != len(o) {
		return fmt.Errorf("got %d objects, want %d", len(got), len(o))
	}
	for name, want := range o {
		if _, event, ok := strings.Cut(want, "BEGIN:VEVENT"); ok {
			want = event
		}
		have := strings.ReplaceAll(got[name], "\r", "") + "\n"
		for line := range strings.Lines(strings.ReplaceAll(want, "\r", "")) {
			if !strings.Contains(have, line) {
				return fmt.Errorf("%s lacks %q: got %q", name, line, have)
			}
		}
	}
	return nil
}
