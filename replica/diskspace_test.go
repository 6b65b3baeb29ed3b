package replica

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
)

// manners are what the Config of one node has of its own.
type manners struct{ yield, hold func(covey.ShardID) bool }

// always is a Config.Yield.
func always(covey.ShardID) bool { return true }

// Who leaves leading to others is not elected while another can be, however the leader goes.
func TestYield(t *testing.T) {
	for seed := range uint64(6) {
		synctest.Test(t, func(t *testing.T) {
			c := prepareCluster(t, seed, 3, 3, 1)
			c.node(3).yield = always
			c.start()
			leader := c.leader(0, c.all()...)
			for i := range 6 {
				if leader.id == 3 {
					t.Errorf("round %d: the node leads that leaves it to others", i)
				}
				leader.crash(seed)
				if i%2 == 0 { // its links broke, and both know
					for _, id := range c.others(leader.id) {
						c.node(id).host.Suspect(leader.id)
					}
				}
				next := c.leader(0, c.others(leader.id)...)
				next.mustPropose(0, fmt.Sprint("round ", i))
				leader.start()
				c.agree(0) // else the log decides who can lead
				leader = next
			}
			c.end()
		})
	}
}

// Where all leave it to others, one leads all the same; and so does the only one that has
// everything that was acknowledged.
func TestYieldInVain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := prepareCluster(t, 1, 3, 3, 1)
		for _, p := range c.nodes {
			p.yield = always
		}
		c.start()
		c.leader(0, c.all()...).mustPropose(0, "all leave it to others")
		for _, p := range c.nodes {
			p.yield = nil
		}
		c.node(3).yield = always
		for _, p := range c.nodes {
			p.shutDown()
			p.start()
		}
		leader := c.leader(0, 1, 2)
		behind := c.node(3 - leader.id)
		behind.crash(1)
		leader.mustPropose(0, "two have it")
		leader.crash(1)
		behind.start()
		c.leader(0, 3).mustPropose(0, "node 3 leads")
		leader.start()
		c.agree(0)
		c.end()
	})
}

// A replica that takes no entries costs the others nothing, hears how far they are, votes,
// and catches up when it takes them again.
func TestHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var holds atomic.Bool
		c := prepareCluster(t, 1, 3, 3, 1)
		c.node(3).hold = func(covey.ShardID) bool { return holds.Load() }
		c.start()
		c.leader(0, c.all()...).mustPropose(0, "before")
		c.agree(0)
		if p := c.leader(0, c.all()...); p.id == 3 {
			if err := p.host.TransferLeader(t.Context(), 0, 1); err != nil {
				t.Fatal(err)
			}
		}
		leader := c.leader(0, 1, 2)
		holds.Store(true)
		for i := range 50 {
			leader.mustPropose(0, fmt.Sprint("meanwhile ", i))
		}
		advance(t, time.Minute)
		wantCommands(t, c.node(3).machines[0], "before")
		if s, want := c.node(3).status(0), leader.status(0); s.Heard != want.Committed || s.Applied >= s.Heard || s.Leader != leader.id {
			t.Errorf("the replica that takes nothing: %+v; want it to have heard of %d", s, want.Committed)
		}
		for _, f := range leader.status(0).Followers {
			if !f.Active {
				t.Errorf("node %d does not answer", f.Node)
			}
		}
		holds.Store(false)
		c.agree(0)

		// Its vote decides, and what it is sent then it must have.
		holds.Store(true)
		leader.mustPropose(0, "two have it")
		leader.crash(1)
		holds.Store(false)
		c.leader(0, 3-leader.id).mustPropose(0, "by its vote")
		leader.start()
		c.agree(0)
		c.end()
	})
}

// A replica without room for a copy gets none, also when it has begun to take one in. It costs its
// leader neither copies that nobody comes for nor a log that is never cut, and gets one when there
// is room.
func TestRefuse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Uint64 // the node without room
		c := prepareCluster(t, 1, 3, 3, 1)
		c.log.Keep, c.cfg.CheckpointEvery = -1, time.Second
		c.cfg.Refuse = func(_ covey.ShardID, node covey.NodeID) bool { return uint64(node) == full.Load() }
		c.start()
		leader, behind := copying(c)
		full.Store(uint64(behind.id))
		c.waitFor("the end of the copy", func() bool { return !behind.status(0).Receiving })
		advance(t, 2*time.Minute) // until what was open is closed
		asked := len(behind.port.requests())
		leader.machines[0].mu.Lock()
		made, open := leader.machines[0].made, len(leader.machines[0].copies)
		leader.machines[0].mu.Unlock()
		if open > 0 {
			t.Errorf("%d copies are open for a replica that takes none", open)
		}
		c.fill(leader, 50)
		advance(t, 10*time.Minute)
		leader.machines[0].mu.Lock()
		more := leader.machines[0].made - made
		leader.machines[0].mu.Unlock()
		if n := len(behind.port.requests()) - asked; more > 1 || n > 0 {
			t.Errorf("in ten minutes without room %d copies were made, and %d chunks asked for", more, n)
		}
		if behind.machines[0].Installed() != nil {
			t.Error("a replica without room has taken in a copy")
		}
		full.Store(0)
		c.agree(0)
		c.end()
	})
}

// A disk that was full for a moment delays a snapshot by seconds. One that stays too small is
// tried only every two minutes.
func TestSnapshotAfterNoSpace(t *testing.T) {
	for failures, wantInstalled := range map[int]bool{quickFullRetries: true, quickFullRetries + 1: false} {
		inTruncating(t, 3, 3, func(c *cluster) {
			leader := c.leader(0, c.all()...)
			behind := c.node(c.others(leader.id)[0])
			behind.crash(0)
			c.fill(leader, 50)
			behind.machines[0].noSpace = failures
			behind.start()
			advance(c.t, 90*time.Second)
			if installed := behind.machines[0].Installed() != nil; installed != wantInstalled {
				c.t.Errorf("90 s after %d failures: installed is %t", failures, installed)
			}
			c.agree(0)
		})
	}
}
