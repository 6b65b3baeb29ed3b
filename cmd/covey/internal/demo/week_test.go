package demo

import (
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/calendar/ical"
)

func TestSamplesAreInTheCurrentWeek(t *testing.T) {
	for _, offset := range []int{-10, 0, 13} {
		zone := time.FixedZone("", offset*3600)
		monday := time.Date(2026, 12, 28, 0, 0, 0, 0, zone)
		for day := range 7 {
			for _, c := range sampleCalendars(monday.AddDate(0, 0, day)) {
				for _, e := range c.events {
					cal, err := ical.Parse([]byte("BEGIN:VCALENDAR\nBEGIN:VEVENT\nSUMMARY:" + strings.Join(e, "\n") + "\nEND:VEVENT\nEND:VCALENDAR\n"))
					if err != nil {
						t.Fatal(err)
					}
					found, err := ical.NewTimeline(cal, ical.InLocation(zone)).Instances(ical.Range{Start: monday, End: monday.AddDate(0, 0, 7)})
					if len(found) == 0 || e[0] == "Stand-up" && len(found) != 5 {
						t.Errorf("%s on day %d at UTC%+d: %d instances, error %v", e[0], day, offset, len(found), err)
					}
				}
			}
		}
	}
}
