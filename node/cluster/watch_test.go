package cluster

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/replica"
)

// After a start that all nodes need, as after a power cut, those that come later are back, and no
// leader moves for balance; the nodes that one meets when it joins are new to it.
func TestMates(t *testing.T) {
	directory := replica.Status{Group: covey.DirectoryShard, Voters: []covey.NodeID{1, 2, 4}}
	for name, tt := range map[string]struct {
		groups []replica.Status
		want   map[covey.NodeID]bool
	}{
		"joins":       {[]replica.Status{directory}, map[covey.NodeID]bool{}},
		"starts anew": {[]replica.Status{directory, {Group: 1, Voters: []covey.NodeID{1, 2, 3}}}, map[covey.NodeID]bool{1: true, 2: true, 3: true}},
	} {
		if d := cmp.Diff(tt.want, replicaPeers(tt.groups)); d != "" {
			t.Errorf("%s (-want +got):\n%s", name, d)
		}
	}
}
