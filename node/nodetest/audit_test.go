package nodetest

import (
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// The audit log is the same on every node, and the CLI works without it when there is no quorum.
func TestAuditLogIsReplicatedOrLocal(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{})
	nodes := c.Nodes()
	MustRun(t, nodes[0], ops.TokenCreate, admin.TokenRequest{Name: "ci", Role: admin.ReadOnly})
	recorded := func(n *Node) bool {
		page := MustRun(t, n, ops.AuditList, admin.AuditRequest{Target: "ci"})
		return len(page.Entries) == 1 && page.Entries[0].Outcome == "ok"
	}
	c.WaitFor("the entry to reach another node", func() bool { return recorded(nodes[2]) })

	nodes[0].Kill()
	nodes[1].Kill()
	// The operation runs, and finds that no backup is set up.
	if _, err := Run(t.Context(), nodes[2], ops.BackupKeys, admin.Empty{}); admin.Temporary(err) {
		t.Errorf("without a quorum: %v", err)
	}
	if !nodes[2].Logged("replicated=false") || !recorded(nodes[2]) {
		t.Error("without a quorum, the call was not logged locally or the audit log cannot be read")
	}
}
