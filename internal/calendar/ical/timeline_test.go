package ical

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// during returns a range in 2026 from times such as 0105T1200. An empty time is open.
func during(from, to string) Range {
	start, _ := ParseTime("2026" + from)
	end, _ := ParseTime("2026" + to)
	return Range{start.Clock, end.Clock}
}

func timeline(t testing.TB, body ...string) *Timeline {
	t.Helper()
	return NewTimeline(mustParse(t, calendar(body...)), InLocation(loadZone("America/New_York")))
}

var instanceTests = []struct{ name, body, want string }{
	{"gap", event("DTSTART;TZID=Zone:20260328T023000|RRULE:FREQ=DAILY;COUNT=3"), "0328T0130 0329T0130 0330T0030"},
	{"overlap", event("DTSTART;TZID=Zone:20261025T023000|RRULE:FREQ=DAILY;UNTIL=20261026T013000Z"), "1025T0030 1026T0130"},
	{"hours in a gap", event("DTSTART;TZID=Zone:20260329T010000|RRULE:FREQ=HOURLY;COUNT=4"), "0329T0000 0329T0100 0329T0200"},
	{"nominal day", event("DTSTART;TZID=Zone:20260328T120000|DURATION:P1D"), "0328T1100/23h"},
	{"exact day", event("DTSTART;TZID=Zone:20260321T120000|DTEND;TZID=Zone:20260322T120000|RRULE:FREQ=WEEKLY;COUNT=2"), "0321T1100/24h 0328T1100/24h"},
	{"all day", event("DTSTART;VALUE=DATE:20260307|RRULE:FREQ=DAILY;UNTIL=20260309|EXDATE;TZID=Zone:20260307T000000"), "0308T0500/23h 0309T0400/24h"},
	{"floating", event("DTSTART:20260105T120000"), "0105T1700"},
	{"unknown zone", event("DTSTART;TZID=Mars:20260105T120000"), "0105T1700"},
	{"start outside the rule", event(noon, "RRULE:FREQ=WEEKLY;BYDAY=TU;COUNT=2"), "0105T1200 0106T1200"},
	{"week number", event(noon, "RRULE:FREQ=YEARLY;BYWEEKNO=2,-1;COUNT=2"), "0105T1200 1228T1200"},
	{"mixed weekdays", event(noon, "RRULE:FREQ=MONTHLY;BYDAY=MO,1TU;COUNT=3"), "0105T1200 0106T1200 0112T1200"},
	{"position in the first week", event("DTSTART:20260106T120000Z|RRULE:FREQ=WEEKLY;BYDAY=MO,TU,WE;BYSETPOS=2;COUNT=2"), "0106T1200 0113T1200"},
	{"periods", event(noon, "RDATE;VALUE=PERIOD:20260101T100000Z/PT2H,20260201T100000Z/20260205T100000Z|RDATE:20260105T120000Z"), "0101T1000/2h 0105T1200 0201T1000/96h"},
	{"exclusions", event(noon, "RRULE:FREQ=DAILY;COUNT=5|EXDATE;TZID=Zone:20260105T130000|EXDATE:20260106|EXRULE:FREQ=WEEKLY;BYDAY=TH"), "0107T1200 0109T1200"},
	{"override", event("RECURRENCE-ID;TZID=Zone:20260106T130000|DTSTART:20260601T080000Z") + event(noon, "RRULE:FREQ=DAILY;COUNT=2"), "0105T1200 0601T0800"},
	{"no master", event("RECURRENCE-ID;RANGE=THISANDFUTURE:20260101T120000Z", noon), "0105T1200"},
	{"this and future", event(noon, "RRULE:FREQ=DAILY;COUNT=6") +
		event("RECURRENCE-ID;RANGE=THISANDFUTURE:20260106T120000Z|DTSTART:20260206T140000Z|DURATION:PT1H") +
		event("RECURRENCE-ID:20260107T120000Z|DTSTART:20260107T090000Z") +
		event("RECURRENCE-ID;RANGE=THISANDFUTURE:20260109T120000Z|DTSTART:20260109T100000Z"),
		"0105T1200 0107T0900 0109T1000 0110T1000 0206T1400/1h 0208T1400/1h"},
	{"task", task("DUE:20260131T120000Z|RRULE:FREQ=MONTHLY;COUNT=2"), "0131T1200 0331T1200"},
}

func listInstances(t *testing.T, tl *Timeline, r Range) string {
	t.Helper()
	instances, err := tl.Instances(r)
	if err != nil {
		t.Fatal(err)
	}
	var list []string
	for _, in := range instances {
		length := strings.TrimSuffix("/"+in.End.Sub(in.Start).String(), "0m0s")
		list = append(list, in.Start.Format("0102T1504")+strings.TrimSuffix(length, "/0s"))
	}
	return strings.Join(list, " ")
}

func TestInstances(t *testing.T) {
	for _, tt := range instanceTests {
		for _, zone := range []string{"Zone", "Europe/Berlin", "W. Europe Standard Time", "/mozilla.org/20050126_1/Europe/Berlin"} {
			tl := timeline(t, europe("Zone"), strings.ReplaceAll(tt.body, "Zone", zone))
			if _, err := Describe(tl.cal.Encode()); err != nil {
				t.Errorf("%s: %v", tt.name, err)
			}
			if got := listInstances(t, tl, Range{}); got != tt.want {
				t.Errorf("%s in %s: got %s, want %s", tt.name, zone, got, tt.want)
			}
			expanded, err := tl.Expand(Range{})
			if err != nil {
				t.Fatal(err)
			}
			text := expanded.text()
			got := listInstances(t, NewTimeline(mustParse(t, text), tl.floating), Range{})
			if got != tt.want || strings.Contains(text, "TZID") || strings.Contains(text, "RULE") || strings.Contains(text, "RANGE") {
				t.Errorf("%s in %s: expanded to %s\n%s", tt.name, zone, got, text)
			}
		}
	}
}

func TestOverlaps(t *testing.T) {
	ranges := []Range{during("", "0105T1200"), during("0105T1200", "0105T1230"), during("0105T1230", "0105T1300"), during("0105T1300", "")}
	for body, want := range map[string]string{
		event(noon):                           "-x--",
		event(noon, "DTEND:20260105T130000Z"): "-xx-",
		event(noon, "DURATION:PT3601S"):       "-xxx",
		event("DTSTART:19700101T123000Z|RRULE:FREQ=SECONDLY;BYMINUTE=30"): "x-xx",
		wrap("VJOURNAL"):                     "----",
		wrap("VJOURNAL", "DTSTART:20260105"): "xxxx",
		task():                               "xxxx",
		task(noon):                           "-x--",
		task(noon, "DURATION:PT1H"):          "-xxx",
		task(noon, "DUE:20260105T130000Z"):   "-xx-",
		task("DUE:20260105T130000Z"):         "--x-",
		task("COMPLETED:20260105T130000Z"):   "--xx",
		task("CREATED:20260105T120000Z"):     "-xxx",
		task("CREATED:20260105T120000Z|COMPLETED:20260105T123000Z"):               "xxx-",
		event(noon, wrap("VALARM", "TRIGGER:-PT15M")):                             "x---",
		event(noon, wrap("VALARM", "TRIGGER:-PT15M|REPEAT:1|DURATION:PT45M")):     "x-x-",
		event(noon, wrap("VALARM", "TRIGGER;VALUE=DATE-TIME:20260105T130000Z")):   "---x",
		event(noon, "DURATION:PT1H", wrap("VALARM", "TRIGGER;RELATED=END:-PT1M")): "--x-",
		event(noon, "RRULE:FREQ=WEEKLY;COUNT=2", wrap("VALARM", "TRIGGER:-P1W")):  "xx--",
	} {
		tl := timeline(t, body)
		c := tl.cal
		for len(c.Children) > 0 {
			c = c.Children[0]
		}
		for i, r := range ranges {
			if got := tl.Overlaps(c, r); got != (want[i] == 'x') {
				t.Errorf("%q in range %d: got %v", body, i, got)
			}
		}
	}
}

func TestPropertyInRange(t *testing.T) {
	tl := timeline(t, event(noon, "DTEND:20260106T120000Z|RRULE:FREQ=WEEKLY|DTSTAMP:20260112T000000Z|CREATED:20260113T000000Z"))
	c := tl.cal.Children[0]
	for _, l := range c.Lines {
		if got := tl.PropertyInRange(c, l, during("0112", "0113")); got != (l.Name == "DTSTART" || l.Name == "DTSTAMP") {
			t.Errorf("%s: got %v", l.Name, got)
		}
	}
}

func TestSpentBudgetMatches(t *testing.T) {
	for _, rule := range []string{"FREQ=HOURLY;INTERVAL=2;BYHOUR=1", "FREQ=SECONDLY;COUNT=2000000", "FREQ=SECONDLY|EXRULE:FREQ=SECONDLY", "RSCALE=HEBREW;FREQ=YEARLY;BYMONTH=5L"} {
		tl := timeline(t, event(noon, "RRULE:"+rule))
		if !tl.Overlaps(tl.cal.Children[0], during("0601", "")) {
			t.Errorf("%s does not match", rule)
		}
		if _, err := tl.Instances(during("0601", "")); !errors.Is(err, ErrTooManyInstances) {
			t.Errorf("%s: got %v", rule, err)
		}
	}
}

func TestExpandIsBounded(t *testing.T) {
	for _, body := range []string{"RRULE:FREQ=MINUTELY", "RRULE:FREQ=DAILY|A:" + strings.Repeat("a", 1<<20), "RRULE:FREQ=DAILY" + strings.Repeat("|A:", 5000)} {
		if _, err := timeline(t, event(noon, body)).Expand(during("0101", "0201")); !errors.Is(err, ErrTooManyInstances) {
			t.Errorf("%.30s: got %v", body, err)
		}
	}
}

func TestLimitRecurrenceSet(t *testing.T) {
	master := event(noon, "RRULE:FREQ=DAILY")
	moved := event("RECURRENCE-ID:20260106T120000Z|DTSTART:20260110T080000Z")
	future := event("RECURRENCE-ID;RANGE=THISANDFUTURE:20260201T120000Z|DTSTART:20260301T080000Z")
	for r, want := range map[Range]string{
		during("0106", "0107"): moved,
		during("0107", "0110"): "",
		during("0110", "0111"): moved,
		during("0210", "0211"): future,
		during("0410", "0411"): future,
	} {
		if got := timeline(t, master, moved, future).LimitRecurrenceSet(r).text(); got != calendar(master, want) {
			t.Errorf("%v: got\n%s", r, got)
		}
	}
}

func TestFreeBusy(t *testing.T) {
	r := during("0105T1230", "0105T1730")
	periods, err := timeline(t, event(noon, "DURATION:PT1H|RRULE:FREQ=HOURLY"),
		event("RECURRENCE-ID:20260105T140000Z|DURATION:PT1H|STATUS:TENTATIVE"),
		event("RECURRENCE-ID:20260105T150000Z|DURATION:PT1H|STATUS:CANCELLED"),
		event("RECURRENCE-ID:20260105T160000Z|DURATION:PT1H|TRANSP:TRANSPARENT")).Busy(r)
	var got string
	for l := range FreeBusy(r, periods, time.Now()).Children[0].All("FREEBUSY") {
		got += l.Param("FBTYPE") + strings.ReplaceAll(l.Value(), "20260105T", " ") + ";"
	}
	if want := "BUSY 123000Z/ 140000Z;BUSY-TENTATIVE 140000Z/ 150000Z;BUSY 170000Z/ 173000Z;"; err != nil || got != want {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}

func TestParseTimeZone(t *testing.T) {
	zone, err := ParseTimeZone([]byte(calendar(europe("Office"))))
	tl := NewTimeline(mustParse(t, calendar(event("DTSTART:20260701"))), zone)
	if got := listInstances(t, tl, Range{}); err != nil || got != "0630T2200/24h" {
		t.Errorf("got %s, %v", got, err)
	}
	for _, body := range []string{"", task(), europe("A") + europe("B"), europe(""), wrap("VTIMEZONE", "TZID:A")} {
		if _, err := ParseTimeZone([]byte(calendar(body))); !errors.Is(err, ErrSyntax) {
			t.Errorf("%q: got %v", body, err)
		}
	}
}

func TestBoundsAreNarrow(t *testing.T) {
	for rule, last := range map[string]string{"": "0107T1200", "FREQ=WEEKLY;COUNT=3": "0121T1200", "FREQ=DAILY;UNTIL=20260301": "0304", "FREQ=DAILY": ""} {
		info, err := Describe([]byte(calendar(event(noon, "RRULE:"+rule))))
		if want := during("0103T1200", last); err != nil || !info.First.Equal(want.Start) || !info.Last.Equal(want.End) {
			t.Errorf("%s: got %+v, %v", rule, info, err)
		}
	}
}

// Each instance must be inside the bounds of the index, and must be found by a narrow query.
func FuzzTimeline(f *testing.F) {
	for _, tt := range instanceTests {
		f.Add(tt.body)
	}
	f.Add(event(noon, "RRULE:FREQ=YEARLY;BYYEARDAY=-1,9;BYHOUR=1,2", wrap("VALARM", "TRIGGER:-P1D|REPEAT:2|DURATION:PT1H")))
	f.Fuzz(func(t *testing.T, body string) {
		info, err := Describe([]byte(calendar(europe("Zone"), body)))
		if err != nil {
			return
		}
		tl := timeline(t, europe("Zone"), body)
		year := during("0101", "1231")
		instances, _ := tl.Instances(year)
		for _, in := range instances {
			if in.Start.Year() < 2 {
				continue
			}
			if in.Start.Before(info.First) || !info.Last.IsZero() && in.End.After(info.Last) {
				t.Fatalf("%v is outside %+v", in, info)
			}
			if !tl.Overlaps(in.Component, Range{in.End.Add(-time.Second), in.End.Add(time.Second)}) {
				t.Fatalf("%v is not found", in)
			}
			for _, alarm := range in.Component.Children {
				tl.Overlaps(alarm, year)
			}
		}
		mustParse(t, tl.LimitRecurrenceSet(year).text())
		if expanded, err := tl.Expand(during("0101", "0108")); err == nil && len(expanded.Children) < 100 {
			mustParse(t, expanded.text())
		}
	})
}

func BenchmarkQuery(b *testing.B) {
	for _, zone := range []string{"Europe/Berlin", "Office"} {
		text := calendar(europe(zone), event("DTSTART;TZID="+zone+":20200106T090000|DURATION:PT1H|RRULE:FREQ=WEEKLY;BYDAY=MO|SUMMARY:Planning"))
		r := during("0601", "0701")
		b.Run(zone, func(b *testing.B) {
			for b.Loop() {
				cal := mustParse(b, text)
				NewTimeline(cal, TimeZone{}).Overlaps(cal.Children[1], r)
			}
		})
	}
}
