package calendars

import (
	"context"
	"slices"
	"time"

	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
)

const maxConflicts = 5

// A Conflict is an event that makes the user busy during a proposed one.
type Conflict struct {
	Title string
	Start time.Time // of its first overlap
}

// Conflicts returns the earliest few events in the user's own calendars that overlap the instances of the
// event with a UID, which are ordered by start. It counts what Busy counts.
func (u *User) Conflicts(ctx context.Context, uid string, instances []ical.Instance, zone *time.Location) (found []Conflict, _ error) {
	if len(instances) == 0 {
		return nil, nil
	}
	list, err := u.store.List(ctx, collection.Calendar)
	if err != nil {
		return nil, err
	}
	last := slices.MaxFunc(instances, func(a, b ical.Instance) int { return a.End.Compare(b.End) })
	b := busyTimes{s: u.s, period: ical.Range{Start: instances[0].Start.In(zone), End: last.End}}
	b.observe = func(o collection.Object, periods []ical.Busy) {
		start, ok := firstOverlap(instances, periods)
		if !ok {
			return
		}
		if info, _ := ical.Describe(o.Data); info.UID != uid { // a stored object is valid
			found = append(found, Conflict{info.Title, start})
			slices.SortStableFunc(found, func(a, b Conflict) int { return a.Start.Compare(b.Start) })
			found = found[:min(len(found), maxConflicts)]
		}
	}
	for _, listed := range list {
		if err := b.addCalendar(ctx, &Calendar{Owner: u.account, user: u, listed: listed}); err != nil {
			return found, err
		}
	}
	return found, nil
}

// firstOverlap compares two lists that are ordered by start.
func firstOverlap(instances []ical.Instance, periods []ical.Busy) (time.Time, bool) {
	for len(instances) > 0 && len(periods) > 0 {
		switch in, busy := instances[0], periods[0]; {
		case !in.End.After(busy.Start):
			instances = instances[1:]
		case !busy.End.After(in.Start):
			periods = periods[1:]
		case busy.Start.After(in.Start):
			return busy.Start, true
		default:
			return in.Start, true
		}
	}
	return time.Time{}, false
}
