package webmail

import (
	"cmp"
	"errors"
	"slices"
	"strconv"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/itip"
	"github.com/covey-mail/covey/internal/calendar/meeting"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/webmail/display"
)

// additionOf is like filingOf for a part that publishes.
func (v rsvpHandler) additionOf(p *calendarPart, reserve func(int64) error) (*meeting.Addition, error) {
	f, err := v.prepare(p, reserve)
	if f == nil {
		return nil, err
	}
	if v.account.Delegate != nil {
		if _, edit := f.access.Rights(collection.DefaultName); !edit {
			p.obstacle = obstacleNoRight
			return nil, nil
		}
	}
	plan, err := f.meetings.PlanAddition(v.r.Context(), f.store, p.data)
	switch {
	case err != nil:
		return nil, p.explain(err)
	case plan.Different > 0:
		p.obstacle = obstacleDifferent
	case plan.Unreadable > 0:
		p.obstacle = obstacleInvalid
	}
	return plan, nil
}

// add files the events of one part without sending anything, and returns the notice for the user.
func (v rsvpHandler) add(o *openMessage, part string) (string, error) {
	shown := display.Choose(o.sum, display.Want{})
	index, err := strconv.Atoi(cmp.Or(part, "0"))
	if err != nil || index < 0 || index >= len(shown.Invitations) {
		return "", covey.Errorf(covey.Invalid, "no such calendar part")
	}
	p, err := readCalendarPart(shown, index, o.src, &o.msg)
	switch {
	case err != nil:
		return "", err
	case p.publishes():
		return v.addPublished(p)
	case p.schedules() && p.Events[0].Answerable():
		return v.addInvitation(o, p)
	}
	return v.lang.T("This message has no change for the calendar."), nil
}

const alreadyFiled = i18n.Text("This event is already in the calendar.")

func (v rsvpHandler) addPublished(p *calendarPart) (string, error) {
	plan, err := v.additionOf(p, v.reserve)
	if err != nil {
		return "", err
	}
	if plan == nil || plan.Missing() == 0 {
		return v.lang.T(cmp.Or(p.obstacle, alreadyFiled)), nil
	}
	text := v.lang.T("Added to the calendar.")
	if p.obstacle != "" {
		text = v.lang.T("Only some of the events were added to the calendar.")
	}
	return text, plan.Store(v.r.Context(), collectionsHandler(v).store())
}

func (v rsvpHandler) addInvitation(o *openMessage, p *calendarPart) (string, error) {
	f, err := v.filingOf(p, v.reserve)
	switch {
	case err != nil:
		return "", err
	case f == nil || f.Filed:
		return v.lang.T(cmp.Or(p.obstacle, alreadyFiled)), nil
	case f.Role != itip.Attendee:
		return v.lang.T(obstacleOwn), nil
	}
	if err := f.meetings.File(v.r.Context(), f.store, f.mail); err != nil {
		return "", err
	}
	return v.lang.T("Added to the calendar.") + v.catchUp(o, f, p.Events[0].UID), nil
}

// catchUp applies the verified updates that arrived before the user filed a meeting, which delivery had to
// skip. It returns what to append to the notice if others remain.
func (v rsvpHandler) catchUp(o *openMessage, f *filing, uid string) string {
	complete, err := v.applyUpdates(o, f, uid)
	if err != nil {
		v.s.log.Warn("cannot apply earlier updates to a meeting", "account", v.account.Address.String(), "err", err)
	}
	if complete {
		return ""
	}
	return " " + v.lang.T("Other messages may change this event. Open them to update the calendar.")
}

func (v rsvpHandler) applyUpdates(o *openMessage, f *filing, uid string) (complete bool, _ error) {
	folder, err := newFolderView(v.request, o.view)
	if err != nil {
		return false, err
	}
	var updates []meeting.Mail
	earlier := false // than the open message
	err = folder.eachCalendar(func(m calendarMessage, p *calendarPart) {
		box := m.view.Mailbox()
		isOpen := box.ID == o.view.Mailbox().ID && m.msg.UID == o.msg.UID
		earlier = earlier || isOpen
		if isOpen || mailbox.LikelyUse(&box) == storage.Junk || !p.schedules() {
			return
		}
		e := &p.Events[0]
		superseded := earlier && e.Instance == ""
		if e.UID == uid && !superseded && (e.Method == "REQUEST" || e.Method == "CANCEL") {
			updates = append(updates, meeting.Mail{Owner: v.account, Data: p.data, Received: p.received, From: p.from})
		}
	})
	if err != nil {
		return false, err
	}
	if len(updates) > 0 && meeting.IsLocal(v.s.cfg.Directory, v.account, f.ReplyTo) {
		if err := v.followLocalOrganizer(f, uid); err != nil {
			v.s.log.Debug("cannot read the organizer's version of a meeting", "err", err) // the updates stay pending
		}
	}
	complete = true
	for _, m := range slices.Backward(updates) {
		pending, err := v.applyUpdate(f, m)
		if err != nil && !errors.Is(err, covey.Invalid) {
			return false, err
		}
		complete = complete && !pending
	}
	return complete, nil
}

// followLocalOrganizer takes the updates from the organizer's calendar, because stored mail does not show
// whether a local sender had logged in.
func (v rsvpHandler) followLocalOrganizer(f *filing, uid string) error {
	current, err := v.s.cfg.Calendars.For(v.account).CurrentInvitation(v.r.Context(), f.ReplyTo, ical.Text(uid), v.reserve)
	if err != nil {
		return err
	}
	return f.meetings.Confirm(v.r.Context(), f.store, current)
}

// applyUpdate reports whether the message still waits for the user's confirmation.
func (v rsvpHandler) applyUpdate(f *filing, m meeting.Mail) (pending bool, _ error) {
	if err := v.reserve(filingMemory(max(len(m.Data), len(f.mail.Data)))); err != nil {
		return false, err
	}
	if !m.From.IsZero() {
		outcome, err := f.meetings.Receive(v.r.Context(), f.store, m, meeting.Sender{From: m.From, UpdateOnly: true})
		if outcome != meeting.Unverified {
			return false, err
		}
	}
	state, err := f.meetings.Inspect(v.r.Context(), f.store, m)
	return state.Pending, err
}
