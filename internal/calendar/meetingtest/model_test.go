package meetingtest

import (
	"flag"
	"fmt"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/testenv/servertest"
)

var (
	firstSeed = flag.Uint64("meetings.seed", 1, "the first history")
	seeds     = flag.Uint64("meetings.seeds", 0, "the number of histories (default 100; 1,000 in the long tests; 50 with -short or -race)")
	steps     = flag.Int("meetings.steps", usualSteps, "the length of a history, without its extra steps")
	shown     = flag.Int("meetings.show", 3, "the number of failures to shrink and print")
	trace     = flag.Bool("meetings.trace", false, "print the messages and calendars of those failures")
)

func histories(quick bool) uint64 {
	info, ok := debug.ReadBuildInfo()
	race := ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
	switch {
	case *seeds > 0:
		return *seeds
	case race || testing.Short():
		return 50
	case quick:
		return 100
	}
	return 1000
}

func TestEveryoneHasTheSameMeeting(t *testing.T) {
	playHistories(t, meetings(), histories(servertest.Quick()), func(h History, w *world) error { return h.Run(w) })
}

func playHistories(t *testing.T, g generator, count uint64, run func(History, *world) error) {
	defer debug.SetGCPercent(debug.SetGCPercent(1000)) // the heap is tiny, so collections would be constant
	w := newWorld(t)
	fails := func(h History) bool { return run(h, w.reset()) != nil }
	var failed []uint64
	for i := range count {
		seed := *firstSeed + i
		h := g.generate(seed, *steps)
		if !fails(h) {
			continue
		}
		failed = append(failed, seed)
		if len(failed) <= *shown {
			h = h.Shrink(fails)
			w.trace = *trace
			t.Errorf("-meetings.seed %d: %v", seed, run(h, w.reset()))
			w.trace = false
		}
	}
	if len(failed) > 0 {
		t.Errorf("%d of %d histories disagree, first %v", len(failed), count, failed[:min(len(failed), 100)])
	}
}

// These histories reach orders of late mail that the first 1,000 do not.
func TestRareHistories(t *testing.T) {
	w := newWorld(t)
	rare := []uint64{
		2059, 3134, 3590, 3976, 4985, 5409, 5432, 5455, 5737, 6561, 7431, 7880, 8579, 11135, 11950, 15530, 15557, 15781,
		14603, 20742, 22211, 24542, 28241, 32078, 37168, 39734, 40769, 41123, 41201, 45520, 45743, 47791, 52876,
		57560, 59746, 60398, 63690, 56194, 56989, 61537, 66470, 75281, 76262, 77315, 78823, 91183,
	}
	plain := meetings()
	plain.extra = nil
	for _, seed := range rare {
		if err := plain.generate(seed, usualSteps).Run(w.reset()); err != nil {
			t.Errorf("seed %d without its extra steps: %v", seed, err)
		}
	}
}

// A lossyWorld loses the mail to one user.
type lossyWorld struct {
	*world
	victim User
}

func (w lossyWorld) Settle(seed uint64) error {
	w.must(w.emptyOutboxes())
	w.inFlight = slices.DeleteFunc(w.inFlight, func(m mail) bool { return m.to == w.victim })
	return w.world.Settle(seed)
}

func TestLostMailIsFoundAndShrunk(t *testing.T) {
	w := newWorld(t)
	for victim, want := range map[User]int{Bob: 1, Organizer: 2} {
		fails := func(h History) bool { return h.Run(lossyWorld{w.reset(), victim}) != nil }
		found := false
		for seed := uint64(1); seed <= 20 && !found; seed++ {
			h := Generate(seed)
			found = fails(h) && len(h.Shrink(fails)) == want
		}
		if !found {
			t.Errorf("without mail to %s, no history fails in %d steps", victim, want)
		}
	}
}

// show traces a message, which may be nil, and the user's calendar.
func (w *world) show(u *user, what string, message []byte) {
	if !w.trace {
		return
	}
	fmt.Fprintf(w.t.Output(), "%s %s %s\n", u.Address.Local, what, abridge(message))
	list, err := u.store.List(w.ctx, collection.Calendar)
	w.must(err)
	for _, c := range list {
		entries, err := c.Entries(w.ctx)
		w.must(err)
		for _, e := range entries {
			o, err := c.Read(w.ctx, e)
			w.must(err)
			fmt.Fprintf(w.t.Output(), "  has %s %s\n", e.Name, abridge(o.Data))
		}
	}
}

var boilerplate = regexp.MustCompile(`(?s:BEGIN:VTIMEZONE.*END:VTIMEZONE)|(?m:^(BEGIN:VCAL|END|VERSION|PRODID|SUMMARY|DESCRIPTION|DTEND|LAST-MOD|X-COVEY-CHANGE).*\n)|` +
	`mailto:|@example.org|X-COVEY-|PARTSTAT=|;RSVP=TRUE|;SCHEDULE-STATUS=...`)

// abridge returns one line for each event.
func abridge(data []byte) string {
	text := boilerplate.ReplaceAllString(strings.ReplaceAll(string(data), "\r\n ", ""), "")
	return strings.NewReplacer("\r\n", " ", "BEGIN:VEVENT", "\n   ").Replace(text)
}
