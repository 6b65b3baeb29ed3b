package ical

import (
	"errors"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
)

// wrap returns a component. In the body, "|" ends a line.
func wrap(name string, body ...string) string {
	return withCRLF(strings.ReplaceAll("BEGIN:"+name+"|"+strings.Join(body, "|")+"|END:"+name, "|", "\n"))
}

func calendar(body ...string) string { return wrap("VCALENDAR", body...) }
func event(body ...string) string    { return wrap("VEVENT", "UID:u", strings.Join(body, "|")) }
func task(body ...string) string     { return wrap("VTODO", "UID:u", strings.Join(body, "|")) }

// europe defines Central European Time as Outlook does.
func europe(name string) string {
	return wrap("VTIMEZONE", "TZID:"+name,
		wrap("STANDARD", "DTSTART:16011028T030000|TZOFFSETFROM:+0200|TZOFFSETTO:+0100|RRULE:FREQ=YEARLY;BYDAY=-1SU;BYMONTH=10"),
		wrap("DAYLIGHT", "DTSTART:16010325T020000|TZOFFSETFROM:+0100|TZOFFSETTO:+0200|RRULE:FREQ=YEARLY;BYDAY=-1SU;BYMONTH=3"))
}

const noon = "DTSTART:20260105T120000Z"

func mustParse(t testing.TB, text string) *Component {
	t.Helper()
	cal, err := Parse([]byte(text))
	if err != nil {
		t.Fatalf("%v in\n%.2000s", err, text)
	}
	return cal
}

const untidy = "\ufeff\nbegin:vcalendar\nBEGIN:VEVENT\r\nuid:a\n\tb\n\nDTSTART;TZID=(UTC+01:00) Berlin:20260105T120000\n" +
	"BEGIN:VALARM\nEND:VALARM\nATTENDEE;cn=\"A; ^'B^'\";PARTSTAT=X;MEMBER=\"m:a,b\",c:m:\n x\nSUMMARY:a\\, b\nEND:VEVENT\nEND:VCALENDAR \n "

func TestEditKeepsOtherLines(t *testing.T) {
	cal := mustParse(t, untidy)
	clone := cal.Clone()
	guest := clone.Children[0].Line("ATTENDEE")
	if got := append(guest.Params("MEMBER"), guest.Param("CN")); !slices.Equal(got, []string{"m:a,b", "c", `A; "B"`}) {
		t.Errorf("parameters = %q", got)
	}
	guest.SetParam("PARTSTAT", "ACCEPTED")
	guest.SetParam("MEMBER")
	want := strings.Replace(untidy, "X;MEMBER=\"m:a,b\",c:m:\n x\n", "ACCEPTED:m:x\r\n", 1)
	if clone.text() != want || cal.text() != untidy {
		t.Errorf("got %q from %q, want %q", clone.text(), cal.text(), want)
	}
	if info, err := Describe([]byte(untidy)); err != nil || info.UID != "ab" || info.Title != "a, b" || info.Type != "VEVENT" {
		t.Errorf("Describe = %+v, %v", info, err)
	}
}

func TestDescribeNamesTheCause(t *testing.T) {
	for _, tt := range []struct {
		text  string
		want  error
		cause string
	}{
		{"", ErrSyntax, "BEGIN:VCALENDAR"},
		{event(noon), ErrSyntax, "BEGIN:VCALENDAR"},
		{"BEGIN:VCALENDAR\n", ErrSyntax, "END:VCALENDAR"},
		{calendar() + calendar(), ErrSyntax, "line 3: there is more"},
		{calendar("BEGIN:VEVENT"), ErrSyntax, "END:VEVENT"},
		{calendar("A:b| c|words"), ErrSyntax, "line 4"},
		{calendar("A:\xe4"), ErrSyntax, "UTF-8"},
		{calendar("A:\xc3| \xa4"), ErrSyntax, "UTF-8"},
		{calendar("A:\v"), ErrSyntax, "U+000B"},
		{calendar("A:\uffff"), ErrSyntax, "U+FFFF"},
		{calendar(strings.Repeat("BEGIN:X|", maxDepth)), ErrSyntax, "deeply"},
		{calendar(strings.Repeat("A:|", maxLines)), ErrSyntax, "lines"},
		{calendar("A" + strings.Repeat(";", maxParamBytes+1) + ":"), ErrSyntax, "parameters"},
		{strings.Repeat("a", MaxSize+1), ErrSyntax, "4 MiB"},
		{calendar("VERSION:1.0", event(noon)), ErrSyntax, "VERSION"},
		{calendar(event(noon, event(noon))), ErrSyntax, "not allowed in"},
		{calendar(event()), ErrSyntax, "no DTSTART"},
		{calendar(event(noon, noon)), ErrSyntax, "more than one"},
		{calendar(event("DTSTART:20260230")), ErrSyntax, "20260230"},
		{calendar(event(noon, "RRULE:FREQ=DAILY;INTERVAL=0")), ErrSyntax, "RRULE"},
		{calendar(event(noon, "EXDATE:20260101,x")), ErrSyntax, "EXDATE"},
		{calendar(event(noon, "DTEND:20260106|DURATION:PT1H")), ErrSyntax, "both"},
		{calendar(europe("A")), ErrObject, "no event"},
		{calendar("METHOD:REQUEST", event(noon)), ErrObject, "METHOD"},
		{calendar(event(noon), task()), ErrObject, "both"},
		{calendar(task(), task()), ErrObject, "same UID"},
		{calendar(task(), wrap("VTODO", "UID:v")), ErrObject, "more than one UID"},
		{calendar(wrap("VTODO")), ErrObject, "no UID"},
		{calendar(wrap("VFREEBUSY")), ErrComponent, "VFREEBUSY"},
	} {
		_, err := Describe([]byte(tt.text))
		if !errors.Is(err, tt.want) || !errors.Is(err, covey.Invalid) || !strings.Contains(string(causeOf(err)), tt.cause) {
			t.Errorf("%.100q: got %v, want %v with %q", tt.text, err, tt.want, tt.cause)
		}
	}
}

// held returns the size of what f returns.
func held[T any](f func() T) int64 {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	result := f()
	runtime.GC()
	runtime.ReadMemStats(&after)
	runtime.KeepAlive(result)
	runtime.KeepAlive(f)
	return int64(after.HeapAlloc) - int64(before.HeapAlloc)
}

func TestParseMemory(t *testing.T) {
	for _, part := range []string{"a:\n", "a:\n b\n", "BEGIN:x\nEND:x\n"} {
		text := "BEGIN:VCALENDAR\n" + strings.Repeat(part, maxLines/2-1) + calendarEnd
		if got := held(func() *Component { return mustParse(t, text) }); got > ParseMemory(len(text)) {
			t.Errorf("%q holds %d bytes, estimated %d", part, got, ParseMemory(len(text)))
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(untidy, "a\nEND:VEVENT\n\"^n\\n,;:"+strings.Repeat("ä", 80))
	f.Fuzz(func(t *testing.T, text, value string) {
		cal, err := Parse([]byte(text))
		if err != nil || len(text)+len(value) > MaxValue {
			return
		}
		if got := cal.text(); got != text {
			t.Fatalf("encoded as %q", got)
		}
		cal.Remove("X-NEW")
		cal.Ensure("X-NEW").SetText(value)
		cal.Ensure("X-NEW").SetParam("P", value, "b")
		l := mustParse(t, cal.text()).Line("X-NEW")
		if flat := strings.ReplaceAll(value, "\n", " "); removeForbidden(flat) != flat {
			return
		}
		if l.Text() != value || !slices.Equal(l.Params("P"), []string{value, "b"}) {
			t.Errorf("read back as %q and %q", l.Text(), l.Params("P"))
		}
	})
}
