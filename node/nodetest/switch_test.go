package nodetest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// awaitSwitched waits until a change of roles has finished and the standby is in sync.
func awaitSwitched(c *Cluster, main, standby *Node) {
	c.t.Helper()
	c.WaitFor("node "+main.Name()+" is the main node, and its standby is in sync", func() bool {
		s, err := Run(c.t.Context(), main, ops.SwitchStatus, admin.Empty{})
		return err == nil && s.InSync && s.Main == main.Name() && s.Standby == standby.Name()
	})
	c.WaitFor("the shard map and the groups agree with the roles", func() bool {
		return !slices.ContainsFunc(main.Status().Shards, func(sh admin.Shard) bool {
			return sh.Leader != main.Name() || !slices.Equal(sh.Wanted, []string{main.Name()}) ||
				!slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return r.Node == standby.Name() && r.Learner })
		})
	})
}

// startSwitch retries, because the standby falls out of sync if the machine stalls.
func startSwitch(through, main *Node) {
	through.cluster.t.Helper()
	through.cluster.WaitFor("the switch starts", func() bool {
		_, err := Run(through.cluster.t.Context(), through, ops.ClusterSwitch, admin.SwitchRequest{Main: main.Name()})
		return err == nil
	})
}

func startedPair(t *testing.T, opts Options) (c *Cluster, main, standby *Node) {
	t.Helper()
	c = Started(t, 2, opts)
	awaitSwitched(c, c.nodes[0], c.nodes[1])
	return c, c.nodes[0], c.nodes[1]
}

func checkDenied(t *testing.T, err error, text string) {
	t.Helper()
	if !errors.Is(err, covey.Denied) || !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want Denied with %q", err, text)
	}
}

func TestSwitch(t *testing.T) {
	beside(t)
	c, a, b := startedPair(t, Options{Shards: 2})
	before := identify(a, Users()[0]).validity
	load := c.Load(a, b)
	load.More(2)
	startSwitch(a, b)
	startSwitch(b, b)
	awaitSwitched(c, b, a)
	load.More(2)
	load.Check()
	load.NoFailures()
	if after := identify(b, Users()[0]).validity; after != before {
		t.Errorf("UIDVALIDITY went from %d to %d", before, after)
	}
	if !slices.ContainsFunc(MustRun(t, b, ops.AuditList, admin.AuditRequest{}).Entries, func(e admin.AuditEntry) bool {
		return e.Operation == admin.ClusterSwitch && e.Target == b.Name()
	}) {
		t.Error("the audit log does not name the new main node")
	}
	a.Kill()
	sendToAll(b, "alone")
	_, err := Run(t.Context(), b, ops.ClusterSwitch, admin.SwitchRequest{})
	checkDenied(t, err, "is not ")
}

// The procedure of docs/guides/two-servers.md, with more shards than switch at a time.
func TestPairRestartsWithoutOutage(t *testing.T) {
	takesLong(t)
	c, main, standby := startedPair(t, Options{Shards: 20})
	load := c.Load(main, standby)
	for range 2 {
		load.More(2)
		standby.Stop()
		load.More(2)
		standby.Start()
		awaitSwitched(c, main, standby)
		load.Mark()
		startSwitch(standby, standby)
		main, standby = standby, main
		awaitSwitched(c, main, standby)
		load.More(2)
		var slowest []string
		for _, b := range load.Ledgers() {
			slowest = append(slowest, b.Slowest.String())
		}
		t.Logf("slowest deliveries during the switch: %s", slowest)
	}
	load.Check()
	load.NoFailures()
}

// A switch is the remedy for a full disk on the main node, and impossible toward one.
func TestSwitchAwayFromFullDisk(t *testing.T) {
	takesLong(t)
	c, a, b := startedPair(t, Options{Shards: 2})
	a.FillDisk()
	c.WaitFor("the standby knows of the full disk", func() bool {
		return slices.ContainsFunc(b.Status().Peers, func(p admin.Peer) bool { return p.DiskFull })
	})
	startSwitch(b, b)
	c.WaitFor("the switch finishes", func() bool { return MustRun(t, b, ops.SwitchStatus, admin.Empty{}).Done })
	sendToAll(b, "after")
	_, err := Run(t.Context(), b, ops.ClusterSwitch, admin.SwitchRequest{})
	checkDenied(t, err, "is full")
}

// switchSteps is how many lines the two nodes log about the membership of a shard during a switch.
// For the promotion and for the demotion, the leader proposes the change and each node applies it.
const switchSteps = 6

// A tripwire reads the logs of both nodes, and cuts the link between them at one step of a switch.
type tripwire struct {
	c       *Cluster
	left    atomic.Int32 // steps until it trips; not armed unless positive
	tripped atomic.Bool
}

func (w *tripwire) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("membership")) && bytes.Contains(line, []byte(" shard=1 ")) && w.left.Add(-1) == 0 {
		w.c.Split(w.c.nodes[:1], w.c.nodes[1:])
		w.tripped.Store(true)
	}
	return len(line), nil
}

// An interruptedSwitch is a pair under load in which one node was killed during a switch.
type interruptedSwitch struct {
	*Cluster
	from, to, victim, survivor *Node
	load                       *Load
	validity                   uint32 // of the first user's INBOX before the switch
	alone                      bool   // the victim stopped waiting for its partner before the cut
}

func interruptSwitch(t *testing.T, step, victim int) interruptedSwitch {
	c := New(t, Options{Shards: 2})
	wire := &tripwire{c: c}
	from, to := c.Node(), c.Node()
	for _, n := range c.nodes {
		n.Config.Logger = slog.New(slog.NewTextHandler(io.MultiWriter(&n.log, wire), nil))
		n.Start()
	}
	c.AddUsers()
	awaitSwitched(c, from, to)
	s := interruptedSwitch{Cluster: c, from: from, to: to, victim: c.nodes[victim], survivor: c.nodes[1-victim]}
	s.validity = identify(from, Users()[0]).validity
	logged := len(s.victim.log.String())
	s.load = c.Load(s.survivor) // between the cut and its death, the victim could acknowledge mail alone
	s.load.More(2)
	wire.left.Store(int32(step))
	stopped := make(chan struct{})
	go func() { // the reply can be held up by the cut
		defer close(stopped)
		for !wire.tripped.Load() && t.Context().Err() == nil {
			if _, err := Run(t.Context(), from, ops.ClusterSwitch, admin.SwitchRequest{Main: to.Name()}); err == nil {
				return
			}
		}
	}()
	c.WaitFor("the switch reaches the step", wire.tripped.Load)
	s.alone = strings.Contains(s.victim.log.String()[logged:], "continuing without the standby")
	s.victim.Kill()
	c.Heal()
	<-stopped
	return s
}

func atEveryStep(t *testing.T, test func(*testing.T, interruptedSwitch)) {
	takesLong(t)
	for step := 1; step <= switchSteps; step++ {
		for victim, name := range []string{"old", "new"} {
			t.Run(fmt.Sprintf("%s main node dies at step %d", name, step), func(t *testing.T) {
				t.Parallel()
				test(t, interruptSwitch(t, step, victim))
			})
		}
	}
}

func TestSwitchResumes(t *testing.T) {
	atEveryStep(t, func(t *testing.T, s interruptedSwitch) {
		awaitDeath(s.Cluster, s.survivor, s.victim) // which tempts the planner to cancel the moves
		s.victim.Start()
		awaitSwitched(s.Cluster, s.to, s.from)
		s.load.More(2)
		s.load.Check()
		if after := identify(s.to, Users()[0]).validity; after != s.validity {
			t.Errorf("UIDVALIDITY went from %d to %d", s.validity, after)
		}
	})
}

func TestTakeoverDuringSwitch(t *testing.T) {
	atEveryStep(t, func(t *testing.T, s interruptedSwitch) {
		s.load.Stop()
		s.survivor.Kill()
		_, err := node.Recover(t.Context(), s.survivor.Config, admin.RecoverRequest{Takeover: true, Start: true})
		// After the last steps, the new main node may have finished the switch alone.
		if err != nil && (s.survivor != s.to || !strings.Contains(err.Error(), "this is the main node")) {
			t.Fatal(err)
		}
		s.survivor.Start()
		if s.alone {
			t.Skip("the machine stalled, so the lost node has acknowledged mail alone")
		}
		s.load.Check()
		sendToAll(s.survivor, "after")
	})
}

func TestReverseSwitch(t *testing.T) {
	takesLong(t)
	c, main, standby := startedPair(t, Options{Shards: 2})
	standby.Kill()
	// Nothing was written since, so the standby still counts as in sync.
	_, err := Run(t.Context(), main, ops.ClusterSwitch, admin.SwitchRequest{})
	checkDenied(t, err, "is not ")
	standby.Start()
	awaitSwitched(c, main, standby)
	load := c.Load(main, standby)
	startSwitch(main, standby)
	startSwitch(standby, main)
	awaitSwitched(c, main, standby)
	load.More(2)
	load.Check()
}

// upgraded returns two nodes that divided the shards between them under an older version.
func upgraded(t *testing.T) (c *Cluster, a, b *Node) {
	c = New(t, Options{})
	a, b = c.Node(), c.Node()
	for _, n := range c.nodes {
		n.Level = directory.LevelStandby - 1
		n.Start()
	}
	c.AddUsers()
	c.WaitFor("the shards are spread", func() bool {
		return slices.ContainsFunc(a.Status().Shards, func(sh admin.Shard) bool { return sh.Leader == b.Name() })
	})
	c.Settle()
	_, err := Run(t.Context(), a, ops.ClusterPair, admin.SwitchRequest{})
	if !admin.Temporary(err) || !strings.Contains(err.Error(), "finish the upgrade") {
		t.Fatalf("got %v, want advice to finish the upgrade", err)
	}
	for _, n := range []*Node{b, a} {
		n.Stop()
		n.Level = 0
		n.Start()
	}
	c.Settle()
	return c, a, b
}

func convert(through, main *Node) {
	through.cluster.t.Helper()
	through.cluster.WaitFor("the conversion starts", func() bool {
		_, err := Run(through.cluster.t.Context(), through, ops.ClusterPair, admin.SwitchRequest{Main: main.Name()})
		return err == nil
	})
}

func TestConvertSpreadShards(t *testing.T) {
	takesLong(t)
	c, a, b := upgraded(t)
	_, err := Run(t.Context(), a, ops.ClusterSwitch, admin.SwitchRequest{})
	checkDenied(t, err, "not a pair")
	load := c.Load(a, b)
	load.More(2)
	convert(a, b)
	convert(b, b)
	awaitSwitched(c, b, a)
	_, err = Run(t.Context(), a, ops.ClusterPair, admin.SwitchRequest{Main: a.Name()})
	checkDenied(t, err, "already a pair")
	load.More(2)
	load.Check()
	load.NoFailures()
}

func TestConvertTwoVoters(t *testing.T) {
	takesLong(t)
	c := Started(t, 5, Options{Shards: 2, Replicas: 5})
	a, b := c.nodes[0], c.nodes[1]
	_, err := Run(t.Context(), a, ops.ClusterPair, admin.SwitchRequest{})
	checkDenied(t, err, "exactly two nodes")
	c.nodes[3].Kill()
	c.nodes[4].Kill()
	awaitDeath(c, a, c.nodes[4])
	removeDead(c, a, c.nodes[3])
	removeDead(c, a, c.nodes[4])
	// The status shows the new voters while a group still needs a majority of the old ones. A later
	// commit in every group means that those changes have ended.
	awaitRoles(c, c.nodes[:3])
	load := c.Load(a, b)
	load.More(2)
	c.WaitFor("the directory commits", func() bool {
		_, err := Run(t.Context(), a, ops.UserSet, admin.UserRequest{Address: Users()[0], Quota: new(int64(1 << 30))})
		return err == nil
	})
	c.nodes[2].Kill()
	removeDead(c, a, c.nodes[2])
	convert(a, b)
	awaitSwitched(c, b, a)
	load.More(2)
	load.Check()
}

// finishMove repeats a drain, removal or replacement until it is done.
func finishMove(through *Node, op ops.Op[admin.NodeRequest, admin.NodeMove], req admin.NodeRequest) (move admin.NodeMove) {
	t := through.cluster.t
	t.Helper()
	var err error
	defer func() {
		if t.Failed() {
			t.Logf("last result of %s: %+v, %v", op, move, err)
		}
	}()
	through.cluster.WaitFor(string(op)+" is done", func() bool {
		move, err = Run(t.Context(), through, op, req)
		return err == nil && move.Done
	})
	return move
}

func TestDrainMainNode(t *testing.T) {
	takesLong(t)
	c, a, b := startedPair(t, Options{Shards: 2})
	load := c.Load(a, b)
	if move := finishMove(a, ops.NodeDrain, admin.NodeRequest{Node: a.Name()}); !move.Standby {
		t.Errorf("the drained node is not a standby: %+v", move)
	}
	awaitSwitched(c, b, a)
	_, err := Run(t.Context(), b, ops.NodeDrain, admin.NodeRequest{Node: b.Name()})
	checkDenied(t, err, "is drained")
	MustRun(t, b, ops.NodeDrain, admin.NodeRequest{Node: a.Name(), Undo: true})
	startSwitch(b, a)
	awaitSwitched(c, a, b)
	load.More(2)
	load.Check()
	load.NoFailures()
}

// eachPairMember runs a test with the main node, the standby and a dead standby as the leaving node.
func eachPairMember(t *testing.T, test func(t *testing.T, c *Cluster, leaving, staying *Node)) {
	takesLong(t)
	for _, name := range []string{"main node", "standby", "dead standby"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, staying, leaving := startedPair(t, Options{Shards: 2})
			if name == "main node" {
				staying, leaving = leaving, staying
			}
			load := c.Load(staying)
			load.More(2)
			if name == "dead standby" {
				leaving.Kill()
				awaitDeath(c, staying, leaving)
			}
			test(t, c, leaving, staying)
			load.More(2)
			load.Check()
		})
	}
}

func joinThrough(member *Node) *Node {
	n := member.cluster.Node()
	n.Config.Cluster.Join = []string{member.PeerAddr()}
	n.Start()
	return n
}

func TestRemoveFromPair(t *testing.T) {
	eachPairMember(t, func(t *testing.T, c *Cluster, leaving, staying *Node) {
		finishMove(staying, ops.NodeRemove, admin.NodeRequest{Node: leaving.Name()})
		leaving.Kill()
		awaitSwitched(c, staying, joinThrough(staying))
	})
}

func TestReplaceInPair(t *testing.T) {
	eachPairMember(t, func(t *testing.T, c *Cluster, leaving, staying *Node) {
		added := joinThrough(staying)
		finishMove(staying, ops.NodeReplace, admin.NodeRequest{Node: leaving.Name(), By: added.Name()})
		leaving.Kill()
		awaitSwitched(c, staying, added)
	})
}

// The third node has ended the pair by the time of the command.
func TestReplaceInFormerPair(t *testing.T) {
	eachPairMember(t, func(t *testing.T, c *Cluster, leaving, staying *Node) {
		added := joinThrough(staying)
		c.WaitFor("the third node votes", func() bool {
			return !slices.ContainsFunc(staying.Status().Shards, func(sh admin.Shard) bool {
				return !slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return r.Node == added.Name() && !r.Learner })
			})
		})
		if leaving.Running() { // otherwise the pair may last until the command
			awaitEndOfPair(c)
		}
		finishMove(added, ops.NodeReplace, admin.NodeRequest{Node: leaving.Name(), By: added.Name()})
		leaving.Kill()
		awaitSwitched(c, staying, added)
	})
}

// Only the replacement of one of the pair's own nodes brings the pair back.
func TestReplaceThirdNodeKeepsTwoVoters(t *testing.T) {
	takesLong(t)
	c, a, b := startedPair(t, Options{Shards: 2})
	third := joinThrough(a)
	awaitRoles(c, []*Node{a, b, third})
	awaitEndOfPair(c)
	third.Kill()
	awaitDeath(c, a, third)
	finishMove(a, ops.NodeReplace, admin.NodeRequest{Node: third.Name(), By: b.Name()})
	_, err := Run(t.Context(), a, ops.SwitchStatus, admin.Empty{})
	checkDenied(t, err, "not a pair")
	for _, sh := range a.Status().Shards[1:] {
		if len(sh.Wanted) != 2 {
			t.Errorf("shard %d has voters %v, want two", sh.ID, sh.Wanted)
		}
	}
}
