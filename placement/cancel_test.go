package placement

import (
	"maps"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/covey-mail/covey"
)

func TestCancel(t *testing.T) {
	type states = map[covey.NodeID]State
	for name, tt := range map[string]struct {
		have, want Assignment
		states     states // of nodes 1 to 5; default Up
		cancelled  bool
	}{
		"all are up":                       {Assignment{1, 2, 3}, Assignment{1, 3, 4}, nil, false},
		"a voter is down and may return":   {Assignment{1, 2, 3}, Assignment{1, 3, 4}, states{3: Down}, false},
		"a lost voter is being replaced":   {Assignment{1, 2, 3}, Assignment{1, 2, 4}, states{3: Lost}, false},
		"a third voter is expected":        {Assignment{1, 2}, Assignment{1, 2, 3}, states{3: Down}, false},
		"the group has no majority":        {Assignment{1, 2, 3}, Assignment{2, 3, 4}, states{2: Down, 3: Down}, false},
		"a voter and the new node died":    {Assignment{1, 2, 3}, Assignment{1, 3, 4}, states{3: Down, 4: Down}, true},
		"the new node died":                {Assignment{1, 2, 3}, Assignment{1, 2, 4}, states{4: Down}, true},
		"the voters that are to stay died": {Assignment{1, 2, 3, 4, 5}, Assignment{1, 4, 5}, states{4: Down, 5: Down}, true},
		"a lost voter would stay":          {Assignment{1, 2, 3}, Assignment{1, 3, 4}, states{2: Draining, 3: Lost}, true},
	} {
		t.Run(name, func(t *testing.T) {
			var nodes []Node
			for id := covey.NodeID(1); id <= 5; id++ {
				nodes = append(nodes, Node{ID: id, State: max(Up, tt.states[id])})
			}
			var want Assignment
			if tt.cancelled {
				want = tt.have
			}
			if diff := cmp.Diff(want, Cancel(Group{Voters: tt.have, Leader: 1}, tt.want, nodes)); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// Otherwise the shard map would change back and forth forever.
func TestCancelAcceptsWhatPlanProduces(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var nodes []Node
		var ids []covey.NodeID
		for i := range rapid.IntRange(5, 7).Draw(t, "nodes") {
			ids = append(ids, covey.NodeID(i+1))
			nodes = append(nodes, Node{
				ID:    ids[i],
				State: rapid.SampledFrom([]State{Up, Up, Up, Draining, Down, Lost, Gone}).Draw(t, "state"),
				Zone:  rapid.SampledFrom([]string{"", "a", "b"}).Draw(t, "zone"),
			})
		}
		current := Map{}
		for id := covey.ShardID(1); id <= 6; id++ {
			current[id] = sorted(rapid.Permutation(ids).Draw(t, "order")[:rapid.IntRange(1, 5).Draw(t, "voters")])
		}
		plan := Plan(nodes, current, len(current), rapid.SampledFrom([]int{1, 3, 5}).Draw(t, "replicas"))
		for _, id := range slices.Sorted(maps.Keys(plan)) {
			if Cancel(Group{Voters: current[id]}, plan[id], nodes) != nil {
				t.Errorf("the planned move from %v to %v is cancelled; nodes %v", current[id], plan[id], nodes)
			}
		}
	})
}
