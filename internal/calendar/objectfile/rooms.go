package objectfile

import (
	"context"
	"errors"

	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/meeting"
	"github.com/covey-mail/covey/internal/damage"
)

// checkRoom sets im.isRoom.
func (im *importer) checkRoom(ctx context.Context) error {
	if !im.Rooms {
		return nil
	}
	room, err := im.store.Room(ctx)
	if damage.IsBadItem(err) { // the other collections can still be imported
		return nil
	}
	im.isRoom = err == nil && !room.Address.IsZero()
	return err
}

// roomHas reports whether the account is a room to which the organizer has already sent a meeting, as happens
// when they are imported first. That copy is the later one, in whichever calendar it is.
func (im *importer) roomHas(ctx context.Context, o object) (bool, error) {
	if !im.isRoom || o.component != "VEVENT" {
		return false, nil
	}
	calendars, err := im.store.List(ctx, collection.Calendar) // each time, because requests arrive during the import
	for _, c := range calendars {
		e, err := c.LookupUID(ctx, o.uid)
		if !errors.Is(err, collection.ErrNoObject) {
			return err == nil && e.ScheduleTag() != "", err
		}
	}
	return false, err
}

// overwrite frees the rooms of the version that it replaces.
func (im *importer) overwrite(ctx context.Context, current collection.Object, put collection.Put) error {
	if im.Rooms {
		return meeting.ReplaceImported(ctx, im.store, current, put)
	}
	_, err := im.store.Put(ctx, put)
	return err
}
