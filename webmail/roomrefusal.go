package webmail

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/itip"
	"github.com/covey-mail/covey/mailbox/conversation"
	"github.com/covey-mail/covey/webmail/calendar"
	"github.com/covey-mail/covey/webmail/display"
)

func (s *folderView) isRoomAnswer(b *brief) bool {
	return b.isAnswer && len(b.From) > 0 && localRooms(s.v).has(addrlist.Of(&b.From[0]))
}

// hiddenRefusal returns the last answer of a room if it declines any date, still applies, and is followed by
// other messages. Otherwise it returns nil. The guests' answers must not hide that the meeting has no room.
func (s *folderView) hiddenRefusal(list []*brief) *brief {
	for i, b := range slices.Backward(list) {
		if !s.isRoomAnswer(b) {
			continue
		}
		if i == len(list)-1 || !s.refusalApplies(b) {
			return nil
		}
		return b
	}
	return nil
}

// showRefusal gives a conversation's row the subject of its hiddenRefusal, and also the preview unless someone
// has written since. In a large meeting, the room's answer is older than the messages in list.
func (s *folderView) showRefusal(r *row, t *conversation.Thread, list []*brief) error {
	last := list[len(list)-1]
	isLargeMeeting := len(t.Members) > maxRowMessages && slices.ContainsFunc(list, func(b *brief) bool { return b.isAnswer })
	if isLargeMeeting && len(localRooms(s.v)) > 0 && !slices.ContainsFunc(list, s.isRoomAnswer) {
		briefs, err := s.loadBriefs(t.Members)
		if err != nil {
			return err
		}
		list = conversation.Deduplicate(s.list, t.Members, briefs)
	}
	refusal := s.hiddenRefusal(list)
	if refusal == nil {
		return nil
	}
	r.Subject = refusal.subject
	if last.isAnswer {
		r.Preview = refusal.preview
	}
	return nil
}

// refusalApplies reports whether a room's answer declines a date, unless the organizer has since removed the room
// or asked it again. It reads the calendar part, because the subject is in the room's language.
func (s *folderView) refusalApplies(b *brief) bool {
	key := keyOf(&b.msg, declinedUIDFact)
	uid := s.cachedText(key, "", func(ctx context.Context) (string, error) { return s.declinedUID(ctx, b) })
	if uid == "" {
		return false
	}
	if !s.v.s.hasCalendar() || s.v.account.Delegate != nil { // a delegate may have no access to the calendar
		return true
	}
	cal, err := storedMeeting(s.v, uid)
	if err != nil {
		s.v.s.log.Debug("cannot compare a room's answer with the calendar", "err", err)
		return true
	}
	room := addrlist.Of(&b.From[0])
	declines := func(g guestRow) bool { return g.declined() && strings.EqualFold(g.Address, room) }
	return slices.ContainsFunc(cal.Children, func(event *ical.Component) bool {
		return slices.ContainsFunc(localRooms(s.v).in(event, itip.Organizer), declines)
	})
}

// declinedUID returns the UID of the meeting if an answer declines any of it, or else "".
func (s *folderView) declinedUID(ctx context.Context, b *brief) (string, error) {
	sum, _, err := s.summary(b.Located)
	if err != nil {
		return "", err
	}
	shown := display.Choose(sum, display.Want{})
	if len(shown.Invitations) == 0 {
		return "", nil
	}
	p, err := readCalendarPart(shown, 0, s.view.Source(ctx, &b.msg), &b.msg)
	if err != nil {
		return "", err
	}
	for _, e := range p.Events {
		if slices.ContainsFunc(e.Guests, func(g calendar.Person) bool { return g.Answer == string(itip.Declined) }) {
			return e.UID, nil
		}
	}
	return "", nil
}

// storedMeeting returns the user's copy of a meeting, or collection.ErrNoObject.
func storedMeeting(v *request, uid string) (*ical.Component, error) {
	ctx := v.r.Context()
	list, err := collectionsHandler{v}.store().List(ctx, collection.Calendar)
	if err != nil {
		return nil, err
	}
	for _, c := range list {
		e, err := c.LookupUID(ctx, ical.Text(uid))
		if errors.Is(err, collection.ErrNoObject) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if err := v.reserve(e.Size + ical.ParseMemory(int(e.Size))); err != nil {
			return nil, err
		}
		o, err := c.Read(ctx, e)
		if err != nil {
			return nil, err
		}
		return ical.Parse(o.Data)
	}
	return nil, collection.ErrNoObject
}
