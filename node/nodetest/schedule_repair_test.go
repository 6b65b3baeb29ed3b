package nodetest

import (
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// recoverOn continues the cluster on one node, without --force. In a pair, that is a takeover.
func (s *historySchedule) recoverOn(n *Node) {
	s.t.Logf("recover on node %d", n.number)
	pair := s.main != nil
	MustRun(s.t, n, ops.ClusterRecover, admin.RecoverRequest{Takeover: pair, Start: true})
	if err := awaitFailure(n); !errors.Is(err, node.ErrRestart) {
		s.t.Fatalf("node %d stopped with %v", n.number, err)
	}
	n.Start()
	s.recoveries++
	if pair {
		s.main = n
	}
}

// rejoin merges the mail of a stopped node twice, and starts it. Neither merge may bring back what the
// users have deleted before it.
func (s *historySchedule) rejoin(n, survivor *Node) {
	for range 2 {
		s.use(survivor)
		report, err := node.Rejoin(s.t.Context(), n.Config, node.RejoinOptions{})
		if err != nil || len(report.Problems) > 0 {
			s.t.Fatalf("rejoin node %d: %+v, %v", n.number, report, err)
		}
		s.t.Logf("rejoin node %d: %d merged", n.number, report.Merged)
	}
	n.Start()
}

func (s *historySchedule) replace(old covey.NodeID, by *Node) {
	finishMove(s.others(by)[0], ops.NodeReplace, admin.NodeRequest{Node: old.String(), By: by.Name()})
}

func (s *historySchedule) remove(standby covey.NodeID) {
	finishMove(s.main, ops.NodeRemove, admin.NodeRequest{Node: standby.String()})
}
