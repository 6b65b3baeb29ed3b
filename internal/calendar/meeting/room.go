package meeting

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/itip"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/i18n"
)

// isRoom reports whether the owner is a room. It repairs the store's mark, which a rename, a restore or a
// failure may have left different from the directory.
func (s *Service) isRoom(ctx context.Context, store *collection.Store, owner directory.Account) (bool, error) {
	mark := func() covey.Address {
		if s.rooms().Has(owner.ID) {
			return owner.Address.Key()
		}
		return covey.Address{}
	}
	want := mark()
	room, err := store.Room(ctx)
	if damage.IsBadItem(err) && want.IsZero() { // as in overtaken
		return false, nil
	}
	if err != nil || room.Address == want {
		return !want.IsZero(), err
	}
	if err := s.cfg.Directory.CatchUp(ctx); err != nil { // this node may be the one that is behind
		return false, err
	}
	want = mark()
	return !want.IsZero(), store.SetRoom(ctx, want)
}

// guardRoom makes sure that a user's write to a room is checked, even if the store has lost its mark.
func (s *Service) guardRoom(ctx context.Context, store *collection.Store, owner directory.Account) (err error) {
	if s.rooms().Has(owner.ID) {
		_, err = s.isRoom(ctx, store, owner)
	}
	return err
}

func (s *Service) rooms() directory.Rooms { return directory.Rooms{Directory: s.cfg.Directory} }

// insistOnReply keeps a client from freeing a room without telling the organizer.
func (r *revision) insistOnReply() {
	r.request.NoReply = false
	if r.Old == nil || r.New == nil {
		return
	}
	for event := range r.New.Components("VEVENT") {
		for l := range event.All("ORGANIZER") {
			l.SetParam("SCHEDULE-AGENT")
		}
	}
}

// A roomDesk handles the requests and cancellations that one author sends to a room.
type roomDesk struct {
	s    *Service
	who  author
	lang *i18n.Language // the author's
	now  time.Time
}

func (d roomDesk) mayBook(room directory.Account) bool { return !room.Disabled && d.isColleague(room) }

func (d roomDesk) isColleague(room directory.Account) bool {
	return d.who.account.ID != 0 && directory.CalendarsOf(d.s.cfg.Directory).AreColleagues(d.who.account, room)
}

// receive stores a message together with the room's answer.
func (d roomDesk) receive(ctx context.Context, a *arrival) (Outcome, error) {
	// A disabled room files its colleagues' messages too, or a request that they have overtaken could book it later.
	files := d.mayBook(a.Owner) || d.isColleague(a.Owner) && feature.RoomUpdates.On(a.level)
	if a.old == nil && !files {
		return NotFiled, d.turnAway(ctx, a)
	}
	if err := d.replaceRemovedOrganizer(a); err != nil {
		return "", err
	}
	d.who.updateOnly = false // nobody reads a room's mail, so its rules may well discard it
	outcome, err := d.s.receive(ctx, a, d.who)
	if err != nil || outcome == NotFiled {
		return outcome, err
	}
	unanswered := itip.PartOf(a.old, a.me()).Role == itip.Attendee && !itip.HasReplied(a.old, a.me())
	switch {
	case outcome == Applied && a.method == itip.Cancel:
		err = a.commit(ctx, a.result)
	case outcome == Applied:
		outcome, err = d.answer(ctx, a, a.result.Calendar)
	case unanswered && a.method == itip.Request:
		outcome, err = d.answer(ctx, a, a.old)
	}
	if err != nil || a.old == nil || outcome == Postponed {
		return outcome, err
	}
	return outcome, d.reconsider(ctx, a) // also for a repetition, whose first attempt may have ended before this
}

// replaceRemovedOrganizer lets an account that was removed and created again book the meetings that it has imported.
func (d roomDesk) replaceRemovedOrganizer(a *arrival) error {
	if a.method != itip.Request || d.who.account.ID == 0 || !feature.RoomUpdates.On(a.level) {
		return nil
	}
	from := d.who.from.Key()
	removed, err := d.s.cfg.Directory.Removed(a.people[from].account)
	if removed {
		a.people[from] = bindingOf(d.who.account)
	}
	return err
}

// reconsider decides again on the author's recent refused requests, now that a may have freed time. The later
// half of a split series can arrive before the first is shortened, and not all clients link the two.
func (d roomDesk) reconsider(ctx context.Context, a *arrival) error {
	const maxReconsidered = 20
	recent, err := recentMeetings(ctx, a.store, d.now)
	if err != nil {
		return err
	}
	remaining := maxReconsidered
	budget := int64(maxPartsBytes)
	for _, p := range recent {
		justDecided := a.method == itip.Request && p.HasUID(a.uid())
		if remaining == 0 || p.Size > budget || justDecided {
			continue
		}
		budget -= p.Size
		other, err := d.refusedRequest(ctx, a, p)
		if other != nil {
			remaining--
			_, err = d.answer(ctx, other, other.old)
		}
		if err != nil && !errors.Is(err, covey.Invalid) && !damage.IsBadItem(err) {
			return err
		}
	}
	return nil
}

// recentMeetings returns the last changed meetings that may not have ended, newest first.
func recentMeetings(ctx context.Context, store *collection.Store, now time.Time) (recent []part, _ error) {
	c, err := store.Collection(ctx, defaultCalendar)
	if err != nil {
		return nil, err
	}
	entries, err := c.Entries(ctx)
	for _, e := range entries {
		if e.ScheduleTag() != "" && e.MayOverlap(now, time.Time{}) {
			recent = append(recent, part{c, e})
		}
	}
	return newestParts(recent, maxPartsRead), err
}

// refusedRequest returns p as an arrival without a message if it is the author's and the room itself has
// declined some of it, and otherwise nil.
func (d roomDesk) refusedRequest(ctx context.Context, a *arrival, p part) (_ *arrival, err error) {
	other := &arrival{Mail: a.Mail, store: a.store, level: a.level, key: p.calendar.Key, name: p.Name}
	other.stored, err = p.calendar.Read(ctx, p.Entry)
	if err != nil || !other.hasRefusal() {
		return nil, err
	}
	if other.private, err = decodePrivate(other.stored.Private); err != nil {
		return nil, err
	}
	if other.old, other.people, err = d.s.parseObject(ctx, a.Owner, other.stored); err != nil {
		return nil, err
	}
	organizer, _ := itip.OrganizerOf(other.old)
	if !d.who.match(other)(organizer) || itip.DeclinedByHand(other.old, other.me()) {
		return nil, nil
	}
	return other, nil
}

// hasRefusal reports whether the room has declined some of the stored copy.
func (a *arrival) hasRefusal() bool {
	return bytes.Contains(a.stored.Data, []byte("\n"+itip.PropRefusal))
}

// openRoom gives a room without a time zone that of the request, since all-day bookings would otherwise
// count in UTC.
func openRoom(ctx context.Context, store *collection.Store, request *ical.Component) (*collection.Room, error) {
	room, err := store.Room(ctx)
	zones := slices.Collect(request.Components("VTIMEZONE"))
	if err != nil || room.Zone != (ical.TimeZone{}) || len(zones) == 0 {
		return room, err
	}
	definition := ical.NewCalendar()
	definition.Children = zones[:1]
	_ = store.SetProperties(ctx, defaultCalendar, func(p *collection.Properties) error { // the next request tries again
		p.TimeZone = string(definition.Encode())
		_, err := ical.ParseTimeZone([]byte(p.TimeZone))
		return err
	})
	return store.Room(ctx)
}
