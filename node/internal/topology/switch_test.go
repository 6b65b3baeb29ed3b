package topology

import (
	"errors"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
)

func TestCheckSpace(t *testing.T) {
	one, two := covey.NodeID(1).String(), covey.NodeID(2).String()
	shards := []admin.Shard{
		{Commit: 9, LiveData: 400, Replicas: []admin.Replica{{Node: one}}},
		{Commit: 9, LiveData: 40, Replicas: []admin.Replica{{Node: two}, {Node: one, Learner: true, Lag: 9}}},
		{Commit: 9, LiveData: 4000, Replicas: []admin.Replica{{Node: one}, {Node: two}}},
	}
	for id, need := range map[covey.NodeID]int64{1: 50, 2: 500} {
		if err := checkSpace(id, need, shards, 1); err != nil {
			t.Errorf("node %d with %d bytes: %v", id, need, err)
		}
		if err := checkSpace(id, need-1, shards, 1); !errors.Is(err, covey.Denied) {
			t.Errorf("node %d with %d bytes: got %v, want Denied", id, need-1, err)
		}
	}
	// A third node needs 4,000 bytes for the largest shard, half of 440 for the others, and 1,110 for databases.
	if fits, short := checkSpace(3, 5330, shards, 0.5), checkSpace(3, 5329, shards, 0.5); fits != nil || !errors.Is(short, covey.Denied) {
		t.Errorf("with compression: got %v and %v, want nil and Denied", fits, short)
	}
}
