package console

import (
	"cmp"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type compactionPage struct {
	admin.Compaction
	Running bool
}

func (v *request) showCompaction() error {
	c, err := call(v, ops.CompactStatus, admin.CompactRequest{})
	if err != nil {
		return err
	}
	running := slices.ContainsFunc(c.Nodes, func(n admin.NodeCompaction) bool { return n.State == admin.CompactRunning })
	return v.showLive("cluster-compact", "Compaction", compactionPage{c, running})
}

func (v *request) startCompaction() error {
	req, what := admin.CompactRequest{Erase: v.field("erase") != ""}, "Compaction"
	if req.Erase {
		what = "Erasure"
	}
	c, err := call(v, ops.CompactStart, req)
	if err != nil {
		return err
	}
	var skipped []string
	for _, n := range c.Nodes {
		if n.State == admin.CompactUnreachable {
			skipped = append(skipped, cmp.Or(n.Hostname, n.Node))
		}
	}
	if len(skipped) > 0 {
		return v.done("/cluster/compact", what+" was started, but not on "+strings.Join(skipped, ", ")+". Run it again when all nodes can be reached.")
	}
	return v.done("/cluster/compact", what+" was started. The table shows the progress and the result. You can close this page.")
}

func (v *request) stopCompaction() error {
	if _, err := call(v, ops.CompactStop, admin.CompactRequest{}); err != nil {
		return err
	}
	return v.done("/cluster/compact", "The nodes were asked to stop. The table shows the result.")
}
