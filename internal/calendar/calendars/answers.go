package calendars

import (
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/eventedit"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/itip"
	"github.com/covey-mail/covey/internal/calendar/meeting"
)

// ErrExternal means that a meeting is organized on another server.
var ErrExternal = errors.New("the organizer is not local")

// An Invitation is one occurrence in a guest's copy of a meeting.
type Invitation struct {
	Object   collection.Object
	Instance ical.Instance
	Zone     *time.Location // that gave Instance
}

// OrganizersVersion returns the organizer's event for an invitation, which has the current answers. The user
// must be the organizer's colleague, and invited to that occurrence according to the organizer, since anyone
// can store a copy that says so. reserve is called with the memory that is needed.
func (u *User) OrganizersVersion(ctx context.Context, in Invitation, reserve func(int64) error) (*ical.Component, error) {
	address, ok := itip.Address(in.Instance.Component.Line("ORGANIZER"))
	if !ok || !meeting.IsLocal(u.s.cfg.Directory, u.account, address) {
		return nil, ErrExternal
	}
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	organizer, err := u.s.cfg.Meetings.AccountAt(ctx, in.Object, address)
	if err != nil {
		return nil, err
	}
	if !u.knows(organizer) {
		return nil, ErrNotColleague
	}
	o, err := u.organizedBy(ctx, organizer, in.Instance.Component.Line("UID").Text(), reserve)
	if err != nil {
		return nil, err
	}
	event, err := eventedit.Parse(o.Data, in.Zone)
	if err != nil {
		return nil, err
	}
	if err := event.Select(in.Instance.RecurrenceID); err != nil {
		return nil, err
	}
	occurrence := ical.NewCalendar()
	occurrence.Children = []*ical.Component{event.Component}
	o.Data = occurrence.Encode()
	invited, err := u.s.cfg.Meetings.Invited(ctx, organizer, o, u.account)
	if err != nil {
		return nil, err
	}
	if !invited {
		return nil, itip.ErrNotInvited
	}
	return event.Component, nil
}

func (u *User) organizedBy(ctx context.Context, organizer directory.Account, uid string, reserve func(int64) error) (collection.Object, error) {
	list, err := u.reach(ctx, organizer)
	if err != nil {
		return collection.Object{}, err
	}
	for _, c := range list {
		o, err := readUID(ctx, c, uid)
		if errors.Is(err, collection.ErrNoObject) {
			continue
		}
		if err != nil {
			return o, err
		}
		if err := reserve(2 * ical.ParseMemory(len(o.Data))); err != nil {
			return o, err
		}
		role, err := u.s.cfg.Meetings.Role(ctx, organizer, o)
		if err != nil || role.Role == itip.Organizer {
			return o, err
		}
	}
	return collection.Object{}, collection.ErrNoObject
}
