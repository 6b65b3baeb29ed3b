package webmail

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// TestCalendarLoadTime logs how long the Inbox and a week take to load. The calendar has 10,000 events in
// five years, of which a tenth recur. First most series have ended, and then 1,000 more never end.
func TestCalendarLoadTime(t *testing.T) {
	if os.Getenv("COVEY_MEASURE") == "" {
		t.Skip("skipped; set COVEY_MEASURE to run it")
	}
	u := newCalendarUser(t)
	for i := range 60 {
		u.cluster.send(u.dav.Password, fmt.Sprint("Report ", i))
	}
	add := func(i int, more ...string) {
		start := time.Date(2022, 1, 1+i*37%1826, 8+i%11, 0, 0, 0, time.UTC).Format("20060102T150405")
		u.put(t, "default", fmt.Sprint(i), append(more, fmt.Sprint("SUMMARY:Meeting ", i), "DTSTART;TZID=Europe/Berlin:"+start, "DURATION:PT1H")...)
	}
	for i := range 10_000 {
		switch {
		case i%500 == 0:
			add(i, "RRULE:FREQ=WEEKLY")
		case i%50 == 0:
			add(i, "RRULE:FREQ=YEARLY")
		case i%10 == 0:
			add(i, "RRULE:FREQ=WEEKLY;COUNT=10")
		default:
			add(i)
		}
	}
	u.logLoadTimes(t)
	for i := range 1000 {
		add(10_000+i, "RRULE:FREQ=MONTHLY")
	}
	u.logLoadTimes(t)
}

func (u *calendarUser) logLoadTimes(t *testing.T) {
	u.ctx = browser(t) // storing the events can outlast the first one
	do(t, u.ctx, chromedp.EmulateViewport(1360, 900))
	u.cluster.logIn(u.ctx, u.dav.Password)
	const rounds = 15
	server, loaded := map[string][]float64{}, map[string][]float64{}
	for range rounds {
		for _, path := range []string{"/", "/calendar?view=week&date=2026-12-09"} {
			u.visit(t, path)
			do(t, u.ctx, drawn)
			ms := ask(t, u.ctx, chromedp.Evaluate[[2]float64](`{const [n]=performance.getEntriesByType("navigation");[n.responseStart-n.requestStart,n.duration]}`))
			server[path] = append(server[path], ms[0])
			loaded[path] = append(loaded[path], ms[1])
		}
	}
	t.Log(ask(t, u.ctx, chromedp.Evaluate[int](`document.querySelectorAll(".cal-event").length`)), "events shown")
	for path := range server {
		slices.Sort(server[path])
		slices.Sort(loaded[path])
		t.Logf("%s: first byte after %.1f ms, loaded after %.1f ms (medians)", path, server[path][rounds/2], loaded[path][rounds/2])
	}
}
