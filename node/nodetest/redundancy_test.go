package nodetest

import (
	"slices"
	"strconv"
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func wantFinding(t *testing.T, n *Node, code admin.Code) {
	t.Helper()
	findings := MustRun(t, n, ops.DiagnoseNode, admin.Empty{}).Findings
	if !slices.ContainsFunc(findings, func(f admin.Finding) bool { return f.Code == code && f.Status == admin.FindingWarning }) {
		t.Errorf("node %s has no warning %s: %+v", n.Name(), code, findings)
	}
}

// waitForCopies waits until the status and the metrics of the nodes show the given redundancy.
func waitForCopies(t *testing.T, nodes []*Node, copies, failures, short int) {
	t.Helper()
	for _, n := range nodes {
		WaitFor(t, "node "+n.Name()+" counts "+strconv.Itoa(copies)+" copies", func() bool {
			s := n.Status()
			r := s.Redundancy
			return r != nil && r.Copies == copies && r.Failures == failures && len(r.Short) == short && (len(s.Problems) > 0) == (short > 0) &&
				metric(t, n, "covey_mail_copies") == float64(copies) && metric(t, n, "covey_node_failures_tolerated") == float64(failures) &&
				metric(t, n, "covey_shards_under_replicated") == float64(short)
		})
	}
}

// Two nodes that joined before there were standbys are not a pair, even after an upgrade.
func TestTwoNodesHaveOneCopy(t *testing.T) {
	beside(t)
	c := New(t, Options{Shards: 2})
	first, second := c.Node(), c.Node()
	first.Level = directory.LevelStandby - 1
	first.Start()
	second.Start()
	c.Settle()
	waitForCopies(t, c.Nodes(), 1, 0, 2)
	wantFinding(t, second, admin.CodeTooFewNodes)
	waitForProblem(t, second, "mail has one copy")
	waitForProblem(t, second, "upgrade both nodes to this version, then run `covey cluster pair`")
	first.Stop()
	first.Level = 0
	first.Start()
	waitForProblem(t, second, "mail; run `covey cluster pair`")
	MustRun(t, first, ops.ClusterSet, admin.Settings{Replicas: new(1)})
	waitForCopies(t, c.Nodes(), 1, 0, 0)
}

func TestRedundancyFollowsFailures(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Shards: 2})
	waitForCopies(t, c.Nodes(), 3, 1, 0)
	c.Nodes()[0].Kill()
	waitForCopies(t, c.Nodes()[1:], 2, 0, 2)
	wantFinding(t, c.Nodes()[1], admin.CodeCopiesMissing)
	c.Nodes()[0].Start()
	waitForCopies(t, c.Nodes(), 3, 1, 0)
}
