package calendars

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/itip"
	"github.com/covey-mail/covey/internal/damage"
)

// An AlarmQuery selects the occurrences whose alarms are wanted.
type AlarmQuery struct {
	Range   ical.Range
	Before  time.Time         // at least one alarm must be earlier
	Zone    *time.Location    // for dates and floating times
	Reserve func(int64) error // is called with the size of each object before it is read
}

// An Alarmed is an occurrence with alarms.
type Alarmed struct {
	ical.Instance
	Calendar, Name string
	Triggers       []time.Time
}

// OwnVersion returns a text that changes whenever one of the user's own calendars does. It reads no events.
func (u *User) OwnVersion(ctx context.Context) (string, error) {
	list, err := u.store.List(ctx, collection.Calendar)
	sum := sha256.New()
	for _, c := range list {
		fmt.Fprintln(sum, c.Name, c.Token())
	}
	return fmt.Sprintf("%.12x", sum.Sum(nil)), err
}

// EachAlarmed calls fn for the occurrences in the user's own calendars that ring. It skips objects that cannot
// be read or expanded, so that one of them does not silence the rest. The calendar's views report those.
func (u *User) EachAlarmed(ctx context.Context, q AlarmQuery, fn func(Alarmed)) error {
	list, err := u.store.List(ctx, collection.Calendar)
	if err != nil {
		return err
	}
	for _, c := range list {
		entries, err := c.Entries(ctx)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if e.Type != collection.Event || !e.MayOverlap(q.Range.Start, q.Range.End) {
				continue
			}
			err := u.alarmedIn(ctx, c, e, q, fn)
			unusable := errors.Is(err, collection.ErrNoObject) || damage.IsBadItem(err) || errors.Is(err, covey.Invalid)
			if err != nil && !unusable {
				return err
			}
		}
	}
	return nil
}

func (u *User) alarmedIn(ctx context.Context, c *collection.Collection, e *collection.Entry, q AlarmQuery, fn func(Alarmed)) error {
	if err := q.Reserve(e.Size); err != nil {
		return err
	}
	o, err := c.Read(ctx, e)
	if err != nil {
		return err
	}
	cal, err := parseStored(o)
	if err != nil {
		return err
	}
	timeline := ical.NewTimeline(cal, ical.InLocation(q.Zone))
	instances, err := timeline.Instances(q.Range)
	if err != nil {
		return err
	}
	var silent func(*ical.Component) bool // it takes a lookup for each guest, which most objects do not need
	for _, in := range instances {
		if err := ctx.Err(); err != nil {
			return err
		}
		triggers := timeline.Triggers(in)
		if !slices.ContainsFunc(triggers, q.Before.After) {
			continue
		}
		if silent == nil {
			role, err := u.s.cfg.Meetings.Role(ctx, u.account, o)
			if err != nil {
				return err
			}
			silent = itip.Silent(cal, func(address covey.Address) bool { return address == role.Address })
		}
		if !silent(in.Component) {
			fn(Alarmed{in, c.Name, e.Name, triggers})
		}
	}
	return nil
}

// Personal reports whether new events get the user's default reminder. In a team's calendar it would ring
// on every editor's phone. The default calendar stays personal even if the user shares it.
func (c *Calendar) Personal() bool {
	if c.Shared {
		return false
	}
	covers := func(s directory.CalendarShare) bool { return s.Calendar == "" || s.Calendar == c.Key.Name }
	return c.Key.Name == collection.DefaultName || !slices.ContainsFunc(c.user.s.rights.SharesOf(c.Owner.ID), covers)
}
