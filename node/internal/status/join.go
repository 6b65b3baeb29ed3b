package status

import (
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

// addJoinWarnings reports each node of a pair that would not look for the other after losing its disk.
// The pair works until then, so this does not count against its health.
func addJoinWarnings(status *admin.Status, pair directory.Pair) {
	for _, p := range status.Peers {
		id, _ := covey.ParseNodeID(p.Node)
		partner := pair.Partner(id).String()
		i := slices.IndexFunc(status.Peers, func(other admin.Peer) bool { return other.Node == partner })
		if !p.LacksJoin || i < 0 {
			continue
		}
		status.Warnings = append(status.Warnings, admin.Finding{
			Check:   "node",
			Code:    admin.CodeJoinMissing,
			Status:  admin.FindingWarning,
			Message: fmt.Sprintf("node %s has no other node in [cluster] join, so it would create a second cluster if it started with an empty disk", admin.NodeLabel(p.Node, p.Hostname)),
			Fix:     fmt.Sprintf("on that node, set join = [%q], set secret_file to a copy of the cluster secret outside the data directory, and restart it", status.Peers[i].Address),
		})
	}
}
