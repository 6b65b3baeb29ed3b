package replica

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/durabletest"
)

func bulkyCommand(i int) string { return fmt.Sprint(i, strings.Repeat("x", 256<<10)) }

// A follower whose disk is stalled buffers a bounded amount, keeps its leader, and catches up.
func TestStalledFollowerShedsEntries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const limit = 2 * MaxCommand
		c := prepareCluster(t, 1, 3, 3, 1)
		c.cfg.MaxInboundBytes = limit
		c.cfg.MaxInflightBytes = 4 * limit // as many groups have together
		c.start()
		leader := c.leader(0, c.all()...)
		leader.mustPropose(0, "first")
		c.agree(0)
		changes := c.leaderChanges()
		follower := c.node(c.others(leader.id)[0])
		release := follower.gate.hold(0)
		for i := range 40 {
			leader.mustPropose(0, bulkyCommand(i))
		}
		advance(t, 5*time.Second)
		if got := follower.host.unwritten.Load(); got == 0 || got > limit {
			t.Errorf("the follower buffers %d bytes, want some and at most %d", got, limit)
		}
		release()
		c.agree(0)
		if got := c.leaderChanges(); got != changes {
			t.Errorf("%v leader changes", got-changes)
		}
		c.end()
	})
}

// The limit on proposals is for all groups together, and lets small commands pass.
func TestProposalsAreBoundedOverAllGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := &syncGate{FS: durabletest.NewDisk()}
		s := startSingle(t, gate, "/log", Config{MaxNodeProposalBytes: 600 << 10}, &recorder{}, &recorder{}, &recorder{})
		s.mustPropose(2, "first")
		release := gate.hold(0)
		waiting := make(chan error, 3)
		for id, command := range []string{bulkyCommand(0), bulkyCommand(1), "small"} {
			go func() { waiting <- s.propose(covey.ShardID(id), command) }()
			synctest.Wait()
		}
		wantKind(t, "third bulky proposal", s.propose(2, bulkyCommand(2)), covey.Unavailable)
		release()
		if err := errors.Join(<-waiting, <-waiting, <-waiting); err != nil {
			t.Error(err)
		}
		s.mustPropose(2, bulkyCommand(3))
		s.mustStop()
	})
}

// Followers of a busy node put up with a silence that makes idle ones elect another leader, but
// not for ever.
func TestBusyFollowersWaitLongerForTheirLeader(t *testing.T) {
	t.Parallel()
	for _, busy := range []bool{false, true} {
		inCluster(t, 3, 3, func(c *cluster) {
			leader := c.leader(0, c.all()...)
			leader.mustPropose(0, "first")
			if busy {
				for range 6 {
					leader.mustPropose(0, strings.Repeat("x", 3<<20))
				}
			}
			c.agree(0)
			silence := time.Now().Add(2300 * time.Millisecond)
			leader.crash(0) // takes simulated time, too
			advance(c.t, time.Until(silence))
			for _, id := range c.others(leader.id) {
				if waits := c.node(id).status(0).Leader == leader.id; waits != busy {
					c.t.Errorf("busy is %t: node %d waits for its leader: %t", busy, id, waits)
				}
			}
			c.leader(0, c.others(leader.id)...)
		})
	}
}
