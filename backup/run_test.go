package backup

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/storage"
)

var seeds = flag.Int("seeds", 1, "number of random histories in each randomized test")

func forSeeds(t *testing.T, shards, accounts int, fn func(*testing.T, *fixture)) {
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			f := newFixture(t, shards, accounts)
			f.rand = rand.New(rand.NewPCG(uint64(seed), 0))
			fn(t, f)
		})
	}
}

var errInjected = errors.New("injected failure")

// failAfter makes the store behave as if the process died after n changes. Locks still work, as
// they would after their lease.
func (s *memStore) failAfter(n int) {
	s.fail = func(_, name string) error {
		if strings.HasPrefix(name, locksPrefix) {
			return nil
		}
		if n--; n < 0 {
			return errInjected
		}
		return nil
	}
}

// Every kept run must show the cluster as it was, whatever happened in between.
func TestRandomHistory(t *testing.T) {
	forSeeds(t, 2, 6, func(t *testing.T, f *fixture) {
		want := map[string]contents{}
		for range 14 {
			for range f.rand.IntN(30) {
				f.change()
			}
			f.repo.sizes.checkpointInterval = []time.Duration{3 * time.Millisecond, time.Hour}[f.rand.IntN(2)]
			switch f.rand.IntN(8) {
			case 0:
				f.rollBack(len(f.history) - f.rand.IntN(len(f.history)/2+1))
				continue
			case 1:
				f.store.failAfter(f.rand.IntN(8))
			case 2:
				f.beforeCall = func() error { f.change(); return nil }
			case 3:
				f.store.failAfter(f.rand.IntN(20))
				_, err := f.repo.Prune(f.ctx, PruneOptions{Cluster: f.id, Keep: Retention{All: 3 * time.Hour}, Thorough: true})
				if f.store.fail = nil; err != nil && !errors.Is(err, errInjected) {
					t.Fatal(err)
				}
			}
			result, err := f.tryRun()
			switch {
			case errors.Is(err, errInjected):
			case err != nil:
				t.Fatal(err)
			case f.beforeCall != nil:
				want[result.ID] = f.backedUp(result.ID)
			default:
				want[result.ID] = f.live()
				f.expect(result.ID, want[result.ID])
			}
			f.store.fail, f.beforeCall = nil, nil
			f.advance(time.Hour)
		}
		for _, run := range must(f.repo.Runs(f.ctx)) {
			f.expect(run.ID, want[run.ID])
		}
		f.expectIntact()
	})
}

// The account changes before every request of the run, and each message must be there exactly once.
func TestMessagesThatMoveDuringRun(t *testing.T) {
	t.Parallel()
	forSeeds(t, 1, 1, func(t *testing.T, f *fixture) {
		f.deliver(1, 30, 50)
		want := f.live().bodies()
		f.beforeCall = func() error {
			for range 6 {
				f.rearrange()
			}
			return nil
		}
		for range 5 {
			if d := cmp.Diff(want, f.backedUp(must(f.tryRun()).ID).bodies()); d != "" {
				t.Fatalf("(-want +got):\n%s", d)
			}
		}
		f.beforeCall = nil
		f.run()
	})
}

func TestMessageThatLeavesQueueDuringRun(t *testing.T) {
	t.Parallel()
	for when := range 14 {
		f := newFixture(t, 2, 3)
		d := f.outgoing(2) // queued in shard 2 for account 3, which is in shard 1
		d.Outgoing = nil
		f.apply(2, d)
		f.beforeCall = func() error {
			if when--; when == -1 {
				arrival := f.delivery(d.Body.Inline, 3)
				arrival.Recipients[0].Prefix = nil
				f.apply(3, arrival)
				f.apply(2, storage.Dequeue{ID: d.ID, Accounts: []covey.AccountID{3}})
			}
			return nil
		}
		if got := f.backedUp(must(f.tryRun()).ID); len(got.bodies()) == 0 {
			t.Errorf("the message is in neither place: %v", got)
		}
	}
}

func TestBodiesAreStoredOnce(t *testing.T) {
	f := newFixture(t, 2, 4)
	for _, size := range []int{1000, 30_000} {
		text := f.text(size)
		f.apply(1, f.delivery(text, 1, 3))
		f.apply(2, f.delivery(text, 2, 4))
	}
	f.apply(1, storage.Copy{Account: 1, Mailbox: f.mailbox(1, storage.Inbox), UIDs: allUIDs, To: "Archive", Time: noon})
	f.apply(1, f.outgoing(1))
	if got := f.run(); got.NewBodies != 5 || got.Messages != 10 || got.Queued != 2 || got.Accounts != 4 || f.store.size("packs/") > 36_000 {
		t.Errorf("first run: %+v, %d bytes of bodies", got.Info, f.store.size("packs/"))
	}
	if got := f.run(); got.Written != 0 {
		t.Errorf("a run without changes wrote %d bytes of packs", got.Written)
	}
	f.move(3, storage.Inbox, "Trash", allUIDs)
	f.apply(2, storage.StoreFlags{Account: 2, Mailbox: f.mailbox(2, storage.Inbox), UIDs: allUIDs, Flags: covey.NewFlags(covey.Seen)})
	f.apply(4, storage.RenameMailbox{Account: 4, From: storage.Inbox, To: "Old", Time: noon})
	if got := f.run(); got.NewBodies != 0 {
		t.Errorf("moves and flags made the run read %d bodies", got.NewBodies)
	}
}

func TestRunAfterShardsWereAdded(t *testing.T) {
	f := newFixture(t, 3, 2)
	f.shards = 2 // the third is not open yet
	f.deliver(1, 2, 100)
	f.deliver(2, 2, 100)
	f.run()
	f.shards, f.accounts = 3, 3
	f.deliver(3, 1, 100)
	if got := f.run(); got.NewBodies != 1 || got.Messages != 5 {
		t.Errorf("the run read %d of %d messages, want 1 of 5", got.NewBodies, got.Messages)
	}
	f.expectIntact()
}

func TestCostFollowsChange(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1, 1)
	f.repo.sizes = defaultSizes()
	f.deliver(1, 1000, 30)
	first := must(f.tryRun())
	var last *RunResult
	for range 20 {
		f.deliver(1, 1, 30)
		if last = must(f.tryRun()); last.NewBodies != 1 || last.Written > 3000 {
			t.Fatalf("one message: %+v, after %d bytes for the first run", last.Info, first.Written)
		}
	}
	a := must(must(f.repo.OpenRunID(f.ctx, last.ID)).Account(f.ctx, f.account(1)))
	if n := len(a.Folders[0].pages); n > 8+3 {
		t.Errorf("the folder has %d pages", n)
	}
}

func TestReadsAreSequential(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1, 1)
	f.repo.sizes.pack, f.repo.sizes.pageMessages = 8<<20, 128
	f.deliver(1, 200, 4000)
	id := must(f.tryRun()).ID
	f.store.gets = 0
	if f.backedUp(id); f.store.gets > 12 {
		t.Errorf("%d requests for 100 blocks", f.store.gets)
	}
}

// After the rollback, every ID, MODSEQ, size and fingerprint is as before, and only the mail differs.
func TestRolledBackCluster(t *testing.T) {
	f := newFixture(t, 1, 1)
	f.deliver(1, 5, 100)
	f.run()
	snapshot := len(f.history)
	f.deliver(1, 2, 100)
	f.run()
	f.rollBack(snapshot)
	f.deliver(1, 2, 100)
	if got := f.run(); got.NewBodies != 2 {
		t.Errorf("the run read %d bodies, want only the 2 since the snapshot", got.NewBodies)
	}
}

func TestRollbackDuringRun(t *testing.T) {
	f := newFixture(t, 1, 1)
	f.deliver(1, 5, 100)
	f.store.fail = func(_, name string) error { // as if the snapshot had no mark
		if strings.HasPrefix(name, "packs/") {
			f.apply(1, storage.MarkBackup{Repository: f.repo.ID(), Time: noon})
		}
		return nil
	}
	if _, err := f.tryRun(); !errors.Is(err, covey.Conflict) || len(f.store.names(runsPrefix)) > 0 {
		t.Errorf("got %v and runs %v", err, f.store.names(runsPrefix))
	}
}

func TestClusterThatRejectsMarks(t *testing.T) {
	f := newFixture(t, 1, 1)
	f.deliver(1, 5, 100)
	f.run()
	f.deliver(1, 1, 100)
	f.cluster.Fail(func(covey.ShardID, storage.Command) error { return covey.Errorf(covey.DiskFull, "full") })
	for range 2 {
		if got := f.run(); got.NewBodies != 1 || len(got.Warnings) != 1 {
			t.Errorf("got %+v", got)
		}
	}
}

func TestUnavailableShardFailsRun(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 2, 2)
	f.deliver(1, 5, 100)
	f.deliver(2, 5, 100)
	for n := 0; ; n++ {
		left := n
		f.beforeCall = func() error {
			if left--; left < 0 {
				return covey.Errorf(covey.Unavailable, "no leader")
			}
			return nil
		}
		result, err := f.tryRun()
		if err == nil {
			f.expect(result.ID, f.live())
			return
		}
		if left := slices.Concat(f.store.names(runsPrefix), f.store.names(locksPrefix)); !errors.Is(err, covey.Unavailable) || len(left) > 0 {
			t.Fatalf("after %d requests: got %v and %v", n, err, left)
		}
	}
}

func TestInterruptedRunContinues(t *testing.T) {
	f := newFixture(t, 2, 6)
	for id := range covey.AccountID(6) {
		f.deliver(id+1, 3, 100)
	}
	f.repo.sizes.checkpointInterval = 0
	checkpoints := 0
	f.store.fail = func(op, name string) error {
		if op == "put" && strings.HasPrefix(name, checkpointsPrefix) {
			if checkpoints++; checkpoints > 4 {
				return errInjected
			}
		}
		return nil
	}
	if _, err := f.tryRun(); !errors.Is(err, errInjected) {
		t.Fatal(err)
	}
	if _, err := f.repo.OpenRun(f.ctx, time.Time{}); !errors.Is(err, covey.NotFound) {
		t.Errorf("the interrupted run can be opened: %v", err)
	}
	f.store.fail = nil
	must(f.repo.Prune(f.ctx, PruneOptions{Cluster: f.id}))
	if got := f.run(); got.NewBodies != 6 || got.Messages != 18 || len(f.store.names(checkpointsPrefix)) > 0 {
		t.Errorf("got %+v and %v, want the bodies of two accounts", got.Info, f.store.names(checkpointsPrefix))
	}
}

func TestBodyCorruptInCluster(t *testing.T) {
	f := newFixture(t, 1, 1)
	f.deliver(1, 6, 100)
	extent := must(must(f.cluster.Local(1)).Body(2))[0]
	f.cluster.Damage(extent)
	for range 2 {
		got := must(f.tryRun())
		if len(got.Lost) != 1 || got.Lost[0].Account != address(1) || got.Lost[0].UID != 2 || got.Unreadable != 1 || got.Messages != 5 {
			t.Fatalf("got %+v", got)
		}
		if c := f.backedUp(got.ID); len(c.bodies()) != 5 || !slices.Contains(slices.Collect(maps.Values(c)), damagedText) {
			t.Fatalf("got %v", c)
		}
	}
	f.cluster.Damage(extent) // repairs it
	if got := f.run(); got.NewBodies != 1 || got.Unreadable != 0 {
		t.Errorf("after the repair: %+v", got)
	}
}

func TestOriginAndScheduledCopy(t *testing.T) {
	f := newFixture(t, 1, 1)
	box := f.apply(1, storage.ImportMailbox{Account: 1, Name: "Drafts", UIDValidity: 7, Time: noon}).Mailbox
	for i, uidl := range []string{"from-dovecot", "x.2"} {
		uid := covey.UID(i + 1)
		f.apply(1, storage.Import{
			Account: 1, Mailbox: box.ID, UIDValidity: 7, UIDNext: uid, UID: uid, Time: noon, Date: noon.AddDate(-60, 0, 0), UIDL: uidl, Origin: "file\xff",
			Body: storage.Body{Inline: []byte("x"), Size: 1},
		})
	}
	d := f.outgoing(1)
	d.Rest, d.Outgoing.NotBefore, d.Outgoing.Draft = nil, noon.Add(time.Hour), &storage.Draft{Mailbox: box.ID, UID: 1, To: "Sent"}
	f.apply(1, d)
	r := must(f.repo.OpenRunID(f.ctx, f.run().ID))
	var got []string
	err := errors.Join(
		r.Messages(f.ctx, must(r.Account(f.ctx, f.account(1))).Folders[0], func(m *Message, err error) error { got = append(got, m.Origin); return err }),
		r.Outgoing(f.ctx, 1, func(m *Outgoing, _ Body) error { got = append(got, fmt.Sprint(m.Copy)); return nil }))
	if want := []string{"file\xff", fmt.Sprint(&storage.Located{Mailbox: f.mailbox(1, "Sent"), UID: 1})}; !slices.Equal(got, want) || err != nil {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

func TestOpenRunAndFindAccounts(t *testing.T) {
	f := newFixture(t, 2, 3)
	first := f.run()
	f.advance(time.Hour)
	f.accounts++
	second := f.run()
	for at, want := range map[time.Time]string{{}: second.ID, noon: first.ID, noon.Add(time.Hour - 1): first.ID, noon.Add(day): second.ID} {
		if got := must(f.repo.OpenRun(f.ctx, at)).Info().ID; got != want {
			t.Errorf("at %v: got %s, want %s", at, got, want)
		}
	}
	if _, err := f.repo.OpenRun(f.ctx, noon.Add(-1)); !errors.Is(err, covey.NotFound) {
		t.Errorf("before the first run: %v", err)
	}
	if _, err := f.repo.OpenRunID(f.ctx, "../"+configName); !errors.Is(err, covey.NotFound) {
		t.Errorf("invalid ID: %v", err)
	}
	r := must(f.repo.OpenRunID(f.ctx, second.ID))
	for _, name := range []string{"User4@Example.org", "id:4"} {
		if got := must(r.FindAccounts(f.ctx, name)); len(got) != 1 || got[0].Account != f.account(4) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
	if _, err := must(f.repo.OpenRunID(f.ctx, first.ID)).FindAccounts(f.ctx, address(4)); !errors.Is(err, covey.NotFound) {
		t.Errorf("an account that is newer than the run: %v", err)
	}
	var want, got []*directory.Dump
	err := errors.Join(f.dump(f.ctx, func(d *directory.Dump) error { want = append(want, d); return nil }),
		must(f.repo.OpenRunID(f.ctx, f.run().ID)).Directory(f.ctx, func(d *directory.Dump) error { got = append(got, d); return nil }))
	if d := cmp.Diff(want, got); d != "" || err != nil {
		t.Errorf("directory, error %v (-want +got):\n%s", err, d)
	}
}

func TestCacheKeepsLargestBlobs(t *testing.T) {
	c := refCache{limit: 256}
	for i := range uint32(5000) {
		size := uint32(1)
		if i%100 == 0 {
			size = 1000
		}
		c.put(cacheKey{1, uint64(i)}, ref{n: i, size: size})
	}
	for i := range uint32(5000) {
		if at, ok := c.get(cacheKey{1, uint64(i)}); ok && at.n != i || !ok && i%100 == 0 {
			t.Fatalf("entry %d: got %v, %v", i, at, ok)
		}
	}
	if n := len(c.sets) * cacheWays; n != c.limit {
		t.Errorf("%d entries", n)
	}
}
