package collection

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/booking"
	"github.com/covey-mail/covey/internal/wire"
)

var roomAddress = covey.Address{Local: "room", Domain: "example.org"}

func newRoom(t *testing.T) *harness {
	h := newHarness(t, 0)
	h.want(h.SetRoom(t.Context(), roomAddress), nil)
	h.want(h.Create(t.Context(), workKey, Properties{}), nil)
	return h
}

func bookingAt(key Key, name string, hour int, lines string) Put {
	const format = "BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:%s\nDTSTART:20900301T%02d0000Z\nDURATION:PT1H\n%sEND:VEVENT\nEND:VCALENDAR\n"
	return Put{Key: key, Name: name, Data: fmt.Appendf(nil, format, name, hour, lines)}
}

func (h *harness) book(key Key, name string, hour int) error {
	_, err := h.Put(h.t.Context(), bookingAt(key, name, hour, ""))
	return err
}

func TestRoomGuardsEveryWrite(t *testing.T) {
	h, ctx := newRoom(t), t.Context()
	h.want(h.book(homeKey, "a", 10), nil)
	h.want(h.book(homeKey, "b", 10), booking.ErrRefused)
	h.want(h.book(workKey, "a", 10), booking.ErrRefused)
	h.want(h.book(workKey, "b", 11), nil)
	h.want(h.book(homeKey, "a", 11), booking.ErrRefused)
	_, err := h.Add(ctx, bookingAt(workKey, "c", 10, ""))
	h.want(err, booking.ErrRefused)

	move := Move{From: homeKey, To: workKey, FromName: "a", ToName: "a", Copy: true}
	_, err = h.Move(ctx, move)
	h.want(err, booking.ErrRefused)
	move.Copy = false
	_, err = h.Move(ctx, move)
	h.want(err, nil)

	h.want(h.Drop(ctx, workKey, ""), nil)
	h.want(h.book(homeKey, "c", 10), nil)
	all := func(Deleted) bool { return true }
	got, err := h.Undelete(ctx, all)
	h.want(got.Refusal, booking.ErrRefused)
	if want := (Recovered{Objects: 1, Collections: 1, Refused: 1, Refusal: got.Refusal}); got != want || err != nil {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
	h.want(h.Delete(ctx, homeKey, "c", nil), nil)
	got, err = h.Undelete(ctx, func(d Deleted) bool { return d.Name == "a" })
	if got.Objects != 1 || err != nil {
		t.Errorf("the refused booking: got %+v, %v, want it recovered", got, err)
	}
}

func TestRoomKeepsEarlierOverlaps(t *testing.T) {
	h, ctx := newHarness(t, 0), t.Context()
	h.want(h.SetRoom(ctx, covey.Address{}), nil)
	if h.open(homeKey).Stored() {
		t.Error("clearing an absent mark wrote to the calendar")
	}
	h.want(h.book(homeKey, "a", 10), nil)
	h.want(h.book(homeKey, "b", 10), nil)
	h.want(h.otherNode().SetRoom(ctx, roomAddress), nil)
	_, err := h.Put(ctx, bookingAt(homeKey, "b", 10, "SUMMARY:edited\n"))
	h.want(err, nil)
	h.want(h.Delete(ctx, homeKey, "b", nil), nil)
	h.want(h.book(homeKey, "b", 10), booking.ErrRefused)
	h.want(h.SetRoom(ctx, covey.Address{}), nil)
	h.want(h.book(homeKey, "b", 10), nil)
}

func TestRoomMerge(t *testing.T) {
	room, person := newRoom(t), newHarness(t, 0)
	room.want(room.book(homeKey, "a", 10), nil)
	_, err := person.Merge(t.Context(), room.Store, MergeOptions{})
	person.want(err, nil)
	person.want(person.book(homeKey, "b", 10), nil) // the mark was not copied
	person.want(person.book(homeKey, "c", 11), nil)
	report, err := room.Merge(t.Context(), person.Store, MergeOptions{})
	room.want(err, nil)
	room.want(report.Err, booking.ErrRefused)
	if report.Added != 1 || report.Failed != 1 || report.Present != 1 {
		t.Errorf("got %+v, want one added, one failed and one present", report)
	}
}

func TestRoomFindsItsAnswer(t *testing.T) {
	h := newRoom(t)
	h.want(h.book(homeKey, "a", 10), nil)
	bind := func(account uint64) []byte {
		b := wire.AppendBytes(wire.AppendBytes([]byte{BindingsVersion}, "alias"), "example.org")
		return wire.AppendInt(wire.AppendUint(b, account), 0)
	}
	for i, tt := range []struct {
		local   string
		private []byte
		want    error
	}{
		{"Room", nil, nil},
		{"alias", nil, booking.ErrRefused},
		{"alias", bind(2), booking.ErrRefused},
		{"alias", bind(1), nil},
		{"alias", wire.AppendBytes([]byte{FieldsVersion, 0}, bind(1)), nil},
	} {
		p := bookingAt(homeKey, strconv.Itoa(i), 10, "ATTENDEE;PARTSTAT=DECLINED:mailto:"+tt.local+"@example.org\n")
		p.Private = tt.private
		_, err := h.Put(t.Context(), p)
		h.want(err, tt.want)
	}
}

func TestRoomHasOneWinner(t *testing.T) {
	h := newRoom(t)
	var stored atomic.Int32
	var wg sync.WaitGroup
	for i := range 20 {
		wg.Go(func() {
			err := h.otherNode().book([]Key{homeKey, workKey}[i%2], strconv.Itoa(i), 10)
			if err == nil {
				stored.Add(1)
			} else if !errors.Is(err, booking.ErrRefused) {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if got := stored.Load(); got != 1 {
		t.Errorf("got %d bookings, want 1", got)
	}
}

func TestRoomZoneCannotMoveBookings(t *testing.T) {
	h := newRoom(t)
	setZone := func(name string) error {
		return h.SetProperties(t.Context(), homeKey, func(p *Properties) error {
			p.TimeZone = "BEGIN:VCALENDAR\nBEGIN:VTIMEZONE\nTZID:" + name + "\nEND:VTIMEZONE\nEND:VCALENDAR\n"
			return nil
		})
	}
	h.want(h.book(homeKey, "evening", 20), nil)
	h.want(setZone("Asia/Tokyo"), nil)
	const allDay = "BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:day\nDTSTART;VALUE=DATE:20900301\nEND:VEVENT\nEND:VCALENDAR\n"
	_, err := h.Put(t.Context(), Put{Key: workKey, Name: "day", Data: []byte(allDay)})
	h.want(err, nil)
	h.want(setZone("Europe/Berlin"), ErrRoomZone)
	h.want(setZone("Asia/Seoul"), nil)
}

// propertyReads counts how often properties are looked up.
type propertyReads struct {
	Backend
	count int
}

func (b *propertyReads) FirstUnseen(ctx context.Context, id covey.MailboxID) (covey.UID, error) {
	b.count++
	return b.Backend.FirstUnseen(ctx, id)
}

func TestGuardSharesReadOfProperties(t *testing.T) {
	h := newRoom(t)
	h.want(h.SetRoom(t.Context(), covey.Address{}), nil)
	reads := &propertyReads{Backend: h.backend}
	_, err := Open(reads).Put(t.Context(), bookingAt(homeKey, "a", 10, ""))
	if reads.count != 1 || err != nil {
		t.Errorf("got %d reads and %v, want 1", reads.count, err)
	}
}
