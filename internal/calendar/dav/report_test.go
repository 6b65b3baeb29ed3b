package dav

import (
	"fmt"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/calendar/collection"
)

func named(kind, name, content string) string {
	return "<" + kind + attribute("name", name) + ">" + content + "</" + kind + ">"
}

func comp(name, tests string) string { return named("C:comp-filter", name, tests) }

func calendarFilter(tests string) string { return tag("C:filter", comp("VCALENDAR", tests)) }

// between returns an element with a range of hours in 2026, such as "0105T10".
func between(name, start, end string) string {
	return fmt.Sprintf(`<%s start="2026%s0000Z" end="2026%s0000Z"/>`, name, start, end)
}

func during(start, end string) string { return between("C:time-range", start, end) }

func sampleCalendar(t testing.TB) *fixture {
	f := newFixture(t)
	f.put(cal+"once", event("once", `SUMMARY:Café\, lunch`, "ATTENDEE;PARTSTAT=ACCEPTED:mailto:a@x", "ATTENDEE:mailto:b@x",
		"BEGIN:VALARM", "ACTION:AUDIO", "TRIGGER:P30D", "END:VALARM"))
	f.put(cal+"weekly", event("weekly", "SUMMARY:Team", "RRULE:FREQ=WEEKLY", "END:VEVENT",
		"BEGIN:VEVENT", "UID:weekly", "RECURRENCE-ID:20260112T100000Z", "DTSTART:20260113T100000Z", "SUMMARY:Moved"))
	f.put(cal+"floating", entry("VEVENT", "floating", "DTSTART:20260301T100000"))
	f.put(cal+"task", entry("VTODO", "task", "COMPLETED:20260601T120000Z"))
	return f
}

func TestCalendarQuery(t *testing.T) {
	f := sampleCalendar(t)
	prop := func(name, tests string) string { return comp("VEVENT", named("C:prop-filter", name, tests)) }
	const undefined = "<C:is-not-defined/>"
	accepted := named("C:param-filter", "partstat", tag("C:text-match", "accepted"))
	for _, c := range []struct{ tests, want string }{
		{"", "once weekly floating task"},
		{comp("VTODO", ""), "task"},
		{comp("VEVENT", undefined), "task"},
		{comp("VEVENT", "") + comp("VTODO", ""), ""},
		{comp("VEVENT", during("0105T10", "0105T11")), "once weekly"},
		{comp("VEVENT", during("0105T11", "0113T10")), ""},
		{comp("VEVENT", `<C:time-range start="20400101T000000Z"/>`), "weekly"},
		{comp("VEVENT", comp("VALARM", during("0204T00", "0205T00"))), "once"},
		{comp("VEVENT", comp("VALARM", undefined)), "weekly floating"},
		{comp("VTODO", named("C:prop-filter", "COMPLETED", during("0601T00", "0602T00"))), "task"},
		{prop("DTEND", during("0105T11", "0105T12")), "once weekly"},
		{prop("DTEND", during("0119T11", "0119T12")), "weekly"},
		{prop("DTEND", during("0105T10", "0105T11")), ""},
		{prop("DTEND", ""), ""},
		{prop("SUMMARY", undefined), "floating"},
		{prop("SUMMARY", tag("C:text-match", "é, LUNCH")), "once"},
		{prop("SUMMARY", tag("C:text-match", "É")), ""},
		{prop("SUMMARY", `<C:text-match collation="i;octet">team</C:text-match>`), ""},
		{prop("SUMMARY", `<C:text-match negate-condition="yes">lunch</C:text-match>`), "weekly"},
		{prop("ATTENDEE", tag("C:text-match", "a@x")+accepted), "once"},
		{prop("ATTENDEE", tag("C:text-match", "b@x")+accepted), ""},
		{prop("ATTENDEE", named("C:param-filter", "PARTSTAT", undefined)), "once"},
	} {
		f.report(cal, "C:calendar-query", calendarFilter(c.tests)).lists(c.want)
	}
	for _, invalid := range []string{
		during("0101T00", "0102T00"), comp("VALARM", ""), comp("", ""), comp("VEVENT", "<C:time-range/>"),
		comp("VEVENT", during("0102T00", "0101T00")), prop("SUMMARY", during("0101T00", "0102T00")), prop("A", undefined+accepted),
	} {
		f.report(cal, "C:calendar-query", calendarFilter(invalid)).want(403, "C:valid-filter")
	}
	f.report(cal, "C:calendar-query", calendarFilter(prop("A", `<C:text-match collation="x"/>`))).want(403, "C:supported-collation")
	f.report(cal, "C:calendar-query", calendarFilter(strings.Repeat(comp("VEVENT", ""), maxFilterElements))).want(403, "C:supported-filter")
}

func TestFloatingTimes(t *testing.T) {
	f := sampleCalendar(t)
	early := calendarFilter(comp("VEVENT", during("0301T01", "0301T02")))
	f.report(cal, "C:calendar-query", early).lists("")
	f.report(cal, "C:calendar-query", early+tag("C:timezone", tokyo)).lists("floating")
	f.report(cal, "C:calendar-query", early+tag("C:timezone", "x")).want(403, "valid-calendar-data")
	f.patch(cal, set(tag("C:calendar-timezone", tokyo))).want(207, "200 OK")
	f.report(cal, "C:calendar-query", early).lists("floating")
}

func TestQueriesUseTheIndex(t *testing.T) {
	f := sampleCalendar(t)
	reads := 0
	f.onRead = func([]byte) error {
		reads++
		return nil
	}
	f.do("PROPFIND "+cal, "").want(207)
	f.report(cal, "C:calendar-query", calendarFilter(comp("VEVENT", ""))).lists("once weekly floating")
	f.report(cal, "C:calendar-query", etagAndData+calendarFilter(comp("VEVENT", during("0701T00", "0801T00")))).lists("weekly")
	if reads != 1 {
		t.Errorf("read %d bodies, want 1", reads)
	}
}

func TestCalendarData(t *testing.T) {
	f := sampleCalendar(t)
	get := func(name, parts string) reply {
		return f.report(cal, "C:calendar-multiget", tag("D:prop", tag("C:calendar-data", parts))+href(name))
	}
	get("once", named("C:comp", "VCALENDAR", named("C:comp", "VEVENT", `<C:prop name="UID"/><C:prop name="SUMMARY" novalue="yes"/>`))).
		want(207, escape("BEGIN:VEVENT\r\nUID:once\r\nSUMMARY:\r\nEND:VEVENT"))
	get("weekly", between("C:expand", "0110T00", "0120T00")).want(207, "Moved", "RECURRENCE-ID:20260119T100000Z", "!RRULE", "!20260105")
	get("weekly", between("C:limit-recurrence-set", "0201T00", "0301T00")).want(207, "RRULE", "!Moved")
	get("weekly", "<C:expand/>").want(400)
	f.report(cal, "C:calendar-multiget", `<D:prop><C:calendar-data version="1.0"/></D:prop>`+href("once")).want(403, "supported-calendar-data")
	f.report(cal, "C:free-busy-query", during("0101T00", "0110T00")).want(200, ":20260105T100000Z/20260105T110000Z")

	f.put(cal+"endless", event("endless", "RRULE:FREQ=SECONDLY"))
	get("endless", between("C:expand", "0101T00", "1231T00")).want(207, "507 Insufficient")
	f.report(cal, "C:free-busy-query", during("0101T00", "1231T00")).want(507)
}

func TestAddressQuery(t *testing.T) {
	f := newFixture(t)
	f.put(book+"a", card("a", "FN:Zoë Ash", "item1.EMAIL;TYPE=work,pref:z@x.org", "CATEGORIES:one,two"))
	f.put(book+"b", card("b", "FN:Ash Bell", "TEL:1"))
	prop := func(name, tests string) string { return named("CR:prop-filter", name, tests) }
	match := func(how, text string) string {
		return `<CR:text-match match-type="` + how + `">` + text + "</CR:text-match>"
	}
	for _, c := range []struct{ test, filters, want string }{
		{"anyof", "", "a b"},
		{"anyof", prop("FN", match("contains", "ZOE\u0308")), "a"},
		{"anyof", prop("FN", match("starts-with", "ash")), "b"},
		{"anyof", prop("FN", match("ends-with", "ash")), "a"},
		{"anyof", prop("FN", match("equals", "ash")+match("equals", "ash bell")), "b"},
		{"anyof", prop("CATEGORIES", match("equals", "two")), "a"},
		{"anyof", prop("email", "") + prop("TEL", ""), "a b"},
		{"allof", prop("EMAIL", "") + prop("TEL", ""), ""},
		{"allof", prop("item1.EMAIL", "") + prop("item2.EMAIL", "<CR:is-not-defined/>"), "a"},
		{"anyof", prop("EMAIL", named("CR:param-filter", "TYPE", match("equals", "WORK"))), "a"},
	} {
		f.report(book, "CR:addressbook-query", `<CR:filter test="`+c.test+`">`+c.filters+"</CR:filter>").lists(c.want)
	}
	for limit, want := range []string{"default=507", "a default=507", "a b"} {
		f.report(book, "CR:addressbook-query", "<CR:filter/>"+tag("CR:limit", tag("CR:nresults", strconv.Itoa(limit)))).lists(want)
	}
	f.report(book, "CR:addressbook-multiget", tag("D:prop", tag("CR:address-data", `<CR:prop name="EMAIL"/>`))+href("a")).want(207, "z@x.org", "!FN:")
}

func TestSync(t *testing.T) {
	f := sampleCalendar(t)
	token := ""
	next := func(want string) {
		t.Helper()
		body := tag("D:sync-token", token) + "<D:sync-level>1</D:sync-level><D:limit><D:nresults>3</D:nresults></D:limit>" + etagAndData
		token = f.report(cal, "D:sync-collection", body).lists(want).root.child("D:sync-token").text()
	}
	next("once weekly floating default=507")
	f.do("DELETE "+cal+"once", "").want(204)
	next("task once=404")
	next("")
	f.report(cal, "D:sync-collection", tag("D:sync-token", "data:,x")).want(403, "valid-sync-token")
}

func TestMultigetOfFullCollection(t *testing.T) {
	f := sampleCalendar(t)
	var hrefs strings.Builder
	for i := range collection.MaxObjects {
		hrefs.WriteString(href(fmt.Sprintf("%s%036d.ics", cal, i)))
	}
	got := f.report(cal, "C:calendar-multiget", etagAndData+hrefs.String()+href("once")+href(cal+"%6Fnce")).want(207)
	if missing, found := strings.Count(got.body, "404 Not"), strings.Count(got.body, "UID:once"); missing != collection.MaxObjects || found != 1 {
		t.Errorf("got %d missing objects and %d copies of the repeated one", missing, found)
	}
}

func BenchmarkReports(b *testing.B) {
	f := newFixture(b)
	for i := range 10_000 {
		lines := []string{time.Date(2022, 1, 1, 4*i, 0, 0, 0, time.UTC).Format("DTSTART;TZID=Europe/Berlin:20060102T150405")}
		if i%10 == 0 {
			lines = append(lines, "RRULE:FREQ=WEEKLY")
		}
		f.put(cal+strconv.Itoa(i), entry("VEVENT", strconv.Itoa(i), lines...))
	}
	mail := f.cluster.Service.Account(f.account.ID, f.account.Shard, 0)
	path := calendars.of(f.account.ID).child(collection.DefaultName).path()
	for name, body := range map[string]string{
		"sync":  document("D:sync-collection", etagAndData),
		"month": document("C:calendar-query", etagAndData+calendarFilter(comp("VEVENT", during("0301T00", "0401T00")))),
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				w := new(httptest.ResponseRecorder)
				err := f.handler.serve(w, httptest.NewRequest("REPORT", path, strings.NewReader(body)), f.account, mail)
				if err != nil || w.Code != 207 {
					b.Fatal(w.Code, err)
				}
			}
		})
	}
}
