package main

import (
	"testing"

	"github.com/covey-mail/covey/node/admin"
)

func TestLevelTexts(t *testing.T) {
	t.Parallel()
	upgrading := []admin.Peer{{Node: "a", Hostname: "mx1", Level: 24, HoldsBack: true}, {Node: "b", Level: 25, HoldsBack: true}, {Node: "c", Level: 26}}
	for name, tt := range map[string]struct {
		status       admin.Status
		line, column string
	}{
		"older node": {admin.Status{Peers: []admin.Peer{{Node: "a"}}}, "", "-"},
		"upgrading":  {admin.Status{ClusterLevel: 24, Peers: upgrading}, "cluster level: 24; newer features are off until you upgrade a (mx1), b\n", "24"},
		"upgraded":   {admin.Status{ClusterLevel: 26, Peers: upgrading[2:]}, "cluster level: 26\n", "26"},
	} {
		if got := clusterLevelText(tt.status); got != tt.line {
			t.Errorf("%s: got line %q, want %q", name, got, tt.line)
		}
		if got := nodeLevelText(tt.status.Peers[0]); got != tt.column {
			t.Errorf("%s: got column %q, want %q", name, got, tt.column)
		}
	}
}
