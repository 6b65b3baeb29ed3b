package nodetest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// historySteps is the number of faults in a schedule. A cluster remembers only its last three takeovers,
// so after more of them the first copies could not rejoin.
const historySteps = 3

// A historySchedule brings nodes back from the past, and repairs the cluster as the manual says. All
// replicas are alike before each fault, so some disk holds every acknowledged message.
type historySchedule struct {
	schedule
	main       *Node // nil unless the cluster is a pair
	recoveries int   // including takeovers
	copies     []diskCopy
	inboxes    []*inboxRecord
}

// Nodes are reverted to any earlier copy of their disks, started after their exclusion, and emptied. After
// each repair, no acknowledged message is missing, duplicated or back from deletion, and no UID has named
// two messages under the current UIDVALIDITY. Every third seed has three nodes, and the others a pair.
func TestHistorySchedules(t *testing.T) {
	for _, seed := range scheduleSeeds(t, 1, 3, 32) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			if *schedules != 0 {
				t.Parallel()
			}
			s := newHistorySchedule(t, seed)
			for range historySteps {
				s.advance()
				faults := []func(){s.revert, s.revert, s.revert, s.revert, s.revertAndUndo, s.exclude, s.empty}
				faults[s.rand.IntN(len(faults))]()
				s.check()
			}
		})
	}
}

// Two histories that start from one copy have the same node ID and log positions, so the second merge
// must not mistake its mail for that of the first. Few seeds get there.
func TestRevertTwiceToOneCopy(t *testing.T) {
	takesLong(t)
	s := newHistorySchedule(t, 1)
	s.copyDisk(s.main)
	s.use(s.main)
	s.settle()
	for range 2 {
		s.revertTo(s.copies[0], true)
		s.check()
	}
}

func newHistorySchedule(t *testing.T, seed uint64) *historySchedule {
	nodes := 2
	if seed%3 == 0 {
		nodes = 3
	}
	c := Started(t, nodes, Options{Shards: 2, Configure: func(cfg *node.Config) {
		cfg.Limits.SegmentSize = 1 << 20 // every copy includes the preallocated space
		if seed%2 == 0 {
			cfg.Limits.LogKeep = 1
		}
	}})
	s := &historySchedule{schedule: schedule{c, t, rand.New(rand.NewPCG(seed, 1))}}
	if nodes == 2 {
		s.main = c.nodes[0]
	}
	for _, n := range c.nodes {
		s.setJoin(n)
	}
	for _, user := range Users()[:4] {
		s.inboxes = append(s.inboxes, newInboxRecord(user))
	}
	s.deliver(c.nodes[0])
	s.settle()
	return s
}

// advance copies every disk, and then makes the copies old. None of that may raise an alarm.
func (s *historySchedule) advance() {
	for _, n := range s.nodes {
		s.copyDisk(n)
	}
	s.use(s.anyNode())
	if s.main != nil && s.rand.IntN(3) == 0 {
		s.main = s.others(s.main)[0]
		s.t.Logf("switch to node %d", s.main.number)
		startSwitch(s.main, s.main)
	}
	s.settle()
	s.wantNoConflict()
}

func (s *historySchedule) deliver(n *Node) {
	for _, r := range s.inboxes {
		r.deliver(n)
	}
}

// use delivers and deletes mail. A merge does not repeat deletions, so n must be on the surviving side.
func (s *historySchedule) use(n *Node) {
	s.deliver(n)
	s.deliver(n)
	for _, r := range s.inboxes {
		r.deleteOne(n, s.rand)
	}
}

func (s *historySchedule) settle() {
	s.t.Helper()
	if s.main != nil {
		awaitSwitched(s.Cluster, s.main, s.others(s.main)[0])
	} else {
		awaitRoles(s.Cluster, s.nodes)
	}
	s.Settle()
	s.WaitFor("the replicas are alike", func() bool { return s.alike(s.nodes[0]) })
}

// alike reports whether every replica has caught up and has the same contents.
func (s *historySchedule) alike(through *Node) bool {
	list, err := Run(s.t.Context(), through, ops.Compare, admin.Empty{})
	return err == nil && !slices.ContainsFunc(list, func(c admin.Comparison) bool {
		failed := slices.ContainsFunc(c.Replicas, func(r admin.ComparedReplica) bool { return r.Error != "" })
		return c.Differ || failed || len(c.Replicas) != len(s.nodes)
	})
}

func (s *historySchedule) check() {
	s.settle()
	for _, n := range s.nodes {
		s.WaitFor("the alarm ends", func() bool { return s.conflictWarning(n) == "" })
		s.WaitFor("UIDVALIDITY is renewed", func() bool { return len(n.Status().Renewing) == 0 })
		for _, r := range s.inboxes {
			r.check(n)
		}
	}
	if s.t.Failed() {
		s.t.FailNow()
	}
}

func (s *historySchedule) anyNode() *Node { return s.nodes[s.rand.IntN(len(s.nodes))] }

func (s *historySchedule) others(n *Node) []*Node {
	return slices.DeleteFunc(s.Nodes(), func(o *Node) bool { return o == n })
}

func (s *historySchedule) setJoin(n *Node) {
	n.Config.Cluster.Join = nil
	for _, o := range s.others(n) {
		n.Config.Cluster.Join = append(n.Config.Cluster.Join, o.PeerAddr())
	}
}
