package replica

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/simnet"
)

// backUp copies the disk of a node that is down. The function returned puts the copy back.
func (p *peer) backUp() (putBack func()) {
	disk, had := p.disk.Clone(), slices.Clone(p.machines)
	return func() {
		p.disk = disk.Clone()
		for i, m := range had {
			if p.machines[i] = nil; m != nil {
				p.machines[i] = m.reopened(p.disk)
			}
		}
	}
}

// backUpOnline is backUp with a restart around it.
func (p *peer) backUpOnline() (putBack func()) {
	p.shutDown()
	defer p.start()
	return p.backUp()
}

func (p *peer) startRestoring() {
	p.prepare()
	p.host.BeginRestore()
	p.run()
}

// survey does for a while what the nodes do in a restore: each tells its group 0 about the copies
// of the others, and waits for all that are down and not given up on.
func (c *cluster) survey(d time.Duration, givenUp ...covey.NodeID) {
	const interval = 250 * time.Millisecond
	for ; d > 0; d -= interval {
		for _, p := range c.nodes {
			if p.up.Load() == nil {
				continue
			}
			var s Survey
			for _, id := range c.others(p.id) {
				if up := c.node(id).up.Load(); up == nil && !slices.Contains(givenUp, id) {
					s.Waiting = append(s.Waiting, id)
				} else if up != nil {
					if r, err := up.host.Report(0); err == nil {
						s.Reports = append(s.Reports, r)
					}
				}
			}
			p.host.SetSurvey(0, s)
		}
		advance(c.t, interval)
	}
}

func (c *cluster) wantNoLeader() {
	c.t.Helper()
	for _, p := range c.nodes {
		if p.leads(0) {
			c.t.Fatalf("node %d leads although a copy is missing", p.id)
		}
	}
}

// wantRestored checks that all running replicas have finished the restore and hold the commands.
func (c *cluster) wantRestored(commands ...string) {
	c.t.Helper()
	c.agree(0)
	for _, p := range c.nodes {
		if p.up.Load() == nil {
			continue
		}
		if s := p.status(0); s.Restoring || s.Fault != nil {
			c.t.Errorf("node %d: %+v", p.id, s)
		}
		wantCommands(c.t, p.machines[0], commands...)
	}
}

// write commits commands, waits until all running replicas have them, and returns them.
func (c *cluster) write(prefix string, n int) (commands []string) {
	for i := range n {
		commands = append(commands, fmt.Sprint(prefix, i))
	}
	c.leader(0, c.all()...).mustPropose(0, commands...)
	c.agree(0)
	return commands
}

func (c *cluster) shutDown() {
	for _, p := range c.nodes {
		if p.up.Load() != nil {
			p.shutDown()
		}
	}
}

// Whatever the ages of the copies and the order of the starts, nobody is elected before all have
// reported, and then nothing is lost that any copy has.
func TestRestoreInAnyOrder(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			n := 3 + 2*int(seed%2)
			c := newCluster(t, seed, n, n, 1)
			var want []string
			var backups []func()
			for _, i := range r.Perm(n) {
				want = append(want, c.write(fmt.Sprintf("before %d-", i), 1+r.IntN(3))...)
				backups = append(backups, c.nodes[i].backUpOnline())
			}
			c.shutDown()
			for _, putBack := range backups {
				putBack()
			}
			for _, i := range r.Perm(n) {
				c.wantNoLeader()
				c.nodes[i].startRestoring()
				if r.IntN(2) == 0 {
					c.survey(time.Duration(r.IntN(2500)) * time.Millisecond)
					c.nodes[i].crash(r.Uint64())
					c.nodes[i].startRestoring()
				}
				c.survey(5 * time.Second)
			}
			c.survey(15 * time.Second)
			c.wantRestored(want...)

			// Every pair must now be a real majority.
			down := c.nodes[r.IntN(n)]
			down.shutDown()
			want = append(want, c.write("after ", 3)...)
			c.leader(0, c.all()...).crash(r.Uint64())
			down.start()
			c.leader(0, c.all()...)
			c.wantRestored(want...)
			c.end()
		})
	}
}

func TestRestoreWithoutANode(t *testing.T) {
	inCluster(t, 3, 3, func(c *cluster) {
		want := c.write("a", 2)
		first := c.node(1).backUpOnline()
		want = append(want, c.write("b", 2)...)
		second := c.node(2).backUpOnline()
		c.write("only on the third ", 20)
		c.shutDown()
		first()
		second()
		c.node(1).startRestoring()
		c.node(2).startRestoring()
		c.survey(10 * time.Second)
		c.wantNoLeader()
		if s := c.node(1).status(0); !s.Restoring || !slices.Equal(s.Waiting, []covey.NodeID{3}) {
			t.Errorf("status %+v, want it to wait for node 3", s)
		}
		c.survey(5*time.Second, 3)
		c.wantRestored(want...)
		want = append(want, c.write("c", 2)...)

		c.node(3).startRestoring() // too late
		c.survey(5 * time.Second)
		c.wantForked(3)
		c.wantRestored(want...)
	})
}

// wantForked checks that a node has stopped its group, and shuts it down.
func (c *cluster) wantForked(id covey.NodeID) {
	c.t.Helper()
	p := c.node(id)
	c.waitFor("stop of the replica that is ahead", func() bool { return p.status(0).Fault != nil })
	if err := p.status(0).Fault; !strings.Contains(err.Error(), "committed entries") {
		c.t.Errorf("stopped with %v", err)
	}
	p.shutDown()
}

// Two old copies that were started without a restore elect one of them, in a term that the third
// may have seen with other entries. The third must never count as holding theirs.
func TestFollowerAheadOfItsLeader(t *testing.T) {
	for _, tc := range []struct{ elections, written int }{{0, 0}, {0, 5}, {0, 40}, {3, 0}, {3, 40}} {
		inCluster(t, 3, 3, func(c *cluster) {
			want := c.write("a", 2)
			c.shutDown()
			first, second := c.node(1).backUp(), c.node(2).backUp()
			c.start()
			for range tc.elections {
				c.leader(0, c.all()...).backUpOnline()
			}
			c.write("only on the third ", 20)
			advance(c.t, 2*time.Second) // the commit index is written
			// Stopping a node takes simulated time, in which the others must not hold an election.
			for _, p := range c.nodes {
				p.port.dead.Store(true)
			}
			for _, p := range c.nodes {
				p.crash(1)
			}
			first()
			second()
			c.node(1).start()
			c.node(2).start()
			want = append(want, c.write("b", tc.written)...)
			c.node(3).startRestoring()
			c.survey(8 * time.Second)
			c.wantForked(3)
			c.wantRestored(want...)
		})
	}
}

// A learner cannot be elected, so it sends its state to the voters.
func TestRestoreFromALearner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := prepareCluster(t, 1, 4, 3, 1)
		c.node(4).joined[0] = true
		c.start()
		if err := c.leader(0, 1, 2, 3).host.ChangeMembers(t.Context(), 0, []MemberChange{{4, Learner}}); err != nil {
			t.Fatal(err)
		}
		var want []string
		var backups []func()
		for _, p := range c.nodes {
			want = append(want, c.write(fmt.Sprint(p.id, "-"), 3)...)
			backups = append(backups, p.backUpOnline())
		}
		c.shutDown()
		for i, p := range c.nodes {
			backups[i]()
			p.startRestoring()
		}
		c.survey(15 * time.Second)
		c.wantRestored(want...)
		c.end()
	})
}

// The group grew after two of the backups, so the newest copy needs the votes of empty replicas.
func TestRestoreWithBlankVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := prepareCluster(t, 1, 3, 1, 1)
		c.node(2).joined[0], c.node(3).joined[0] = true, true
		c.start()
		second, third := c.node(2).backUpOnline(), c.node(3).backUpOnline()
		leader := c.leader(0, 1)
		leader.mustPropose(0, "a")
		for _, role := range []Role{Learner, Voter} {
			c.waitFor("change of members", func() bool {
				return leader.host.ChangeMembers(t.Context(), 0, []MemberChange{{2, role}, {3, role}}) == nil
			})
			c.agree(0)
		}
		for _, p := range c.nodes {
			p.crash(1)
		}
		second()
		third()
		for _, p := range c.nodes {
			p.startRestoring()
		}
		c.survey(10 * time.Second)
		c.wantRestored("a")
		c.end()
	})
}

// The leader still counts on what the node acknowledged after its backup.
func TestRestoreOfOneNode(t *testing.T) {
	inCluster(t, 3, 3, func(c *cluster) {
		p := c.node(c.others(c.leader(0, c.all()...).id)[0])
		putBack := p.backUpOnline()
		want := c.write("a", 5)
		p.shutDown()
		putBack()
		p.startRestoring()
		c.survey(5 * time.Second)
		c.wantRestored(want...)
	})
}

// With the setting left on, a restart neither waits for a node that is down nor deposes the leader.
func TestRestoreOfACurrentDisk(t *testing.T) {
	inCluster(t, 5, 5, func(c *cluster) {
		want := c.write("a", 2)
		leader := c.leader(0, c.all()...)
		term, others := leader.status(0).Term, c.others(leader.id)
		c.node(others[0]).shutDown()
		c.node(others[1]).shutDown()
		c.node(others[1]).startRestoring()
		c.survey(5 * time.Second)
		c.wantRestored(want...)
		if s := leader.status(0); s.Term != term {
			t.Errorf("term %d, want %d", s.Term, term)
		}
	})
}

// Answers that take longer than the interval at which the question is repeated still count.
func TestReadOnASlowNetwork(t *testing.T) {
	inCluster(t, 3, 3, func(c *cluster) {
		leader := c.leader(0, c.all()...)
		c.net.SetConditions(simnet.Conditions{MinDelay: 300 * time.Millisecond, MaxDelay: 300 * time.Millisecond})
		ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
		defer cancel()
		if err := leader.host.ReadIndex(ctx, 0); err != nil {
			t.Error(err)
		}
	})
}
