package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
)

// addRepairs reports the damaged databases, and the compaction that a stopped replica blocks.
func addRepairs(status *admin.Status) {
	var blocked []string
	for _, sh := range status.Shards {
		status.Repairs = append(status.Repairs, sh.Repairs...)
		for _, r := range sh.Replicas {
			if r.Stopped && !slices.Contains(blocked, r.Node) {
				blocked = append(blocked, r.Node)
			}
		}
	}
	for _, r := range status.Repairs {
		f := explainRepair(r, labelOf(status, r.Node))
		if r.State == admin.RepairDone { // the cluster is healthy again
			status.Warnings = append(status.Warnings, f)
		} else {
			addProblem(status, f)
		}
	}
	for _, node := range blocked {
		addProblem(status, admin.Finding{
			Check:   "disk",
			Status:  admin.FindingWarning,
			Message: fmt.Sprintf("compaction is suspended on %s while it has a stopped replica, so deleted mail frees no space there", labelOf(status, node)),
		})
	}
}

// damageAdvice replaces the advice to wait for replicas, because a repair may be blocked.
const damageAdvice = "follow the advice about the damaged database"

func hasDamage(status *admin.Status) bool {
	return slices.ContainsFunc(status.Repairs, func(r admin.Repair) bool { return r.State == admin.RepairDamaged })
}

func explainRepair(r admin.Repair, node string) admin.Finding {
	subject := fmt.Sprintf("the database of shard %d on %s", r.Shard, node)
	if r.Shard == covey.DirectoryShard {
		subject = "the directory on " + node
	}
	f := admin.Finding{Check: "disk", Status: admin.FindingWarning}
	switch r.State {
	case admin.RepairDone:
		f.Message = fmt.Sprintf("%s was damaged (%s), and was repaired at %s UTC", subject, r.Cause, r.Since.UTC().Format(time.DateTime))
		f.Fix = "check that node's disk and memory"
	case admin.RepairCopying:
		f.Message = fmt.Sprintf("%s was damaged (%s), and is being replaced with a new copy", subject, r.Cause)
		f.Fix = "keep the other nodes running until that has finished"
	default:
		f.Status = admin.FindingProblem
		f.Message = fmt.Sprintf("%s is damaged (%s)", subject, r.Cause)
		f.Fix = r.Detail
	}
	return f
}

// labelOf names a node by its host name, or by its ID if that is unknown or ambiguous.
func labelOf(status *admin.Status, node string) string {
	for _, p := range status.Peers {
		namesake := func(q admin.Peer) bool { return q.Hostname == p.Hostname && q.Node != node }
		if p.Node == node && p.Hostname != "" && !slices.ContainsFunc(status.Peers, namesake) {
			return "node " + p.Hostname
		}
	}
	return "node " + node
}
