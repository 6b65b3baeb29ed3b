package storage

import (
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage/seglog"
)

func TestRecent(t *testing.T) {
	var r changeLog
	for i := range covey.UID(20) { // one message a command, ModSeq 2 to 21
		r.add(covey.ModSeq(i+2), i+1)
	}
	r.add(22, 3)
	r.add(22, 4)
	for _, c := range []struct {
		since covey.ModSeq
		want  []UIDRange
	}{
		{0, []UIDRange{{1, 20}}},
		{16, []UIDRange{{1, 20}}},
		{17, []UIDRange{{3, 4}, {17, 20}}},
		{21, []UIDRange{{3, 4}}},
		{22, nil},
	} {
		got, ok := r.since(c.since)
		if d := cmp.Diff(c.want, got); d != "" || !ok {
			t.Errorf("since %d (-want +got), known %v:\n%s", c.since, ok, d)
		}
	}
	for uid := covey.UID(100); uid < 1000; uid += 2 {
		r.add(23, uid) // one command, too large to remember
	}
	if _, ok := r.since(22); ok || len(r.changes) > maxChangeRuns {
		t.Errorf("%d runs, and what is remembered is said to be all", len(r.changes))
	}
	r.add(24, 7)
	if got, ok := r.since(23); !ok || !cmp.Equal(got, []UIDRange{{7, 7}}) {
		t.Errorf("after it: %v, known %v", got, ok)
	}
}

// What changed after any moment is found without memory of it, by few of the messages.
func TestChanged(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Path: filepath.Join(t.TempDir(), "shard")})
	rnd := rand.New(rand.NewPCG(1, 2))
	index := uint64(0)
	apply := func(c Command) {
		index++
		s.Apply([]seglog.Command{entry(index, c)})
	}
	any := func() []UIDRange {
		first := covey.UID(rnd.IntN(400))
		return []UIDRange{{first, first + covey.UID(rnd.IntN(3))}}
	}
	for range 1500 {
		switch rnd.IntN(9) {
		default:
			index++
			s.Apply([]seglog.Command{deliver(index, 1)})
		case 1, 2:
			apply(StoreFlags{Account: 1, Mailbox: 1, UIDs: any(), Op: FlagOp(rnd.IntN(3)), Flags: covey.Flags{System: covey.SystemFlags(rnd.IntN(32))}})
		case 3:
			apply(Expunge{Account: 1, Mailbox: 1, UIDs: any()})
		case 4:
			apply(Copy{Account: 1, Mailbox: 1, UIDs: any(), To: Inbox, Time: noon, Move: rnd.IntN(2) == 0})
		}
	}
	mb := s.m.t.mailbox(1)
	all := map[covey.UID]covey.ModSeq{}
	if err := s.Messages(t.Context(), Query{Mailbox: 1}, func(m *Message) error {
		all[m.UID] = m.ModSeq
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for since := range mb.HighestModSeq + 2 {
		found := s.m.t.changed(mb, since)
		n := 0
		for uid, at := range all {
			if at > since {
				n++
				if len(intersect(found, []UIDRange{{uid, uid}})) == 0 {
					t.Fatalf("changes after %d: %v without %d", since, found, uid)
				}
			}
		}
		if got := countUIDs(intersect(found, s.m.uids(1))); got != n {
			t.Fatalf("changes after %d: %d messages, want %d", since, got, n)
		}
	}
	for _, err := range s.Check(t.Context()) {
		t.Error(err)
	}
}
