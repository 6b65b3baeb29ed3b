package meeting

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/itip"
	"github.com/covey-mail/covey/internal/feature"
)

// A removed or disabled account sends no mail. Messages between a room and an organizer are then applied
// directly to the recipient's calendar.

// An Opener returns the calendars of any account, in whichever shard.
type Opener func(directory.Account) *collection.Store

// ErrNeedsMail means that a message can reach its recipient only by mail.
var ErrNeedsMail = errors.New("the message cannot be applied without mail")

// DeliverDirectly applies a message of an account that cannot send mail to the recipient's calendar, if it is a
// room's answer, a cancellation for a room, or from RequestRooms. Otherwise it returns ErrNeedsMail. It can be repeated.
func (s *Service) DeliverDirectly(ctx context.Context, open Opener, a *Announcement, m itip.Message, to covey.Address) error {
	bound := a.people[to.Key()]
	fromRoom := m.Method == itip.Reply && s.rooms().Has(a.owner.ID)
	toRoom := s.rooms().Has(bound.account) && (m.Method == itip.Cancel || a.audience == toRooms)
	allowed := fromRoom || toRoom || a.Actor == Administrator
	if bound.account == 0 || !allowed || !feature.RoomUpdates.On(s.cfg.Directory.Level()) {
		return ErrNeedsMail
	}
	return s.deliver(ctx, open, a.owner, m, bound)
}

func (s *Service) deliver(ctx context.Context, open Opener, from directory.Account, m itip.Message, to binding) error {
	recipient, err := s.accountOf(ctx, to)
	if err != nil {
		return err
	}
	if (viewpoint{s, from}).isPending(recipient.Address) || (viewpoint{s, recipient}).isPending(from.Address) {
		return ErrNeedsMail
	}
	mail := Mail{Owner: recipient, Data: m.Calendar.Encode(), Received: s.cfg.Now()}
	_, err = s.Receive(ctx, open(recipient), mail, Sender{From: m.From, Account: from.ID, direct: &from})
	return err
}

// CloseRoom declines the upcoming bookings of a removed room in the calendars of their local organizers, who
// get a notice and pass it on to their guests. The room's own copies stay, because it may be recovered. It does
// nothing for other accounts, and can be repeated.
func (s *Service) CloseRoom(ctx context.Context, open Opener, room directory.Account) error {
	if !feature.RoomUpdates.On(s.cfg.Directory.Level()) {
		return nil
	}
	calendars, err := open(room).List(ctx, collection.Calendar)
	if err != nil {
		return err
	}
	if r, err := collection.RoomOf(ctx, calendars); err != nil || r.Address.IsZero() {
		return err
	}
	var failure error // one organizer's shard must not hold up the others
	err = s.eachUpcoming(ctx, calendars, func(ctx context.Context, _ *collection.Collection, o collection.Object) error {
		cal, people, err := s.parseObject(ctx, room, o)
		if err != nil {
			return err
		}
		if len(o.Private) == 0 { // it was imported, and the address no longer leads to the room
			people[room.Address.Key()] = bindingOf(room)
		}
		messages, err := itip.Messages(itip.Change{Old: cal, Me: people.match(room), Now: s.cfg.Now(), Roster: &itip.Roster{}})
		for _, m := range messages {
			if m.Method != itip.Reply {
				continue
			}
			err := s.deliver(ctx, open, room, m, people[m.To[0].Key()])
			if !errors.Is(err, ErrGone) && !errors.Is(err, ErrNeedsMail) {
				failure = cmp.Or(failure, err)
			}
		}
		return err
	})
	return cmp.Or(err, failure)
}

// FreeRooms calls ReviewRoom for the rooms in the upcoming meetings of a removed account, and returns the total.
func (s *Service) FreeRooms(ctx context.Context, open Opener, removed directory.Account) (canceled int, _ error) {
	calendars, err := open(removed).List(ctx, collection.Calendar)
	if err != nil {
		return 0, err
	}
	rooms := make(map[binding]bool)
	err = s.eachUpcoming(ctx, calendars, func(ctx context.Context, _ *collection.Collection, o collection.Object) error {
		cal, people, err := s.parseObject(ctx, removed, o)
		if err != nil || itip.PartOf(cal, people.match(removed)).Role != itip.Organizer {
			return err
		}
		for _, bound := range people {
			if s.rooms().Has(bound.account) {
				rooms[bound] = true
			}
		}
		return nil
	})
	for bound := range rooms {
		room, roomErr := s.accountOf(ctx, bound)
		if roomErr == nil {
			var n int
			n, roomErr = s.ReviewRoom(ctx, open(room), room)
			canceled += n
		}
		err = cmp.Or(err, roomErr)
	}
	return canceled, err
}

// ReviewRoom cancels a room's upcoming bookings whose organizer has been removed. It sends nothing, and returns
// their number. An account that is only missing from SQL or LDAP keeps its bookings, because a wrong filter must
// not free all rooms.
func (s *Service) ReviewRoom(ctx context.Context, store *collection.Store, room directory.Account) (canceled int, _ error) {
	level := s.cfg.Directory.Level()
	if !feature.RoomUpdates.On(level) {
		return 0, nil
	}
	calendars, err := store.List(ctx, collection.Calendar)
	if err != nil {
		return 0, err
	}
	err = s.eachUpcoming(ctx, calendars, func(ctx context.Context, c *collection.Collection, o collection.Object) error {
		people := participants{} // an imported meeting has none, and its organizer may not have an account yet
		cal, err := ical.Parse(o.Data)
		if err := cmp.Or(err, people.decode(o.Private)); err != nil {
			return err
		}
		organizer, _ := itip.OrganizerOf(cal)
		removed, err := s.cfg.Directory.Removed(people[organizer.Key()].account) // false if the replica is behind
		if !removed || !itip.CancelCopy(cal, s.cfg.Now().Truncate(time.Second)) {
			return err
		}
		fields, err := decodePrivate(o.Private)
		if err != nil {
			return err
		}
		put := collection.Put{Key: c.Key, Name: o.Name, Data: cal.Encode(), If: collection.IfETag(o.ETag()), IgnoreQuota: true}
		put.ScheduleTag = scheduleTag(put.Data)
		put.Seal = fields.seal(level)
		if _, err := store.Put(ctx, put); err != nil {
			return err
		}
		canceled++
		return nil
	})
	return canceled, err
}
