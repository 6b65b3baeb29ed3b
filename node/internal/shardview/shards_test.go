package shardview

import (
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
)

// The leader's view alone would hide a replica that has stopped or is being restored.
func TestStatusShowsEveryReplica(t *testing.T) {
	a, b, c := covey.NodeID(1), covey.NodeID(2), covey.NodeID(3)
	replicas := []admin.Replica{{Node: a.String()}, {Node: b.String()}, {Node: c.String()}}
	views := map[covey.NodeID]admin.Shard{
		a: {Leader: a.String(), Term: 4, Restoring: []string{a.String()}}, // deposed, and does not know it yet
		b: {Leader: b.String(), Term: 5, Replicas: replicas},
		c: {Stopped: "ahead of its leader"},
	}
	sh, from := bestView(views, a)
	if from != b {
		t.Fatalf("the view of node %s, want that of the latest leader", from)
	}
	addReplicaStates(&sh, views)
	if !strings.Contains(sh.Stopped, "ahead of its leader") || !strings.Contains(sh.Stopped, c.String()) || !slices.Equal(sh.Restoring, []string{a.String()}) {
		t.Errorf("%+v", sh)
	}
	compared := admin.Comparison{Replicas: []admin.ComparedReplica{{Node: b.String()}, {Node: c.String()}}}
	if markStopped(&compared, sh); compared.Replicas[0].Error != "" || compared.Replicas[1].Error == "" {
		t.Errorf("only the stopped replica should count as not compared: %+v", compared)
	}
}
