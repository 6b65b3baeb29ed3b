package topology

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
)

func TestWaitingFor(t *testing.T) {
	n := naming.Nodes([]covey.NodeID{1, 2, 3, 4})
	a, b, c := admin.Replica{Node: n[0]}, admin.Replica{Node: n[1]}, admin.Replica{Node: n[2]}
	for want, sh := range map[string]admin.Shard{ // node 1 is leaving
		"a leader of shard 7":                       {Wanted: n[:3], Replicas: []admin.Replica{a, b, c}},
		"a node that can hold a replica of shard 7": {Leader: n[1], Wanted: n[:3], Replicas: []admin.Replica{a, b, c}},
		n[2] + " (not responding":                   {Leader: n[1], Wanted: n[1:], Replicas: []admin.Replica{a, b, {Node: n[2], Silent: true}}},
		"copied to node " + n[3]:                    {Leader: n[1], Wanted: n[1:], Replicas: []admin.Replica{a, b, c, {Node: n[3], Learner: true}}},
	} {
		sh.ID = 7
		if got := waitingFor(1, []admin.Shard{sh}, []covey.NodeID{2, 3}); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q in it", got, want)
		}
	}
}
