package storage

import (
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage/seglog"
)

// deliverHeading is like deliver, for a message with threading data.
func deliverHeading(index uint64, a covey.AccountID, h message.Heading) seglog.Command {
	return entry(index, Deliver{
		ID: covey.DeliveryID{Node: 1, Seq: index}, Time: noon, Confirmed: []covey.DeliveryID{{Node: 1, Seq: index - 1}},
		Recipients: []Recipient{{Account: a, Mailbox: Inbox}}, Heading: h.Encode(), Summary: []byte("s"), Body: Body{Inline: []byte("x"), Size: 1},
	})
}

// Two accounts grow past the staging limit and shrink below it again, while replies and duplicates
// refer to staged and merged IDs. The in-memory tables, which stage nothing, are the reference.
func TestStagingChangesNoConversation(t *testing.T) {
	t.Parallel()
	const limit, ids = 2 * mergeBatch, 1000
	cfg := Config{Path: filepath.Join(t.TempDir(), "shard"), CacheBytes: limit * stagedBytes}
	s, want := open(t, cfg), OpenMemory(Config{}).(*shard)
	apply := func(c seglog.Command) {
		s.Apply([]seglog.Command{c})
		want.Apply([]seglog.Command{c})
	}
	rnd := rand.New(rand.NewPCG(1, 2))
	someID := func() message.Key { return message.Key(1 + rnd.IntN(ids)) }
	compare := func() {
		t.Helper()
		for _, err := range s.Check(t.Context()) {
			t.Error(err)
		}
		d := s.m.t.(*database)
		if rows := int(d.query("SELECT count(*) FROM known_new").scalar()); rows != d.staged.rows || rows == 0 || rows > limit+1 {
			t.Fatalf("%d IDs are staged and %d counted, want 1 to %d", rows, d.staged.rows, limit+1)
		}
		for i := range 2 * ids {
			a, id := covey.AccountID(1+i%2), message.Key(1+i/2)
			if got, want := d.lookupMessageID(a, id), want.m.t.lookupMessageID(a, id); got != want {
				t.Fatalf("ID %d of account %d is in conversation %d, want %d", id, a, got, want)
			}
		}
	}
	for range 2 {
		for range 900 {
			h := message.Heading{ID: someID()}
			if rnd.IntN(4) == 0 {
				h.Parents = []message.Key{someID(), someID()}
			}
			apply(deliverHeading(s.Applied()+1, covey.AccountID(1+rnd.IntN(2)), h))
		}
		compare()
		for a := covey.AccountID(1); a <= 2; a++ {
			mb, err := s.Mailbox(a, Inbox)
			if err != nil {
				t.Fatal(err)
			}
			apply(entry(s.Applied()+1, Expunge{Account: a, Mailbox: mb.ID, UIDs: []UIDRange{{1, mb.UIDNext - limit/2}}}))
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		s = open(t, cfg)
		compare()
	}
}

func TestStagingSharesPages(t *testing.T) {
	t.Parallel()
	const indexed, added = 30_000, 1000
	pages := func(limit int) int {
		s := open(t, Config{Path: filepath.Join(t.TempDir(), "shard")})
		s.Apply([]seglog.Command{deliver(1, 1)})
		d := s.m.t.(*database)
		d.staged.limit, d.account(1).messages = limit, indexed
		d.change("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n WHERE i < ?) INSERT INTO known SELECT 1, i << 48, i, NULL FROM n").int(indexed).run()
		rnd := rand.New(rand.NewPCG(1, 2))
		add := func(n int) int {
			for range n {
				d.indexMessageID(1, message.Key(rnd.Uint64N(indexed<<48)), 1)
			}
			return d.commit(s.m)
		}
		add(3 * added)
		return add(added)
	}
	if staged, direct := pages(2*added), pages(indexed+1); staged == 0 || staged > direct/2 {
		t.Errorf("%d IDs changed %d pages with staging and %d without, want at most half", added, staged, direct)
	}
}

func TestBurstIsCheckpointedEarly(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		accounts uint64
		interval time.Duration // between readings of the clock
		want     uint64        // commands that survive a crash
	}{
		{"one mailbox", 1, 0, burstCommands},
		{"many mailboxes", burstMailboxes + 1, 0, 0},
		{"low rate", 1, 5 * time.Millisecond, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			now := noon
			s := open(t, Config{Path: filepath.Join(t.TempDir(), "shard"), Clock: func() time.Time { now = now.Add(c.interval); return now }})
			for i := range uint64(burstCommands + 1) {
				s.Apply([]seglog.Command{deliver(i+1, covey.AccountID(1+i%c.accounts))})
			}
			if got, frames := surviving(t, s), s.m.t.(*database).frames; got != c.want || frames != 0 {
				t.Errorf("a crash leaves %d commands, with %d pages not checkpointed; want %d and 0", got, frames, c.want)
			}
		})
	}
}
