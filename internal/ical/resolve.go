package ical

import (
	"slices"
	"strings"
	"time"
)

// Zones holds the time zones that a file defines, by unescaped TZID.
type Zones map[string]*Zone

// Resolve returns t in UTC, given the TZID parameter of its property. A local time without a known
// zone is floating, and is returned as written.
func (zs Zones) Resolve(t Time, tzid string) (utc time.Time, floating bool) {
	c := t.Clock
	name := Text(tzid)
	if !t.Local || name == "" {
		return c.UTC(), t.Local
	}
	loc := loadZone(name)
	// For a name such as EST, prefer the file's definition, which usually includes daylight saving
	// time (RFC 5545 section 3.2.19).
	if z := zs[name]; z != nil && len(z.Rules) > 0 && (loc == nil || !strings.Contains(name, "/")) {
		return c.Add(-z.offset(c)), false
	}
	if loc == nil {
		loc = loadZone(windowsZones[name])
	}
	if loc == nil {
		return c, true
	}
	return time.Date(c.Year(), c.Month(), c.Day(), c.Hour(), c.Minute(), c.Second(), 0, loc).UTC(), false
}

// shortZoneNames lists the accepted zone names without a slash. It keeps "Local" and other files in
// the zone database from being loaded.
var shortZoneNames = []string{"UTC", "GMT", "WET", "CET", "MET", "EET", "EST", "MST", "HST", "EST5EDT", "CST6CDT", "MST7MDT", "PST8PDT"}

// loadZone returns the IANA time zone with the given name, or nil. It ignores the path prefix that
// some senders add.
func loadZone(name string) *time.Location {
	parts := strings.Split(name, "/")
	if n := len(parts); strings.HasPrefix(name, "/") && n > 2 {
		name = strings.Join(parts[n-2:], "/")
	}
	if !strings.Contains(name, "/") && !slices.Contains(shortZoneNames, name) {
		return nil
	}
	loc, err := time.LoadLocation(name)
	if err != nil {
		return nil
	}
	return loc
}
