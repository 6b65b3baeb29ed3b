package main

import (
	"strings"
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

func TestUpgradeText(t *testing.T) {
	for want, u := range map[string]*admin.Upgrade{
		"finalized automatically":                          {Level: 33},
		"it waits for `covey cluster finalize`":            {Level: 33, ManualNodes: []string{"a"}},
		"run `covey cluster finalize` to move to level 33": {Level: 33, ManualNodes: []string{"a"}, Waiting: true},
	} {
		if got := clusterLevelText(admin.Status{ClusterLevel: 32, Upgrade: u}); !strings.Contains(got, want) {
			t.Errorf("got %q, want it to contain %q", got, want)
		}
	}
}
