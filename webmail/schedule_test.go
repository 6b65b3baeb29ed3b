package webmail

import (
	"testing"
	"time"

	"github.com/covey-mail/covey"
)

func TestSendAt(t *testing.T) {
	zone, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Skip(err) // this host knows no zones
	}
	now := time.Date(2026, 3, 28, 23, 30, 0, 0, zone) // a Saturday; the clocks change in the night
	for _, tt := range []struct {
		now      time.Time
		when, at string
		want     string // in UTC; empty: it is refused
	}{
		{now, "tomorrow", "", "2026-03-29T06:00:00Z"},
		{now, "monday", "", "2026-03-30T06:00:00Z"},
		{now.AddDate(0, 0, 1), "monday", "", "2026-03-30T06:00:00Z"},
		{now.AddDate(0, 0, 2), "monday", "", "2026-04-06T06:00:00Z"},
		{now, "", "2026-03-29T00:15", "2026-03-28T23:15:00Z"},
		{now, "", " 2026-03-29 12:00", "2026-03-29T10:00:00Z"},
		{now, "", "2026-03-28T23:30", ""},
		{now, "", "2027-04-01T08:00", ""},
		{now, "", "", ""},
		{now, "never", "tomorrow", ""},
	} {
		got, err := sendAt(tt.when, tt.at, tt.now)
		if tt.want == "" {
			if covey.KindOf(orNil(err)) != covey.Invalid {
				t.Errorf("%q %q: %v, error %v; want it refused", tt.when, tt.at, got, err)
			}
			continue
		}
		if text := got.UTC().Format(time.RFC3339); text != tt.want || err != nil {
			t.Errorf("%q %q on %v: %s, error %v; want %s", tt.when, tt.at, tt.now, text, err, tt.want)
		}
	}
}
