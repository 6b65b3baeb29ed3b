package replica

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/durabletest"
	"github.com/covey-mail/covey/internal/testenv/simnet"
)

const pairGroups = 2

// inPair runs a test with node 1 as the only voter of two groups, and node 2 as its partner.
func inPair(t *testing.T, seed uint64, fn func(main, standby *peer)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := prepareCluster(t, seed, 2, 1, pairGroups)
		defer c.end()
		main, standby := c.node(1), c.node(2)
		standby.joined = slices.Repeat([]bool{true}, pairGroups)
		for _, p := range c.nodes {
			p.prepareInPair()
			p.run()
		}
		for id := range covey.ShardID(pairGroups) {
			c.leader(id, main.id).mustPropose(id, "first")
			if err := main.host.ChangeMembers(t.Context(), id, []MemberChange{{standby.id, Learner}}); err != nil {
				t.Fatal(err)
			}
		}
		main.awaitInSync()
		fn(main, standby)
	})
}

func (p *peer) partner() *peer { return p.c.node(3 - p.id) }

func (p *peer) prepareInPair() {
	p.c.cfg.Partner = func() covey.NodeID { return p.partner().id }
	p.prepare()
}

func (p *peer) awaitInSync() {
	p.c.t.Helper()
	p.c.waitFor("sync", func() bool { return p.host.Pair().InSync })
}

func (p *peer) wantAlone() {
	p.c.t.Helper()
	if s := p.host.Pair(); s.InSync || !s.Alone {
		p.c.t.Errorf("node %d reports %+v, want it alone", p.id, s)
	}
}

func TestPairWaitsForFsync(t *testing.T) {
	inPair(t, 1, func(main, standby *peer) {
		t := main.c.t
		release := standby.gate.hold(0)
		defer release()
		done := make(chan error, 1)
		go func() { done <- main.propose(0, time.Minute, "held") }()
		advance(t, 1500*time.Millisecond)
		if len(done) > 0 {
			t.Error("the proposal returned before the partner's fsync")
		}
		wantCommands(t, main.machines[0], "first")
		release()
		if err := <-done; err != nil || !main.host.Pair().InSync {
			t.Errorf("error %v, state %+v", err, main.host.Pair())
		}
	})
}

// The main node waits once for all groups, and waits again when the partner has caught up.
func TestPairContinuesAlone(t *testing.T) {
	for name, fail := range map[string]func(*peer) (repair func()){
		"frozen disk": func(p *peer) func() { return p.gate.hold(0) },
		"full disk": func(p *peer) func() {
			p.disk.Inject(durabletest.Fault{Op: durabletest.Write, Err: errNoSpace, Times: -1})
			return p.disk.Heal
		},
		"partition": func(p *peer) func() {
			p.c.net.Cut(p.id, p.partner().id)
			return p.c.net.Heal
		},
		"power cut": func(p *peer) func() {
			p.crash(1)
			return func() { p.prepareInPair(); p.run() }
		},
	} {
		t.Run(name, func(t *testing.T) {
			inPair(t, 1, func(main, standby *peer) {
				t := main.c.t
				repair := fail(standby)
				began := time.Now() // virtual time
				main.mustPropose(0, "waits")
				waited := time.Since(began)
				main.wantAlone()
				for i := range 20 {
					advance(t, time.Second)
					began = time.Now()
					if main.mustPropose(1, fmt.Sprint(i)); time.Since(began) > 0 {
						t.Errorf("proposal %d waited for %v", i, time.Since(began))
					}
				}
				if waited < 1800*time.Millisecond || waited > 2200*time.Millisecond {
					t.Errorf("the first proposal waited for %v, want 2s", waited)
				}
				main.wantAlone()
				repair()
				main.awaitInSync()
				defer standby.gate.hold(0)()
				wantKind(t, "proposal after the return", main.propose(1, time.Second, "waits again"), covey.Unknown)
			})
		})
	}
}

// Under constant load, the partner never has the latest entry until entries wait for it.
func TestPairResumesUnderLoad(t *testing.T) {
	inPair(t, 1, func(main, standby *peer) {
		defer loadPair(main.c, new(sync.Map))()
		release := standby.gate.hold(0)
		main.c.waitFor("timeout", func() bool { return main.host.Pair().Alone })
		release()
		main.awaitInSync()
	})
}

func TestRestartedMainIsNotInSync(t *testing.T) {
	inPair(t, 1, func(main, standby *peer) {
		standby.shutDown()
		main.mustPropose(0, "one copy")
		main.crash(1)
		main.prepareInPair()
		main.run()
		for range 100 {
			if advance(main.c.t, 50*time.Millisecond); main.host.Pair().InSync {
				main.c.t.Fatal("in sync with a partner that is down")
			}
		}
		standby.prepareInPair()
		standby.run()
		main.awaitInSync()
		main.c.agree(0)
		wantCommands(main.c.t, standby.machines[0], "first", "one copy")
	})
}

// A group that has stopped on the main node cannot send the partner what it lacks.
func TestStoppedGroupIsNotInSync(t *testing.T) {
	inPair(t, 1, func(main, standby *peer) {
		standby.shutDown()
		main.mustPropose(0, "one copy")
		g, _ := main.host.group(0)
		g.fail(errDisk)
		standby.prepareInPair()
		standby.run()
		main.c.waitFor("return of the partner", func() bool { return !main.host.Pair().Alone })
		if advance(main.c.t, time.Second); main.host.Pair().InSync {
			main.c.t.Error("in sync, although the partner lacks a command")
		}
	})
}

// loadPair proposes to both groups at both nodes until stop is called. It stores each acknowledged
// command in acked, with its group.
func loadPair(c *cluster, acked *sync.Map) (stop func()) {
	var stopped atomic.Bool
	var clients sync.WaitGroup
	for _, p := range c.nodes {
		for id := range covey.ShardID(pairGroups) {
			clients.Go(func() {
				for i := 0; !stopped.Load(); i++ {
					command, pause := fmt.Sprint(p.id, id, i), 100*time.Millisecond
					if up := p.up.Load(); up != nil && propose(c.t, up.host, id, 5*time.Second, command) == nil {
						acked.Store(command, id)
						pause = 5 * time.Millisecond
					}
					<-time.After(pause)
				}
			})
		}
	}
	return func() { stopped.Store(true); clients.Wait() }
}

// stepTo takes one step toward making a node the only voter of every group, as package reconcile does.
func (c *cluster) stepTo(main *peer) (done bool) {
	ctx, cancel := context.WithTimeout(c.t.Context(), 100*time.Millisecond)
	defer cancel()
	old := main.partner()
	done = true
	for id := range covey.ShardID(pairGroups) { // a step that fails is repeated
		switch {
		case old.leads(id) && len(old.status(id).Voters) == 1:
			_ = old.host.ChangeMembers(ctx, id, []MemberChange{{main.id, Voter}})
		case old.leads(id):
			_ = old.host.TransferLeader(ctx, id, main.id)
		case main.leads(id) && len(main.status(id).Voters) == 2:
			_ = main.host.ChangeMembers(ctx, id, []MemberChange{{old.id, Learner}})
		case main.leads(id):
			continue
		}
		done = false
	}
	return done
}

// confirmed returns the index that a node's partner has applied in each group that it leads, if it
// reports that they are in sync.
func (p *peer) confirmed() map[covey.ShardID]uint64 {
	synctest.Wait()
	other, applied := p.partner(), map[covey.ShardID]uint64{}
	for _, g := range other.host.Status() {
		if g.Leader == other.id && other.host.Pair().InSync {
			applied[g.Group] = g.Applied
		}
	}
	return applied
}

func (p *peer) wantLogged(indexes map[covey.ShardID]uint64) {
	p.c.t.Helper()
	for id, want := range indexes {
		if last, err := p.log.Group(id).LastIndex(); err != nil || last < want {
			p.c.t.Errorf("group %d is in sync at %d, but the log of node %d ends at %d (%v)", id, want, p.id, last, err)
		}
	}
}

// cutAndCompare cuts a node's power, and checks that its disk has kept what was confirmed. It returns
// the number of groups that it compared.
func (p *peer) cutAndCompare(seed uint64) int {
	confirmed := p.confirmed()
	p.crash(seed)
	p.prepareInPair()
	p.wantLogged(confirmed)
	p.run()
	return len(confirmed)
}

// TestPairSimulation runs a pair under load, with switches, power cuts, frozen disks and a lossy
// network. It takes the flags of TestSimulation.
func TestPairSimulation(t *testing.T) {
	t.Parallel()
	first, last := uint64(1), *simSeeds
	switch {
	case *simSeed != 0:
		first, last = *simSeed, *simSeed
	case last == defaultSeeds:
		last = 4
	}
	compared := 0
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			inPair(t, seed, func(main, _ *peer) { compared += simulatePair(main, seed) })
		})
	}
	if last > first && compared == 0 {
		t.Error("no disk was compared")
	}
}

func simulatePair(main *peer, seed uint64) (compared int) {
	c, random := main.c, rand.New(rand.NewPCG(seed, 0))
	c.fsync = 8 * time.Millisecond // from each node's next start, so that power cuts find unsynced writes
	var acked sync.Map
	stop := sync.OnceFunc(loadPair(c, &acked))
	defer stop()
	for range 30 {
		p, repair := c.nodes[random.IntN(2)], func() {}
		switch random.IntN(8) {
		case 0, 1:
			main = main.partner()
		case 2:
			repair = p.gate.hold(0)
		case 3:
			c.net.Cut(p.id, p.partner().id)
			repair = c.net.Heal
		case 4:
			c.net.SetConditions(simnet.Conditions{MinDelay: time.Millisecond, MaxDelay: time.Duration(1+random.IntN(100)) * time.Millisecond, Loss: random.Float64() / 10})
		}
		for range random.IntN(30) {
			c.stepTo(main)
			advance(c.t, time.Duration(random.IntN(300))*time.Millisecond)
			for _, p := range c.nodes {
				p.wantLogged(p.confirmed())
			}
		}
		repair()
		if random.IntN(2) == 0 {
			compared += c.nodes[random.IntN(2)].cutAndCompare(random.Uint64())
		}
	}
	c.waitFor("end of the switch", func() bool { return c.stepTo(main) })
	stop()
	main.awaitInSync()
	var applied [pairGroups]map[string]int
	for id := range applied {
		applied[id] = map[string]int{}
		for _, command := range c.agree(covey.ShardID(id)).Commands {
			applied[id][command]++
		}
	}
	for command, id := range acked.Range {
		if n := applied[id.(covey.ShardID)][command.(string)]; n != 1 {
			c.t.Errorf("acknowledged command %q was applied %d times", command, n)
		}
	}
	return compared
}
