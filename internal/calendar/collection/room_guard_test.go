package collection

import (
	"context"
	"fmt"
	"io"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/booking"
	"github.com/covey-mail/covey/storage"
)

// interrupted runs a function before each call that a booking makes to the shard.
type interrupted struct {
	Backend
	before func()
}

func (b interrupted) Collections(ctx context.Context) ([]storage.Mailbox, error) {
	b.before()
	return b.Backend.Collections(ctx)
}

func (b interrupted) FirstUnseen(ctx context.Context, id covey.MailboxID) (covey.UID, error) {
	b.before()
	return b.Backend.FirstUnseen(ctx, id)
}

func (b interrupted) Messages(ctx context.Context, id covey.MailboxID, uids storage.UIDRange, fn func(*storage.Message) error) error {
	b.before()
	return b.Backend.Messages(ctx, id, uids, fn)
}

func (b interrupted) Body(ctx context.Context, id covey.BodyID) ([]byte, error) {
	b.before()
	return b.Backend.Body(ctx, id)
}

func (b interrupted) Write(ctx context.Context, cmd storage.WriteObjects, body io.Reader) error {
	b.before()
	return b.Backend.Write(ctx, cmd, body)
}

// createdKey is a calendar that the rival creates for its booking.
var createdKey = Key{Calendar, "created"}

// A bookingRace has two nodes book a room for the same hour. The rival always writes first.
type bookingRace struct {
	mine, rival Key
	cached      bool // this node has read the calendars before
	reader      bool // a request on this node reads them right after the rival's write
}

func TestRoomRejectsABookingThatIsOvertakenAtAnyStep(t *testing.T) {
	for _, mine := range []Key{homeKey, workKey} {
		for _, rival := range []Key{homeKey, workKey, createdKey} {
			for _, race := range []bookingRace{{}, {cached: true}, {reader: true}, {cached: true, reader: true}} {
				race.mine = mine
				race.rival = rival
				name := fmt.Sprintf("%s after %s, cached %v, reader %v", mine.Name, rival.Name, race.cached, race.reader)
				t.Run(name, func(t *testing.T) {
					step := 1
					for race.overtakeAt(t, step) {
						step++
					}
				})
			}
		}
	}
}

// overtakeAt stores the rival's booking before the given backend call of this node's booking. It returns false
// if there are not that many calls.
func (r bookingRace) overtakeAt(t *testing.T, step int) bool {
	rival := newRoom(t)
	rival.want(rival.book(homeKey, "earlier", 9), nil)
	rival.want(rival.book(workKey, "later", 11), nil)
	node := rival.otherNode()
	if r.cached {
		node.readIdleCalendars()
	}
	calls := 0
	store := node.service.Open(interrupted{node.backend, func() {
		calls++
		if calls != step {
			return
		}
		if r.rival == createdKey {
			rival.want(rival.Create(t.Context(), createdKey, Properties{}), nil)
		}
		rival.want(rival.book(r.rival, "rival", 10), nil)
		if r.reader {
			node.readIdleCalendars()
		}
	}})
	_, err := store.Put(t.Context(), bookingAt(r.mine, "mine", 10, ""))
	if calls < step {
		node.want(err, nil)
		return false
	}
	if err == nil {
		t.Fatalf("the room is booked twice if the rival comes before call %d", step)
	}
	node.want(err, booking.ErrRefused)
	return true
}

// readIdleCalendars brings the node's indexes up to date, except for one that the interrupted booking has
// locked. A real reader would wait for that one.
func (h *harness) readIdleCalendars() {
	calendars, err := h.List(h.t.Context(), Calendar)
	h.want(err, nil)
	account, shard := h.backend.Owner()
	for _, c := range calendars {
		x := h.service.cache.get(indexKey{account, shard, c.box.ID, c.box.UIDValidity})
		if !x.mu.TryLock() {
			continue
		}
		x.mu.Unlock()
		_, err := c.Entries(h.t.Context())
		h.want(err, nil)
	}
}
