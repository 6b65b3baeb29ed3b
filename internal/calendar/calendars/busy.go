package calendars

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/itip"
	"github.com/covey-mail/covey/internal/calendar/meeting"
)

// Limits of one call of Busy.
const (
	MaxBusyPeriods = 5000
	busyTimeout    = 10 * time.Second
)

// transparency is the key of schedule-calendar-transp (RFC 6638 section 9.1) in Properties.Other.
const transparency = "{urn:ietf:params:xml:ns:caldav}schedule-calendar-transp"

// Busy returns when the user or a colleague is busy, given an address that reaches only that account. Any
// other address gives ErrNotColleague, whether or not it exists. In a calendar without a time zone, dates
// and floating times are in that of start. The result is complete unless there is an error.
func (u *User) Busy(ctx context.Context, address covey.Address, start, end time.Time) ([]ical.Busy, error) {
	return u.BusyWithout(ctx, address, ical.Range{Start: start, End: end}, "")
}

// BusyWithout is like Busy, but leaves out the meeting with a UID if the user organizes it. For another's
// meeting, the difference would reveal who attends it.
func (u *User) BusyWithout(ctx context.Context, address covey.Address, period ical.Range, uid string) ([]ical.Busy, error) {
	owner, err := u.colleagueAt(address)
	if err != nil {
		return nil, err
	}
	if err := owner.CheckMigrating(); err != nil { // the calendars are still on the old server
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, busyTimeout)
	defer cancel()
	list, err := u.reach(ctx, owner)
	if err != nil {
		return nil, err
	}
	b := busyTimes{s: u.s, period: period, masked: uid}
	if (directory.Rooms{Directory: u.s.cfg.Directory}).Has(owner.ID) {
		if b.room, err = collection.RoomOf(ctx, list); err != nil {
			return nil, err
		}
	}
	for i, listed := range list {
		list[i] = nil // its index is not needed afterward
		if err := b.addCalendar(ctx, &Calendar{Owner: owner, user: u, listed: listed}); err != nil {
			return nil, err
		}
	}
	return ical.MergeBusy(b.found), nil
}

// colleagueAt asks neither the leader nor an external source, whose delays would reveal unknown addresses.
func (u *User) colleagueAt(address covey.Address) (directory.Account, error) {
	if (directory.Hosting{Directory: u.s.cfg.Directory}).PendingFor(u.account, address) {
		return directory.Account{}, ErrNotColleague
	}
	accounts, err := u.s.cfg.Directory.Known(address)
	if errors.Is(err, covey.Unavailable) {
		return directory.Account{}, err
	}
	if err != nil || len(accounts) != 1 || !u.knows(accounts[0]) {
		return directory.Account{}, ErrNotColleague
	}
	return accounts[0], nil
}

// busyTimes collects the result of Busy.
type busyTimes struct {
	s      *Service
	period ical.Range
	zone   ical.TimeZone // of the current calendar
	masked string        // a UID, or empty
	found  []ical.Busy
	room   *collection.Room // nil for a person; a room is also busy during transparent events

	observe func(collection.Object, []ical.Busy) // optional; gets the periods of each object
}

func (b *busyTimes) addCalendar(ctx context.Context, c *Calendar) error {
	p, err := c.listed.Properties(ctx)
	if err != nil || b.room == nil && strings.Contains(p.Other[transparency], "<transparent") {
		return err
	}
	b.zone, err = ical.ParseTimeZone([]byte(p.TimeZone))
	if err != nil {
		b.zone = ical.InLocation(b.period.Start.Location())
	}
	if b.room != nil {
		b.zone = b.room.Zone
	}
	masked, err := b.maskedName(ctx, c)
	if err != nil {
		return err
	}
	return c.Each(ctx, b.period.Start, b.period.End, func(o collection.Object) error {
		if o.Name == masked {
			return nil
		}
		role, err := c.Role(ctx, o)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		return b.add(o, role)
	})
}

// maskedName returns the name of the object to leave out of a calendar, or "".
func (b *busyTimes) maskedName(ctx context.Context, c *Calendar) (string, error) {
	if b.masked == "" {
		return "", nil
	}
	o, err := readUID(ctx, c.listed, b.masked)
	if errors.Is(err, collection.ErrNoObject) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	role, err := b.s.cfg.Meetings.Role(ctx, c.user.account, o)
	ownEvent := c.Owner.ID == c.user.account.ID && role.Role == itip.None // its first guests are being added
	if role.Role != itip.Organizer && !ownEvent {
		return "", err
	}
	return o.Name, err
}

func readUID(ctx context.Context, c *collection.Collection, uid string) (collection.Object, error) {
	e, err := c.LookupUID(ctx, uid)
	if err != nil {
		return collection.Object{}, err
	}
	return c.Read(ctx, e)
}

func (b *busyTimes) add(o collection.Object, role meeting.Role) error {
	b.s.expanding.Lock()
	defer b.s.expanding.Unlock()
	cal, err := parseStored(o)
	if err != nil {
		return err
	}
	for event := range cal.Components("VEVENT") {
		if b.room != nil {
			event.Remove("TRANSP")
		}
		if role.Role == itip.Attendee {
			applyAnswer(event, role.Address)
		}
	}
	periods, err := ical.NewTimeline(cal, b.zone).Busy(b.period)
	if b.observe != nil {
		b.observe(o, periods)
	}
	b.found = append(b.found, periods...)
	if len(b.found) > MaxBusyPeriods {
		b.found = ical.MergeBusy(b.found)
	}
	if len(b.found) > MaxBusyPeriods {
		return ical.ErrTooManyInstances
	}
	return err
}

// applyAnswer makes an event free if the attendee has declined it, and tentative until they accept.
func applyAnswer(event *ical.Component, attendee covey.Address) {
	for l := range event.All("ATTENDEE") {
		if address, _ := itip.Address(l); address != attendee {
			continue
		}
		switch answer := keyword(l.Param("PARTSTAT")); {
		case answer == "DECLINED", answer == "DELEGATED":
			event.Ensure("TRANSP").SetValue("TRANSPARENT")
		case answer != "ACCEPTED" && keyword(event.Line("STATUS").Value()) != "CANCELLED":
			event.Ensure("STATUS").SetValue("TENTATIVE")
		}
		return
	}
}
