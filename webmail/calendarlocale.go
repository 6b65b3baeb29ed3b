package webmail

import "time"

// zoneCookie has the browser's time zone. calendar.js sets it.
const zoneCookie = "covey_zone"

// calendarZone returns the zone of all times in the calendar's pages and forms: the one in the user's
// settings, or else the browser's, or else the server's.
func calendarZone(v *request) *time.Location { return v.zone(cookieValue(v, zoneCookie)) }

func cookieValue(v *request, name string) string {
	if c, err := v.r.Cookie(name); err == nil {
		return c.Value
	}
	return ""
}
