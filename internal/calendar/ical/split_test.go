package ical

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/text/encoding/unicode"
)

func split(t *testing.T, text string) (*File, []Object) {
	t.Helper()
	f, err := Split([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return f, slices.Collect(f.Objects())
}

var exported = calendar(`METHOD:PUBLISH|X-WR-CALNAME:Büro\, 1|X-APPLE-CALENDAR-COLOR:#ff8800`, europe("Unused"),
	event("RECURRENCE-ID:20260106T110000Z|DTSTART:20260106T150000Z"),
	wrap("VTODO", "SUMMARY:Müll"),
	event("DTSTART;TZID=Office:20260105T120000|RRULE:FREQ=DAILY;COUNT=2|SUMMARY:Plan| ning"), europe("Office"))

func TestSplit(t *testing.T) {
	_, want := split(t, exported)
	if len(want) != 2 || want[0].Title != "Planning" || want[1].Title != "Müll" || strings.Contains(string(want[0].Data), "Unused") {
		t.Fatalf("got %+v", want)
	}
	if got := instancesOf(t, want[0]); got != "0105T1100 0106T1500" {
		t.Errorf("instances = %s", got)
	}
	wide, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(exported)
	for name, text := range map[string]string{
		"BOM":          byteOrderMark + exported,
		"UTF-16":       wide,
		"Windows-1252": strings.ReplaceAll(exported, "ü", "\xfc"),
		"CR":           strings.ReplaceAll(exported, "\n", ""),
		"twice":        strings.TrimSpace(exported) + exported,
	} {
		f, got := split(t, text)
		if diff := cmp.Diff(want, got); diff != "" || f.Name != "Büro, 1" || f.Color != "#FF8800" || f.Problems != nil {
			t.Errorf("%s: %q %q %v %s", name, f.Name, f.Color, f.Problems, diff)
		}
	}
	if _, err := Split([]byte(wrap("VCARD", "FN:A"))); !errors.Is(err, ErrSyntax) {
		t.Errorf("a vCard gives %v", err)
	}
}

func instancesOf(t *testing.T, o Object) string {
	return listInstances(t, NewTimeline(mustParse(t, string(o.Data)), TimeZone{}), Range{})
}

var repairTests = []struct {
	text             string
	objects, skipped int
	has, problem     string
}{
	{strings.ReplaceAll(task("SUMMARY:a| b"), "\r", "\n"), 1, 0, "SUMMARY:a\r\n b\r\n", ""},
	{event(noon), 1, 0, "DTSTAMP:", ""},
	{calendar(event(noon, "SUMMARY:\xc3| \xa4\vb")), 1, 0, `SUMMARY:ä\nb`, ""},
	{calendar(event("DTSTART:2026-01-05")), 1, 0, "DTSTART;VALUE=DATE:20260105", ""},
	{calendar("METHOD:CANCEL", event(noon)), 1, 0, "STATUS:CANCELLED", ""},
	{calendar(event(noon, "some words|SUMMARY:A")), 1, 0, "", `line 5 (A): left out the unreadable line "some words"`},
	{calendar(event(noon, "RRULE:often")), 1, 0, "", `RRULE "often"`},
	{calendar(event(noon, "DTEND:20260107|DURATION:P1D")), 1, 0, "DTEND", "DURATION"},
	{calendar(event("DTSTART:soon"), task()), 1, 1, "VTODO", "soon"},
	{calendar(wrap("VFREEBUSY")), 0, 1, "", "VFREEBUSY"},
	{calendar("BEGIN:VEVENT", noon, task()), 2, 0, "", "END:VEVENT is missing"},
	{calendar(noon, "END:VEVENT"), 0, 1, "", "no BEGIN"},
	{"BEGIN:VCALENDAR\n" + task(), 1, 0, "", "incomplete"},
	{task() + "BEGIN:VEVENT\nSUMMARY:Cut\nDTST", 1, 1, "", "(Cut): the file ends"},
	{calendar(event(noon, "SEQUENCE:2"), event(noon, "SEQUENCE:1")), 1, 1, "SEQUENCE:2", "line 2 has a newer"},
	{calendar(event(noon, "SUMMARY:A"), event(noon, "SUMMARY:B"), task()), 3, 0, "SUMMARY:B", "new UID"},
	{calendar(task("ATTACH;ENCODING=BASE64;VALUE=BINARY:AAAA")), 1, 0, "BINARY:AAAA", ""},
	{calendar("VERSION:1.0", event(noon, "SUMMARY;CHARSET=ISO-8859-2;QUOTED-PRINTABLE:=B3, a=0D=0A=|b")), 1, 0, `SUMMARY:ł\, a\nb`, ""},
	{calendar("VERSION:1.0", event(noon, "RRULE:MP2 1+ 1- MO #0")), 1, 0, "FREQ=MONTHLY;INTERVAL=2;BYDAY=1MO,-1MO\r", ""},
	{calendar("VERSION:1.0", event(noon, "RRULE:W1 MO TU 20260301T000000Z")), 1, 0, "BYDAY=MO,TU;UNTIL=20260301T000000Z", ""},
	{calendar("VERSION:1.0", event(noon, "RRULE:MD1 5 LD #3")), 1, 0, "BYMONTHDAY=5,-1;COUNT=3", ""},
	{calendar("VERSION:1.0", event(noon, "AALARM:20260105T114500Z;;;")), 1, 0, "TRIGGER:-PT15M", ""},
}

func TestSplitRepairs(t *testing.T) {
	for _, tt := range repairTests {
		f, objects := split(t, tt.text)
		var all string
		for _, o := range objects {
			all += string(o.Data)
		}
		if len(objects) != tt.objects || f.Skipped != tt.skipped || !strings.Contains(all, tt.has) {
			t.Errorf("%q: skipped %d and got\n%s", tt.text, f.Skipped, all)
		}
		if !strings.Contains(fmt.Sprint(f.Problems), tt.problem) || tt.problem == "" && f.Problems != nil {
			t.Errorf("%q: got %v, want %q", tt.text, f.Problems, tt.problem)
		}
	}
}

func TestSplitLimits(t *testing.T) {
	f, objects := split(t, calendar(task("A:"+strings.Repeat("a", MaxSize)), strings.Repeat(event(), maxProblems), event(noon)))
	if len(objects) != 1 || f.Skipped != maxProblems+1 || f.MoreProblems != 1 || f.Problems[0].Cause != tooLarge {
		t.Errorf("%d objects, %d skipped, %d more, first %v", len(objects), f.Skipped, f.MoreProblems, f.Problems[0])
	}
}

func TestSplitMemory(t *testing.T) {
	var data []byte
	for i := range 30_000 {
		data = fmt.Appendf(data, "BEGIN:VTODO\nA:%d\n", i)
	}
	var f *File
	got := held(func() *File {
		f, _ = Split(data)
		return f
	})
	if limit := SplitMemory(len(data)) - ParseMemory(len(data)); got > limit || len(f.groups)+f.Skipped != 30_000 {
		t.Errorf("%d bytes hold %d, estimated %d; %d objects and %d skipped", len(data), got, limit, len(f.groups), f.Skipped)
	}
}

func TestWriterKeepsZonesApart(t *testing.T) {
	office := europe("Office")
	recent := strings.ReplaceAll(office, "1601", "2001")
	other := strings.ReplaceAll(office, "+0200", "+0300")
	var b strings.Builder
	w := NewWriter(&b, "A\nB", "#112233")
	for i, zone := range []string{office, other, office, recent, other} {
		text := calendar(wrap("VEVENT", fmt.Sprint("UID:", i), "DTSTART;TZID=Office:20260701T120000"), zone)
		if err := w.Add([]byte(strings.ReplaceAll(text, "\r", ""))); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	f, objects := split(t, b.String())
	got := f.Name + f.Color
	for _, o := range objects {
		got += strings.TrimPrefix(instancesOf(t, o), "0701")
	}
	if got != "A B#112233T1000T0900T1000T1000T0900" || strings.Count(b.String(), "BEGIN:VTIMEZONE") != 2 || withCRLF(b.String()) != b.String() {
		t.Errorf("got %s from\n%s", got, &b)
	}
}

// What was imported must survive an export and a second import.
func FuzzSplit(f *testing.F) {
	f.Add(exported)
	for _, tt := range repairTests {
		f.Add(tt.text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		file, err := Split([]byte(text))
		if err != nil {
			return
		}
		var b strings.Builder
		w := NewWriter(&b, file.Name, file.Color)
		count := 0
		for o := range file.Objects() {
			count++
			err = errors.Join(err, w.Add(o.Data))
		}
		if err := errors.Join(err, w.Close()); err != nil {
			t.Fatal(err)
		}
		if again, objects := split(t, b.String()); len(objects) != count {
			t.Errorf("%d objects became %d: %v", count, len(objects), again.Problems)
		}
	})
}

func TestZoneOfFile(t *testing.T) {
	for header, want := range map[string]int64{"X-WR-TIMEZONE:Office": hour, "X-WR-TIMEZONE:Other": 0, "": 0} {
		f, _ := split(t, calendar(header, europe("Office"), event(noon)))
		zone, _ := ParseTimeZone([]byte(f.TimeZone()))
		if got := zone.wall(0); got != want {
			t.Errorf("%q: got offset %d, want %d", header, got, want)
		}
	}
}

func TestSplitRemovesPadding(t *testing.T) {
	alarm := wrap("VALARM", "ACTION:AUDIO |TRIGGER: -PT5M ")
	_, got := split(t, calendar(event("DTSTART:20260105T120000Z |RRULE:FREQ=WEEKLY |CLASS:PRIVATE\t|SUMMARY:Text |"+alarm)))
	if len(got) != 1 {
		t.Fatalf("got %d objects, want 1", len(got))
	}
	for _, want := range []string{"RRULE:FREQ=WEEKLY", "CLASS:PRIVATE", "ACTION:AUDIO", "TRIGGER:-PT5M", "SUMMARY:Text "} {
		if !strings.Contains(string(got[0].Data), want+"\r\n") {
			t.Errorf("no line %q in %q", want, got[0].Data)
		}
	}
}
