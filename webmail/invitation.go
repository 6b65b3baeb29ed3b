package webmail

import (
	"cmp"
	"fmt"
	"html/template"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/webmail/calendar"
	"github.com/covey-mail/covey/webmail/display"
)

// An invitation is the template data for a calendar event card.
type invitation struct {
	Kind       string // heading, such as "Invitation"
	Summary    string
	Start      time.Time // zero if Day is used instead
	Day        string    // formatted dates of an all-day event, or a time without a zone
	Zone       string    // name of an unrecognized time zone
	Duration   string
	Recurrence string
	Where      string
	Details    template.HTML // often includes the meeting link
	Organizer  person
	Guests     []string
	File       attachment   // the .ics file; has no URL if the event cannot be added to a calendar
	Update     *eventUpdate // set if a later message changed the event
	RSVP       *rsvpPrompt  // nil if no response is expected
}

const (
	maxEventCards = 10 // per message
	maxGuests     = 50 // names shown per event
)

// addEventCards adds cards for the events in a calendar file. It returns false if the file is
// unreadable or has no events, in which case it is listed as an ordinary attachment.
func (b *bodyRenderer) addEventCards(f display.File, a attachment) bool {
	file := new(calendar.File)
	r, err := f.Open(b.src)
	if err == nil && len(b.out.Invitations) < maxEventCards {
		file, err = calendar.Parse(r, f.Part.Param("charset"))
	}
	if err != nil || len(file.Events) == 0 {
		return false
	}
	invited, err := b.rsvpEvent(file)
	if err != nil {
		b.v.s.log.Debug("cannot determine whether the user is an invitee", "err", err)
	}
	for i := range file.Events[:min(len(file.Events), maxEventCards-len(b.out.Invitations))] {
		e := &file.Events[i]
		c := eventCard(e, a)
		c.Update, c.Details = b.findUpdate(e), eventDetails(e)
		if invited != nil && invited.event == e && (c.Update == nil || !c.Update.all) {
			c.RSVP = b.rsvpPrompt(invited)
		}
		b.out.Invitations = append(b.out.Invitations, c)
	}
	return true
}

// rsvpEvent returns the event in file whose card should show the RSVP buttons, or nil. Only one
// card per message shows them, because one response covers all events in the message.
func (b *bodyRenderer) rsvpEvent(file *calendar.File) (*invitee, error) {
	if slices.ContainsFunc(b.out.Invitations, func(c invitation) bool { return c.RSVP != nil }) {
		return nil, nil
	}
	return b.v.invitations().findInvitee(file)
}

// eventDetails returns the event's description as HTML with clickable links.
func eventDetails(e *calendar.Event) template.HTML {
	if e.Details == "" {
		return ""
	}
	details, lower := e.Details, strings.ToLower(e.Details)
	if hasBreaks := strings.Contains(lower, "<br"); hasBreaks || strings.Contains(lower, "</") { // some calendars put HTML in the description
		if !hasBreaks && !strings.Contains(lower, "<p") {
			details = strings.ReplaceAll(details, "\n", "<br>")
		}
		details = strings.TrimSpace(display.TextOf(details))
	}
	var text strings.Builder
	if _, err := display.Text(&text, strings.NewReader(details), display.Options{Letters: mailtoPath}); err != nil {
		return "" // not expected: the input is in memory
	}
	return template.HTML(text.String()) // already escaped by package display
}

func eventCard(e *calendar.Event, a attachment) invitation {
	c := invitation{
		Kind: eventKind(e), Summary: textclean.Line(e.Summary, maxSubject), Where: textclean.Line(e.Location, maxSubject), Organizer: personOf(e.Organizer), File: a,
		Recurrence: recurrenceText(e),
	}
	for _, g := range e.Guests[:min(len(e.Guests), maxGuests)] {
		if p := personOf(g); p.Name != "" {
			c.Guests = append(c.Guests, p.Name)
		}
	}
	if more := len(e.Guests) - maxGuests; more > 0 {
		c.Guests = append(c.Guests, fmt.Sprintf("%d more", more))
	}
	if e.Method == "REPLY" {
		c.File.URL = ""
	}
	switch {
	case e.Start.IsZero():
	case e.Days:
		const day = "Monday, 2 January 2006"
		if c.Day = e.Start.Format(day); e.End.After(e.Start) {
			c.Day += " – " + e.End.Format(day)
		}
	default:
		if e.End.After(e.Start) {
			c.Duration = durationText(e.End.Sub(e.Start))
		}
		if c.Start = e.Start; e.Floating {
			c.Start, c.Day, c.Zone = time.Time{}, e.Start.Format("Monday, 2 January 2006, 15:04"), textclean.Line(e.Zone, addrlist.MaxName)
		}
	}
	return c
}

func personOf(p calendar.Person) person {
	out := person{textclean.Line(p.Name, 200), textclean.Line(p.Address, addrlist.MaxAddress)}
	out.Name = cmp.Or(out.Name, out.Address)
	return out
}

// eventKind returns the heading of an event card.
func eventKind(e *calendar.Event) string {
	switch {
	case e.Cancelled():
		return "Canceled"
	case e.Method == "REPLY" && len(e.Guests) == 1:
		for _, a := range rsvpChoices {
			if a.status == e.Guests[0].Answer {
				return personOf(e.Guests[0]).Name + " " + a.phrase
			}
		}
	case e.Method == "REQUEST":
		return "Invitation"
	case e.Method == "COUNTER": // RFC 5546 section 3.2.7
		return "New time proposed"
	}
	return "Event"
}

// recurrenceText describes an event's recurrence, such as "every 2 weeks, on Monday".
func recurrenceText(e *calendar.Event) string {
	unit := map[string]string{"DAILY": "day", "WEEKLY": "week", "MONTHLY": "month", "YEARLY": "year"}[e.Every]
	text := "every " + unit
	switch {
	case unit == "":
		return ""
	case e.Intervals > 1:
		text = fmt.Sprintf("every %d %ss", e.Intervals, unit)
	}
	for i, day := range e.On {
		text += []string{", on ", ", "}[min(i, 1)] + day.String()
	}
	return text
}

// durationText formats a duration, such as "1 h 30 min".
func durationText(d time.Duration) string {
	var parts []string
	for _, unit := range []struct {
		name string
		size time.Duration
	}{{"d", 24 * time.Hour}, {"h", time.Hour}, {"min", time.Minute}} {
		if n := d / unit.size; n > 0 {
			parts, d = append(parts, fmt.Sprintf("%d %s", n, unit.name)), d%unit.size
		}
	}
	return strings.Join(parts, " ")
}
