package webmail

import (
	"context"
	"slices"
	"strings"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/itip"
	"github.com/covey-mail/covey/internal/calendar/meeting"
	"github.com/covey-mail/covey/webmail/calendar"
	"github.com/covey-mail/covey/webmail/display"
)

// A filing relates a calendarPart to the calendars of the open mailbox.
type filing struct {
	meeting.State
	mail     meeting.Mail
	meetings *meeting.Service
	store    *collection.Store
	access   directory.CalendarAccess // of a delegate
}

func filingMemory(size int) int64 {
	const trees = 3 // the message, the stored copy and the result
	return ical.TimelineMemory + trees*ical.ParseMemory(size)
}

// prepare returns a filing without a State, or nil with the part's obstacle or an error.
func (v rsvpHandler) prepare(p *calendarPart, reserve func(int64) error) (_ *filing, err error) {
	if !v.s.hasCalendar() {
		p.obstacle = obstacleNoCalendar
		return nil, nil
	}
	if len(p.data) > collection.MaxObjectSize {
		return nil, p.explain(collection.ErrTooBig)
	}
	f := &filing{
		mail:     meeting.Mail{Owner: v.account, Data: p.data, Received: p.received, From: p.from},
		meetings: v.s.cfg.Calendars.Meetings(),
		store:    collectionsHandler(v).store(),
	}
	if v.account.Delegate != nil {
		f.access, err = directory.CalendarsOf(v.s.cfg.Directory).Open(v.r.Context(), v.account.Actor(), v.account.ID)
		if err != nil {
			return nil, p.explain(err)
		}
	}
	if err := reserve(filingMemory(len(p.data))); err != nil {
		return nil, p.explain(err)
	}
	return f, nil
}

// filingOf compares a part that schedules with the calendar. If it returns neither a filing nor an error,
// the part has an obstacle.
func (v rsvpHandler) filingOf(p *calendarPart, reserve func(int64) error) (*filing, error) {
	f, err := v.prepare(p, reserve)
	if f == nil {
		return nil, err
	}
	ctx := v.r.Context()
	if f.State, err = f.meetings.Inspect(ctx, f.store, f.mail); err != nil {
		return nil, p.explain(err)
	}
	if v.account.Delegate != nil {
		if allowed, err := f.editableWith(ctx, f.access); !allowed || f.Foreign {
			p.obstacle = obstacleNoRight
			return nil, err
		}
	}
	if f.Foreign {
		p.obstacle = obstacleForeign
		return nil, nil
	}
	return f, nil
}

// editableWith reports whether a delegate may see and change the owner's copy.
func (f *filing) editableWith(ctx context.Context, access directory.CalendarAccess) (bool, error) {
	if _, edit := access.Rights(f.Key.Name); !edit || !f.Filed {
		return edit, nil
	}
	o, err := f.store.Get(ctx, f.Key, f.Name)
	if err != nil {
		return false, err
	}
	cal, err := ical.Parse(o.Data)
	return err == nil && !itip.HasPrivate(cal), err
}

// response returns the user's answer according to the calendar, or nil. f may be nil.
func (f *filing) response() *rsvpChoice {
	if f == nil || !f.OldOrganizer.IsZero() { // the new organizer has had no answer
		return nil
	}
	for i, a := range rsvpChoices {
		status := itip.PartStat(a.status)
		if f.Filed && status == f.Answer || f.Deleted && status == itip.Declined {
			return &rsvpChoices[i]
		}
	}
	return nil
}

// inviteeOf is like findInvitee, but also knows of lists and renamed accounts unless f is nil.
func (v rsvpHandler) inviteeOf(p *calendarPart, f *filing) (*invitee, error) {
	if isRoom(v.request, v.account.Address.String()) { // a card would mail its answer before the time is checked
		return nil, nil
	}
	in, err := v.findInvitee(p.File)
	if err != nil || f == nil || f.Role != itip.Attendee {
		return in, err
	}
	e := &p.Events[0]
	named := slices.IndexFunc(e.Guests, func(g calendar.Person) bool { return strings.EqualFold(g.Address, f.Address.String()) })
	// An organizer elsewhere knows only the shared address, but a local one tells its members apart.
	asMember := named < 0 && meeting.IsLocal(v.s.cfg.Directory, v.account, f.ReplyTo)
	mayAnswer := f.Invited
	if !mayAnswer && in == nil { // someone who is not listed can answer too (RFC 5546 section 3.2.3)
		organizes, err := v.s.cfg.Directory.Owns(v.r.Context(), v.account.ID, f.ReplyTo)
		if err != nil {
			return nil, err
		}
		mayAnswer = !organizes
	}
	if mayAnswer && e.Answerable() && (in == nil || asMember) {
		in = &invitee{file: p.File, event: e, guest: f.Address.String(), from: v.account.Address, unlisted: named < 0}
		if named >= 0 {
			in.guest = e.Guests[named].Address
		}
	}
	if in == nil {
		return nil, nil
	}
	if !strings.EqualFold(in.organizer.String(), f.ReplyTo.String()) {
		in.organizer = f.ReplyTo
	}
	in.filing = f
	return in, nil
}

// applyChange applies the update, cancellation or reply in a message, and returns the notice for the user.
func (v rsvpHandler) applyChange(o *openMessage) (string, error) {
	shown := display.Choose(o.sum, display.Want{})
	for i := range shown.Invitations {
		p, err := readCalendarPart(shown, i, o.src, &o.msg)
		if err != nil {
			return "", err
		}
		if !p.schedules() {
			continue
		}
		f, err := v.filingOf(p, v.reserve)
		if err != nil {
			return "", err
		}
		if f == nil || !f.Filed {
			break
		}
		return v.lang.T("The calendar was updated."), f.meetings.Confirm(v.r.Context(), f.store, f.mail)
	}
	return v.lang.T("This message has no change for the calendar."), nil
}
