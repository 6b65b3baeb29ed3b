package eventedit

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/calendar/ical"
)

var berlin = LoadZone("Europe/Berlin")

const (
	tuesday = "DTSTART;TZID=Europe/Berlin:20270309T100000\nDURATION:PT1H\nSUMMARY:a\n"
	another = "END:VEVENT\nBEGIN:VEVENT\nUID:u\n"
	// The clocks change on March 28.
	weekly = tuesday + "RRULE:FREQ=WEEKLY;BYDAY=TU;COUNT=6\nEXDATE:20270316T090000Z,20270406T080000Z\n" +
		another + "RECURRENCE-ID:20270330T080000Z\nDTSTART:20270330T080000Z\nDURATION:PT1H\nSUMMARY:x\n"
	monthly = tuesday + "RRULE:FREQ=MONTHLY;BYDAY=2TU;UNTIL=20270608T080000Z\nEXDATE;VALUE=DATE:20270511\n"
)

func object(lines string) []byte {
	return []byte("BEGIN:VCALENDAR\nVERSION:2.0\nBEGIN:VEVENT\nUID:u\n" + lines + "END:VEVENT\nEND:VCALENDAR\n")
}

// at returns a time such as "03-09 10" in 2027, or zero for "".
func at(text string) time.Time {
	t, _ := time.ParseInLocation("2006-01-02 15", "2027-"+text, berlin)
	return t
}

func selected(t *testing.T, lines, id string) *Event {
	t.Helper()
	e, err := Parse(object(lines), berlin)
	if err == nil {
		err = e.Select(at(id))
	}
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func listing(t *testing.T, e *Event) string {
	t.Helper()
	data := e.Encode("c")
	if data == nil {
		return "gone"
	}
	if _, err := ical.Describe(data); err != nil {
		t.Fatalf("%v in\n%s", err, data)
	}
	cal, _ := ical.Parse(data)
	list, _ := e.instances(cal, ical.Range{End: at("12-31 00")})
	var texts []string
	for _, in := range list {
		texts = append(texts, in.Start.In(berlin).Format("01-02 15")+in.Component.Line("SUMMARY").Text())
	}
	return strings.Join(texts, ",")
}

func moveTo(text string) func(*Fields) {
	return func(f *Fields) { f.When = When{Start: at(text), End: at(text).Add(time.Hour)} }
}

func rename(f *Fields) { f.Title = "b" }

func TestChangeAndDelete(t *testing.T) {
	allDay := func(f *Fields) { f.When = When{at("03-23 00"), at("03-24 00"), true} }
	repeat := func(p Pattern, count int) func(*Fields) {
		return func(f *Fields) { f.Repeat = Repeat{Pattern: p, Count: count} }
	}
	for _, c := range []struct {
		name, lines, id string
		scope           Scope
		edit            func(*Fields) // nil deletes
		want            string
	}{
		{"one", weekly, "03-23 10", This, moveTo("03-24 12"), "03-09 10a,03-24 12a,03-30 10x,04-13 10a"},
		{"override", weekly, "03-30 10", This, rename, "03-09 10a,03-23 10a,03-30 10b,04-13 10a"},
		{"all", weekly, "03-23 10", All, rename, "03-09 10b,03-23 10b,03-30 10x,04-13 10b"},
		{"move all", weekly, "03-23 10", All, moveTo("03-29 12"), "03-15 12a,03-29 12a,04-05 12x,04-19 12a"},
		{"following", weekly, "03-23 10", Following, moveTo("03-22 09"), "03-09 10a|03-22 09a,03-29 09x,04-12 09a"},
		{"following from an override", weekly, "03-30 10", Following, rename, "03-09 10a,03-23 10a|03-30 10b,04-13 10b"},
		{"following from the first", monthly, "03-09 10", Following, rename, "03-09 10b,04-13 10b,06-08 10b"},
		{"following keeps UNTIL", monthly, "04-13 10", Following, rename, "03-09 10a|04-13 10b,06-08 10b"},
		{"to the third Thursday", monthly, "04-13 10", All, moveTo("04-15 11"), "03-18 11a,04-15 11a,06-17 11a"},
		{"to all day", weekly, "03-23 10", All, allDay, "03-09 00a,03-23 00a,03-30 00x,04-13 00a"},
		{"from all day", "DTSTART;VALUE=DATE:20270327\nRRULE:FREQ=DAILY;UNTIL=20270329\n", "03-28 00", Following, moveTo("03-28 09"), "03-27 00|03-28 09,03-29 09"},
		{"across the start of the week", tuesday + "RRULE:FREQ=WEEKLY;INTERVAL=2;BYDAY=TU,SU;COUNT=3\n", "03-09 10", All, moveTo("03-10 10"), "03-10 10a,03-15 10a,03-24 10a"},
		{"Windows zone", "DTSTART;TZID=Eastern Standard Time:20270309T100000\nRRULE:FREQ=WEEKLY;COUNT=2\n", "03-09 16", All, moveTo("03-09 17"), "03-09 17,03-16 16"},
		{"UTC gets a zone", "DTSTART:20270323T090000Z\n", "", All, repeat(Weekly, 2), "03-23 10,03-30 10"},
		{"new rule", weekly, "03-23 10", All, repeat(NthWeekday, 2), "03-23 10a,04-27 10a"},
		{"no rule", weekly, "03-23 10", All, repeat(Once, 0), "03-23 10a"},
		{"delete one", weekly, "03-30 10", This, nil, "03-09 10a,03-23 10a,04-13 10a"},
		{"delete following", weekly, "03-23 10", Following, nil, "03-09 10a"},
		{"delete all", weekly, "03-23 10", All, nil, "gone"},
		{"delete the only one", tuesday + "RRULE:FREQ=DAILY;COUNT=1\n", "03-09 10", This, nil, "gone"},
	} {
		t.Run(c.name, func(t *testing.T) {
			e := selected(t, c.lines, c.id)
			var rest *Event
			var err error
			if c.edit == nil {
				err = e.Delete(c.scope, at("01-01 00"))
			} else {
				f := e.Fields()
				c.edit(&f)
				rest, err = e.Apply(Change{Fields: f, Scope: c.scope, UID: "v", Now: at("01-01 00")})
			}
			if err != nil {
				t.Fatal(err)
			}
			got := listing(t, e)
			if rest != nil {
				got += "|" + listing(t, rest)
			}
			if got != c.want {
				t.Errorf("got %s, want %s\n%s", got, c.want, e.Encode(""))
			}
		})
	}
}

func TestOtherLinesStay(t *testing.T) {
	const kept = "RRULE:BYSETPOS=7;FREQ=MONTHLY;BYDAY=MO,TU,WE,TH,FR\nX-A;b=c:d\nCLASS:CONFIDENTIAL\nLOCATION:a\\nb\nORGANIZER:mailto:o@x.org\n" +
		"ATTENDEE;ROLE=CHAIR;PARTSTAT=ACCEPTED:MAILTO:B@x.org\nATTENDEE:urn:uuid:1\nBEGIN:VALARM\nACTION:EMAIL\nTRIGGER:-P1D\nEND:VALARM\n"
	e := selected(t, tuesday+"ATTENDEE:mailto:gone@x.org\n"+kept, "")
	f := e.Fields()
	moveTo("03-09 12")(&f)
	f.Reminder = Reminder{true, 5}
	f.Guests = []Guest{{Address: "b@x.org"}, {Address: "new@x.org"}}
	if _, err := e.Apply(Change{Fields: f, Scope: All}); err != nil {
		t.Fatal(err)
	}
	got := string(e.Encode(""))
	for line := range strings.Lines(kept + "TRIGGER:-PT5M\r\nRSVP=TRUE:mailto:new@x.org") {
		if !strings.Contains(got, line) || strings.Contains(got, "gone@") {
			t.Fatalf("want %q, and no removed guest, in\n%s", line, got)
		}
	}
	moveTo("03-10 12")(&f)
	if _, err := selected(t, tuesday+kept, "").Apply(Change{Fields: f, Scope: All}); !errors.Is(err, ErrComplex) {
		t.Errorf("moving the seventh working day: got %v, want ErrComplex", err)
	}
}

func TestMerge(t *testing.T) {
	shown := selected(t, tuesday+"ATTENDEE:mailto:b@x.org\n", "")
	typed := shown.Fields()
	typed.Place = "mine"
	for other, want := range map[string]bool{"": false, "LOCATION:mine\n": false, "LOCATION:theirs\n": true} {
		e := selected(t, tuesday+"ATTENDEE;PARTSTAT=ACCEPTED:mailto:b@x.org\nDESCRIPTION:phone\n"+other, "")
		got, conflict := e.Merge(typed, shown.Version())
		if conflict != want || got.Place != "mine" || got.Notes != "phone" {
			t.Errorf("%q: got %+v, conflict %v", other, got, conflict)
		}
	}
}

func TestTimeZoneMatchesDatabase(t *testing.T) {
	for name, rules := range map[string]int{"Europe/Dublin": 2, "America/New_York": 2, "Australia/Lord_Howe": 2, "Asia/Kolkata": 0, "Asia/Jerusalem": 0, "Africa/Casablanca": 0} {
		start := at("03-09 10").In(LoadZone(name))
		c := timeZone(start)
		if got := strings.Count(string(c.Encode()), "RRULE"); got != rules {
			t.Errorf("%s has %d rules, want %d", name, got, rules)
		}
		c.Line("TZID").SetValue("own") // so that the definition is used
		e := open(&ical.Component{Children: []*ical.Component{c}}, time.UTC)
		for i := range 3650 {
			want := start.AddDate(0, 0, i)
			if got := e.wall(frame{tzid: "own"}, want); !got.Equal(sameClock(want, time.UTC)) {
				t.Fatalf("%s: got %v, want %v", name, got, want)
			}
		}
	}
}

func FuzzApply(f *testing.F) {
	for _, lines := range []string{tuesday, weekly, monthly, tuesday + "RECURRENCE-ID:20270323T090000Z\n"} {
		f.Add(object(lines))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, err := ical.Describe(data); err != nil {
			return
		}
		for _, scope := range []Scope{This, Following, All} {
			e, _ := Parse(data, berlin)
			if e.Select(at("03-23 10")) != nil && e.Select(time.Time{}) != nil {
				return
			}
			fields := e.Fields()
			moveTo("05-05 05")(&fields)
			if _, err := e.Apply(Change{Fields: fields, Scope: scope, UID: "v"}); err == nil {
				listing(t, e)
			}
		}
	})
}
