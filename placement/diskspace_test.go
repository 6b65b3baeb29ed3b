package placement

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/covey-mail/covey"
)

func TestHeirs(t *testing.T) {
	node := func(id covey.NodeID, state State, room Room) Node { return Node{ID: id, State: state, Room: room} }
	all := map[covey.NodeID]bool{1: true, 2: true, 3: true}
	group := Group{Voters: []covey.NodeID{1, 2, 3}, Learners: []covey.NodeID{4}, Leader: 1, CaughtUp: all}
	behind, joint := group, group
	behind.CaughtUp, joint.Joint = map[covey.NodeID]bool{1: true, 3: true}, true
	for name, tt := range map[string]struct {
		g     Group
		nodes []Node
		want  []covey.NodeID
	}{
		"it has room":                   {group, []Node{node(1, Up, Ample), node(2, Up, Ample), node(3, Up, Ample)}, nil},
		"full, and one has room":        {group, []Node{node(1, Up, Full), node(2, Up, Ample), node(3, Up, Full)}, []covey.NodeID{2}},
		"nearly full, and one has room": {group, []Node{node(1, Up, Scant), node(2, Up, Scant), node(3, Up, Ample)}, []covey.NodeID{3}},
		"full, the others nearly so":    {group, []Node{node(1, Up, Full), node(2, Up, Scant), node(3, Up, Ample)}, []covey.NodeID{3, 2}},
		"all are full":                  {group, []Node{node(1, Up, Full), node(2, Up, Full), node(3, Up, Full)}, nil},
		"all are nearly full":           {group, []Node{node(1, Up, Scant), node(2, Up, Scant), node(3, Up, Scant)}, nil},
		"one is behind":                 {behind, []Node{node(1, Up, Full), node(2, Up, Ample), node(3, Up, Scant)}, []covey.NodeID{3}},
		"one is down":                   {group, []Node{node(1, Up, Full), node(2, Down, Ample), node(3, Up, Scant)}, []covey.NodeID{3}},
		"one is to be emptied":          {group, []Node{node(1, Up, Full), node(2, Draining, Ample), node(3, Up, Full)}, []covey.NodeID{2}},
		"to be emptied is worse":        {group, []Node{node(1, Up, Scant), node(2, Draining, Ample), node(3, Up, Scant)}, nil},
		"the members change":            {joint, []Node{node(1, Up, Full), node(2, Up, Ample), node(3, Up, Ample)}, nil},
		"a learner does not lead":       {group, []Node{node(1, Up, Full), node(2, Up, Full), node(3, Up, Full), node(4, Up, Ample)}, nil},
		"an unknown node":               {group, []Node{node(1, Up, Full), node(3, Up, Ample)}, []covey.NodeID{3}},
	} {
		if d := cmp.Diff(tt.want, Heirs(7, tt.g, tt.nodes), cmp.Transformer("list", func(l []covey.NodeID) []covey.NodeID { return append([]covey.NodeID{}, l...) })); d != "" {
			t.Errorf("%s (-want +got):\n%s", name, d)
		}
	}
}

// Who takes a group over for want of room keeps it, whatever the disks are like.
func TestHeirsStay(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := Group{Leader: 1, CaughtUp: map[covey.NodeID]bool{}}
		var nodes []Node
		for id := covey.NodeID(1); id <= 5; id++ {
			nodes = append(nodes, Node{
				ID: id, State: rapid.SampledFrom([]State{Up, Up, Draining}).Draw(t, "state"), Room: rapid.SampledFrom([]Room{Ample, Scant, Full}).Draw(t, "room"),
			})
			g.Voters, g.CaughtUp[id] = append(g.Voters, id), true
		}
		successors := Heirs(1, g, nodes)
		if len(successors) == 0 {
			return
		}
		g.Leader = successors[0]
		if again := Heirs(1, g, nodes); len(again) > 0 {
			t.Errorf("%d took over and hands over to %v: %v", successors[0], again, nodes)
		}
		if got := Leaders(Map{1: sorted(g.Voters)}, nodes, map[covey.ShardID]covey.NodeID{1: g.Leader}, nil); got[1] != g.Leader {
			t.Errorf("%d took over, and %d should lead: %v", g.Leader, got[1], nodes)
		}
	})
}

// A node that is short of room leads nothing that another can lead.
func TestLeadersHaveRoom(t *testing.T) {
	m := Map{1: {1, 2, 3}, 2: {1, 2, 3}, 3: {1, 2, 3}, 4: {1}}
	for _, room := range []Room{Scant, Full} {
		nodes := []Node{{ID: 1, State: Up, Room: room}, {ID: 2, State: Up}, {ID: 3, State: Up}}
		got := Leaders(m, nodes, map[covey.ShardID]covey.NodeID{1: 1, 2: 1, 3: 2, 4: 1}, nil)
		if got[4] != 1 || slices.Contains([]covey.NodeID{got[1], got[2], got[3]}, 1) {
			t.Errorf("room %d of node 1: leaders %v", room, got)
		}
	}
}

// While a node with room could have it, nobody gets a new replica who is short of room; and what was
// planned stays.
func TestPlanLooksForRoom(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		nodes := cluster(t, rapid.IntRange(1, 8).Draw(t, "nodes"), rapid.IntRange(0, 4).Draw(t, "zones"), Up, Up, Up, Draining, Down, Lost)
		for i := range nodes {
			nodes[i].Room = rapid.SampledFrom([]Room{Ample, Ample, Scant, Full}).Draw(t, "room")
		}
		shards := rapid.IntRange(1, 20).Draw(t, "shards")
		replicas := rapid.SampledFrom([]int{1, 3, 5}).Draw(t, "replicas")
		before := randomMap(t, nodes, shards)
		after := Plan(nodes, before, shards, replicas)
		for s, a := range after {
			for _, id := range a {
				if n := find(nodes, id); n.State != Up || n.Room == Ample || slices.Contains(before[s], id) {
					continue
				}
				for _, n := range nodes {
					if n.State == Up && n.Room == Ample && !slices.Contains(a, n.ID) {
						t.Errorf("shard %d, until now %v, gets %v: %d is short of room, and %d is not", s, before[s], a, id, n.ID)
					}
				}
			}
		}
		if diff := cmp.Diff(after, Plan(nodes, after, shards, replicas)); diff != "" {
			t.Errorf("planned again, something moves (-first +second):\n%s", diff)
		}
	})
}
