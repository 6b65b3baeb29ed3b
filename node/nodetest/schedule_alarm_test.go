package nodetest

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

const (
	olderDiskReason = "is older than the state the cluster last saw"
	conflictLogLine = "another node has a different history"
)

// conflictWarning returns a node's warning about a node with another history, or "".
func (s schedule) conflictWarning(n *Node) string {
	for _, w := range n.Status().Warnings {
		if w.Code == "history_conflict" {
			return w.Message
		}
	}
	return ""
}

func (s schedule) wantNoConflict() {
	s.t.Helper()
	for _, n := range s.nodes {
		if warning := s.conflictWarning(n); warning != "" {
			s.t.Fatalf("false alarm on node %d: %s", n.number, warning)
		}
	}
}

// wantNoConflictLogged also finds an alarm that has cleared itself.
func (s schedule) wantNoConflictLogged() {
	for _, n := range s.nodes {
		if n.Logged(conflictLogLine) {
			s.t.Errorf("false alarm: node %d has logged %q", n.number, conflictLogLine)
		}
	}
}

func (s schedule) awaitConflict(n *Node) {
	s.t.Helper()
	s.WaitFor(fmt.Sprintf("node %d reports a conflict", n.number), func() bool { return s.conflictWarning(n) != "" && n.Logged(conflictLogLine) })
}

// wantRolledBack checks that a reverted member and the others all name the cause.
func (s *historySchedule) wantRolledBack(n *Node, refusal string) {
	if !strings.Contains(refusal, olderDiskReason) {
		s.t.Errorf("node %d refuses with %q, want %q", n.number, refusal, olderDiskReason)
	}
	for _, o := range s.others(n) {
		s.awaitConflict(o)
		s.WaitFor("the node is listed as refused", func() bool {
			return slices.ContainsFunc(o.Status().Peers, func(p admin.Peer) bool { return p.Node == n.Name() && p.State == "refused" })
		})
	}
}

func (s *historySchedule) tryStart(n *Node) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), waitTimeout)
	defer cancel()
	return n.TryStart(ctx)
}

// startLast starts a node from the past while the cluster is reachable, and returns its refusal. A main
// node must not get as far as opening its ports.
func (s *historySchedule) startLast(n *Node, main bool) string {
	n.StandbyTimeout = waitTimeout / 2 // a slow partner must not count as unreachable
	err := s.tryStart(n)
	n.StandbyTimeout = 0
	if err != nil {
		return err.Error()
	}
	if main {
		s.t.Fatalf("node %d has started as the main node, although its partner knows better", n.number)
	}
	return s.awaitVerdict(n)
}

// awaitExit waits until a node stops by itself, and returns why.
func (s *historySchedule) awaitExit(n *Node) string {
	s.t.Helper()
	return fmt.Sprint(awaitFailure(n))
}

// awaitVerdict returns why a running node from the past refuses to serve, or "" once it has caught up.
func (s *historySchedule) awaitVerdict(n *Node) (refusal string) {
	s.t.Helper()
	s.WaitFor("the node catches up or refuses to serve", func() bool {
		select {
		case <-n.running().Failed():
			refusal = s.awaitExit(n)
			return true
		default:
		}
		health, err := Run(s.t.Context(), n, ops.NodeHealth, admin.Empty{})
		if strings.Contains(health.Reason, olderDiskReason) || strings.Contains(health.Reason, "removed") {
			refusal = health.Reason
			return true
		}
		return err == nil && health.Reason == "" && s.alike(n)
	})
	return refusal
}
