package directory

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
)

// Limits on calendar shares. They are part of what the commands do, as is maxShares.
const (
	maxCalendarSharesOf   = 1000 // per owner
	maxCalendarSharesWith = 250  // per delegate
	maxCalendarSharesIn   = 5000 // with AllColleagues, per domain
	maxCalendarName       = 255  // bytes
)

// A CalendarShare grants the delegate access to calendars of the owner. It is independent of any Share,
// is not transitive, and is removed with either account. Backups store the JSON encoding.
type CalendarShare struct {
	Owner    covey.AccountID `json:"owner"`
	Delegate covey.AccountID `json:"delegate"`
	Calendar string          `json:"calendar,omitempty"` // the name in its URL; empty for all, including future ones
	Edit     bool            `json:"edit,omitempty"`
}

// AllColleagues is the Delegate of a share with everyone who is the owner's colleague at the time of
// access. Such a share is removed when its owner is renamed into another domain. No account has this ID,
// which is the largest integer that all JSON tools preserve.
const AllColleagues covey.AccountID = 1<<53 - 1

func (s CalendarShare) withAll() bool { return s.Delegate == AllColleagues }

// ErrCalendarNotShared reports that an account has no access to a calendar.
var ErrCalendarNotShared = covey.Errorf(covey.Denied, "this calendar is not shared with you")

// Calendars records who are colleagues, and who has access to whose calendars. Lookups read the local replica.
type Calendars struct{ s *Service }

// CalendarsOf returns the calendar rights in a directory.
func CalendarsOf(s *Service) Calendars { return Calendars{s} }

func (c Calendars) submit(ctx context.Context, cmd Command) error {
	if err := feature.Collections.Require(c.s.Level()); err != nil {
		return err
	}
	return c.s.submit(ctx, cmd)
}

// SetShare creates a share or replaces its right. The caller checks that the calendar exists.
func (c Calendars) SetShare(ctx context.Context, share CalendarShare) error {
	if len(share.Calendar) > maxCalendarName {
		return covey.Errorf(covey.Invalid, "the calendar's name is longer than %d bytes", maxCalendarName)
	}
	if share.withAll() && !feature.OfficeCalendars.On(c.s.Level()) {
		return feature.OfficeCalendars.Err()
	}
	return c.submit(ctx, setCalendarShare{share})
}

// RemoveShare removes a share, whatever its right. It returns NotFound if there is none.
func (c Calendars) RemoveShare(ctx context.Context, share CalendarShare) error {
	if len(share.Calendar) > maxCalendarName {
		return errNoCalendarShare
	}
	return c.submit(ctx, removeCalendarShare{share})
}

// Forget removes the shares that name a calendar. Call it before the calendar is deleted, so that they
// cannot pass to a new one with the same name.
func (c Calendars) Forget(ctx context.Context, owner covey.AccountID, calendar string) error {
	if err := c.s.CatchUp(ctx); err != nil {
		return err
	}
	for _, share := range c.SharesOf(owner) {
		if share.Calendar != calendar {
			continue
		}
		if err := c.RemoveShare(ctx, share); err != nil && !errors.Is(err, covey.NotFound) {
			return err
		}
	}
	return nil
}

// Shares returns all shares, ordered by owner, delegate and calendar.
func (c Calendars) Shares() []CalendarShare {
	c.s.state.viewMu.Lock()
	defer c.s.state.viewMu.Unlock()
	return c.s.state.calendars.all()
}

// SharesOf returns the shares of an owner, ordered by delegate and calendar.
func (c Calendars) SharesOf(owner covey.AccountID) []CalendarShare {
	c.s.state.viewMu.Lock()
	defer c.s.state.viewMu.Unlock()
	return slices.Clone(c.s.state.calendars.byOwner[owner])
}

// SharedWith returns the shares that an account has been granted, ordered by owner and calendar. It
// includes disabled owners, which Open rejects, but no shares with AllColleagues.
func (c Calendars) SharedWith(delegate covey.AccountID) []CalendarShare {
	c.s.state.viewMu.Lock()
	defer c.s.state.viewMu.Unlock()
	return slices.Clone(c.s.state.calendars.byDelegate[delegate])
}

// OfferingTo yields the person's colleagues who have a share with AllColleagues, ordered by ID. It
// includes disabled ones, which Open rejects.
func (c Calendars) OfferingTo(person Account) iter.Seq[covey.AccountID] {
	return func(yield func(covey.AccountID) bool) {
		var owner covey.AccountID
		for c.HasColleagues(person.Address.Domain) {
			c.s.state.viewMu.Lock()
			owner = c.s.state.calendars.nextOwner(person.Address.Domain, owner)
			c.s.state.viewMu.Unlock()
			if owner == 0 {
				return
			}
			if owner != person.ID && !yield(owner) {
				return
			}
		}
	}
}

// A CalendarAccess is what one person may do with the calendars of an owner.
type CalendarAccess struct {
	Owner  Account
	Shares []CalendarShare
}

// Rights returns the rights to a calendar. If two shares cover it, the wider one counts.
func (a CalendarAccess) Rights(calendar string) (read, edit bool) {
	for _, share := range a.Shares {
		if share.Calendar == "" || share.Calendar == calendar {
			read = true
			edit = edit || share.Edit
		}
	}
	return read, edit
}

// Open returns a person's access to an owner's calendars. It returns ErrCalendarNotShared unless there is
// a share, neither account is disabled, blocked or suspended, and person is not a mailbox opened by a delegate.
func (c Calendars) Open(ctx context.Context, person Account, owner covey.AccountID) (CalendarAccess, error) {
	shares := slices.DeleteFunc(c.SharesOf(owner), func(s CalendarShare) bool { return s.Delegate != person.ID && !s.withAll() })
	hosting := Hosting{c.s}
	if len(shares) == 0 || !hosting.usable(person) || person.Delegate != nil {
		return CalendarAccess{}, ErrCalendarNotShared
	}
	a, err := c.s.ByID(ctx, owner)
	if errors.Is(err, covey.NotFound) || err == nil && !hosting.usable(a) {
		return CalendarAccess{}, ErrCalendarNotShared
	} else if err != nil {
		return CalendarAccess{}, err
	}
	// The owner may have entered the person's domain since the shares were read.
	c.s.state.viewMu.Lock()
	grantedIn := c.s.state.calendars.domains[owner]
	c.s.state.viewMu.Unlock()
	if owner == person.ID || grantedIn != a.Address.Domain || !c.AreColleagues(person, a) {
		shares = slices.DeleteFunc(shares, CalendarShare.withAll)
	}
	if len(shares) == 0 {
		return CalendarAccess{}, ErrCalendarNotShared
	}
	return CalendarAccess{a, shares}, nil
}
