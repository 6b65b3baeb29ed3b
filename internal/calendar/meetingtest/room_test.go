package meetingtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/testenv/servertest"
)

func TestEveryBookingHasTheRoomToItself(t *testing.T) {
	playHistories(t, bookings(), histories(servertest.Quick()), func(h History, w *world) error {
		if err := h.Run(w); err != nil {
			return err
		}
		return w.checkNoTitleLeaks()
	})
}

func (w *world) checkNoTitleLeaks() error {
	for _, m := range w.delivered {
		text := strings.ReplaceAll(string(m.data), "\r\n ", "")
		others := strings.ReplaceAll(text, titleOf(m.to), "")
		if m.to != Room && m.to != Guest && strings.Contains(others, titleOf("")) {
			return fmt.Errorf("%s learns the title of another booking:\n%s", m.to, text)
		}
	}
	return nil
}

func TestRoomOracleFindsFaults(t *testing.T) {
	w := newWorld(t)
	finds := func(want string, faulty func() World) {
		t.Helper()
		for seed := range uint64(200) {
			err := GenerateBookings(seed).Run(faulty())
			if err != nil && strings.Contains(err.Error(), want) {
				return
			}
		}
		t.Errorf("no history fails with %q", want)
	}
	finds("which is free", func() World { return lossyWorld{w.reset(), Room} })
	finds("which does not want it", func() World { return lossyWorld{w.reset(), Room} })
	finds("but ann sees", func() World { return lossyWorld{w.reset(), Ann} })
	w.setRoom(false)
	finds("booked twice", func() World { return w.reset() })
	finds("although its time is taken", func() World { return w.reset() })
}

// These histories reach orders of late mail that the first 1,000 do not.
func TestRareBookings(t *testing.T) {
	w := newWorld(t)
	for _, seed := range []uint64{302013, 401600, 502934} {
		if err := GenerateBookings(seed).Run(w.reset()); err != nil {
			t.Errorf("-meetings.seed %d: %v", seed, err)
		}
	}
}
