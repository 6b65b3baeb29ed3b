package ical

import (
	"testing"
	_ "time/tzdata" // this host may have no names of time zones
)

func TestWindowsZones(t *testing.T) {
	for outlook, name := range windowsZones {
		if loadZone(name) == nil {
			t.Errorf("%s: there is no %s", outlook, name)
		}
	}
}

func TestZoneRules(t *testing.T) {
	of := func(start, rrule string) *ZoneRule {
		r := &ZoneRule{props: map[string]Property{"DTSTART": {Value: start}, "RRULE": {Value: rrule}}}
		r.read()
		return r
	}
	for _, tt := range []struct {
		rule *ZoneRule
		want string
	}{
		{of("20070311T020000", "FREQ=YEARLY;BYMONTH=3;BYDAY=2SU"), "2026-03-08 02:00"},
		{of("20071104T020000", "FREQ=YEARLY;BYMONTH=11;BYDAY=1SU"), "2026-11-01 02:00"},
		{of("20070311T020000", "FREQ=YEARLY;BYMONTH=3;BYMONTHDAY=8,9,10,11,12,13,14;BYDAY=SU"), "2026-03-08 02:00"},
		{of("20070930T024500", "FREQ=YEARLY;BYMONTH=9;BYDAY=-1SU"), "2026-09-27 02:45"},
	} {
		if got := tt.rule.in(2026); got.Format("2006-01-02 15:04:05Z07") != tt.want+":00Z" {
			t.Errorf("%+v is %s in 2026, want %s", tt.rule, got, tt.want)
		}
	}
}
