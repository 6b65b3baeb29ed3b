package webmail

import (
	"context"
	"time"

	"github.com/covey-mail/covey/internal/calendar/calendars"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/webmail/calendar"
)

const (
	maxFilings      = 30 // messages per page that are compared with the calendar, besides its target
	conflictDays    = 35 // how far a series is checked
	conflictTimeout = 2 * time.Second
)

// calendarNotes is what an event card says about the user's calendar.
type calendarNotes struct {
	Filed     bool
	Pending   string // a submission.MessageRef if the message has a change that waits for a click
	DayURL    string
	Conflicts []calendars.Conflict
	Failed    bool // the calendar could not be read, so the rest may be incomplete
}

// compareWithCalendar handles only the first scheduling part of a message, as applyChange does. The filing
// may be nil.
func (b *bodyRenderer) compareWithCalendar(p *calendarPart) (*filing, calendarNotes) {
	overBudget := b.filings >= maxFilings && b.out.Key != b.target
	if b.in != "" || b.compared || overBudget || !p.schedules() {
		return nil, calendarNotes{}
	}
	b.compared = true
	b.filings++
	var notes calendarNotes
	f, err := b.v.invitations().filingOf(p, b.reserve)
	if f != nil {
		notes.Filed = f.Filed
		if f.Pending {
			notes.Pending = b.messageRef()
		}
		err = notes.addSchedule(b.v, f, &p.Events[0])
	}
	if err != nil {
		b.v.s.log.Debug("cannot compare an invitation with the calendar", "err", err)
		notes.Failed = true
	}
	return f, notes
}

// addSchedule adds the day of the event's next occurrence, and the conflicts from then on.
func (n *calendarNotes) addSchedule(v *request, f *filing, e *calendar.Event) error {
	cal, err := ical.Parse(f.mail.Data)
	if err != nil || e.Start.IsZero() || f.Outdated {
		return err
	}
	zone := calendarZone(v)
	start := e.Start.In(zone)
	if e.Days || e.Floating {
		start = time.Date(e.Start.Year(), e.Start.Month(), e.Start.Day(), 0, 0, 0, 0, zone)
	}
	from := start
	if now := v.s.cfg.Now(); e.Every != "" && now.After(from) {
		from = now
	}
	instances, err := ical.NewTimeline(cal, ical.InLocation(zone)).Instances(ical.Range{Start: from, End: from.AddDate(0, 0, conflictDays)})
	if len(instances) > 0 {
		start = instances[0].Start.In(zone)
	}
	n.DayURL = href("/calendar", "view", "day", "date", start.Format(time.DateOnly))
	if err != nil || !e.Answerable() || v.account.Delegate != nil { // a delegate may not see all of the owner's events
		return err
	}
	ctx, cancel := context.WithTimeout(v.r.Context(), conflictTimeout)
	defer cancel()
	n.Conflicts, err = v.s.cfg.Calendars.For(v.account).Conflicts(ctx, ical.Text(e.UID), instances, zone)
	return err
}

// outdatedNote returns the note for a request of which the calendar has a later version, or "". f may be nil.
func (v rsvpHandler) outdatedNote(f *filing) string {
	switch {
	case f == nil || !f.Outdated:
		return ""
	case f.Canceled:
		return v.lang.T("This event has since been canceled.")
	}
	return v.lang.T("This event has since been updated.")
}
