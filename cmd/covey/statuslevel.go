package main

import (
	"fmt"
	"strings"

	"github.com/covey-mail/covey/node/admin"
)

// clusterLevelText returns a line about the cluster level, or "" if the node is too old to report it.
func clusterLevelText(s admin.Status) string {
	if s.ClusterLevel == 0 {
		return ""
	}
	var older []string
	for _, p := range s.Peers {
		if p.HoldsBack {
			older = append(older, admin.NodeLabel(p.Node, oneLine(p.Hostname)))
		}
	}
	line := fmt.Sprintf("cluster level: %d", s.ClusterLevel)
	if len(older) > 0 {
		line += "; newer features are off until you upgrade " + strings.Join(older, ", ")
	}
	return line + "\n" + upgradeText(s.Upgrade)
}

// upgradeText returns a line that says how an upgrade will be finalized, or "" if there is none.
func upgradeText(u *admin.Upgrade) string {
	switch {
	case u == nil:
		return ""
	case u.Waiting:
		return fmt.Sprintf("upgrade: not finalized (manual), so you can still go back; run `covey cluster finalize` to move to level %d\n", u.Level)
	case len(u.ManualNodes) > 0:
		return "upgrade: not finalized (manual); once all nodes are upgraded, it waits for `covey cluster finalize`\n"
	}
	return "upgrade: will be finalized automatically once all nodes are upgraded\n"
}

// nodeLevelText returns a node's level for a table.
func nodeLevelText(p admin.Peer) string {
	if p.Level == 0 {
		return "-"
	}
	return fmt.Sprint(p.Level)
}
