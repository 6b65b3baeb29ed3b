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
	if len(older) == 0 {
		return fmt.Sprintf("cluster level: %d\n", s.ClusterLevel)
	}
	return fmt.Sprintf("cluster level: %d; newer features are off until you upgrade %s\n", s.ClusterLevel, strings.Join(older, ", "))
}

// nodeLevelText returns a node's level for a table.
func nodeLevelText(p admin.Peer) string {
	if p.Level == 0 {
		return "-"
	}
	return fmt.Sprint(p.Level)
}
