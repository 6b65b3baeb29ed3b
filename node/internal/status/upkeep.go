package status

import (
	"cmp"

	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/upkeep"
)

// upkeepFindings describes the database checks that a node has skipped or failed.
func upkeepFindings(p admin.Peer, r upkeep.Report) (list []admin.Finding) {
	for _, text := range r.Warnings {
		list = append(list, admin.Finding{
			Check:   "node",
			Status:  admin.FindingWarning,
			Message: "on " + cmp.Or(p.Hostname, p.Node) + ", " + text,
			Fix:     "Covey retries by itself; if this persists, run covey check on that node",
		})
	}
	return list
}
