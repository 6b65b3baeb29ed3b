package webmail

import (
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

// An invitation is an event that a message brings, as a card.
type invitation struct {
	Kind    string // what the message says of it
	Summary string
	Start   time.Time // zero: see Day
	Day     string    // days, or a time of the day whose zone is that of the place, or see Zone; empty: it is not known
	Zone    string    // that zone, which nobody here knows
	Long    string    // how long it takes
	Every   string    // how often it is
	Where   string
	Details template.HTML // mostly with the link to the meeting
	By      person
	Guests  []string
	File    attachment   // without a URL, it is of no use to a calendar
	Newer   *eventUpdate // nil: this is how it stands
	Ask     *rsvpPrompt  // nil: the user has nothing to answer
}

const (
	maxEventCards = 10 // events of a message that are shown
	maxGuests     = 50 // of an event that are named
)

// addEventCards fills in the events of a calendar file. It reports false for one that has none or cannot be read,
// which is an ordinary attachment.
func (b *bodyRenderer) addEventCards(f display.File, a attachment) bool {
	file := new(calendar.File)
	r, err := f.Open(b.src)
	if err == nil && len(b.out.Invitations) < maxEventCards {
		file, err = calendar.Parse(r, f.Part.Param("charset"))
	}
	if err != nil || len(file.Events) == 0 {
		return false
	}
	ask, err := b.rsvpEvent(file)
	if err != nil {
		b.v.s.log.Debug("it is not known whether the user was invited", "err", err)
	}
	for i := range file.Events[:min(len(file.Events), maxEventCards-len(b.out.Invitations))] {
		e := &file.Events[i]
		c := eventCard(e, a)
		c.Newer, c.Details = b.findUpdate(e), eventDetails(e)
		if ask != nil && ask.event == e && (c.Newer == nil || !c.Newer.all) {
			c.Ask = b.rsvpPrompt(ask)
		}
		b.out.Invitations = append(b.out.Invitations, c)
	}
	return true
}

// rsvpEvent returns the event of a file whose card asks whether the user comes; nil if there is none. One of a
// message does: the answer is for all.
func (b *bodyRenderer) rsvpEvent(file *calendar.File) (*invitee, error) {
	if slices.ContainsFunc(b.out.Invitations, func(c invitation) bool { return c.Ask != nil }) {
		return nil, nil
	}
	return b.v.invitations().findInvitee(file)
}

// eventDetails returns what is said of an event, with links.
func eventDetails(e *calendar.Event) template.HTML {
	if e.Details == "" {
		return ""
	}
	said, low := e.Details, strings.ToLower(e.Details)
	if lines := strings.Contains(low, "<br"); lines || strings.Contains(low, "</") { // some calendars write HTML there
		if !lines && !strings.Contains(low, "<p") {
			said = strings.ReplaceAll(said, "\n", "<br>")
		}
		said = strings.TrimSpace(display.TextOf(said))
	}
	var text strings.Builder
	if _, err := display.Text(&text, strings.NewReader(said), display.Options{Letters: mailtoPath}); err != nil {
		return "" // never: it is in memory
	}
	return template.HTML(text.String()) // package display has escaped it
}

func eventCard(e *calendar.Event, a attachment) invitation {
	c := invitation{
		Kind: eventKind(e), Summary: textclean.Line(e.Summary, maxSubject), Where: textclean.Line(e.Location, maxSubject), By: personOf(e.Organizer), File: a,
		Every: recurrenceText(e),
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
			c.Long = durationText(e.End.Sub(e.Start))
		}
		if c.Start = e.Start; e.Floating {
			c.Start, c.Day, c.Zone = time.Time{}, e.Start.Format("Monday, 2 January 2006, 15:04"), textclean.Line(e.Zone, addrlist.MaxName)
		}
	}
	return c
}

func personOf(p calendar.Person) person {
	is := person{textclean.Line(p.Name, 200), textclean.Line(p.Address, addrlist.MaxAddress)}
	if is.Name == "" {
		is.Name = is.Address
	}
	return is
}

// eventKind says what a message with an event is for.
func eventKind(e *calendar.Event) string {
	switch {
	case e.Cancelled():
		return "Cancelled"
	case e.Method == "REPLY" && len(e.Guests) == 1:
		for _, a := range rsvpChoices {
			if a.status == e.Guests[0].Answer {
				return personOf(e.Guests[0]).Name + " " + a.phrase
			}
		}
	case e.Method == "REQUEST":
		return "Invitation"
	case e.Method == "COUNTER": // RFC 5546 section 3.2.7
		return "Another time is proposed"
	}
	return "Event"
}

// recurrenceText returns how often an event is, in words.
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

// durationText returns a duration as people write it: 1 h 30 min.
func durationText(d time.Duration) string {
	var parts []string
	for _, unit := range []struct {
		name string
		of   time.Duration
	}{{"d", 24 * time.Hour}, {"h", time.Hour}, {"min", time.Minute}} {
		if n := d / unit.of; n > 0 {
			parts, d = append(parts, fmt.Sprintf("%d %s", n, unit.name)), d%unit.of
		}
	}
	return strings.Join(parts, " ")
}
