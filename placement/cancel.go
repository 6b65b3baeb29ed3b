package placement

import (
	"slices"

	"github.com/covey-mail/covey"
)

// Cancel returns the assignment that should replace want in the shard map because a node died
// before the group reached want. That assignment is the group's current voters, from which Plan
// then starts again. Cancel returns nil if want can stay.
//
// Plan sees only the map, so it treats a move as done as soon as it is planned. A move is cancelled
// if:
//   - want has no live majority, so Plan would never change it again although the group works;
//   - a replica is moving to a dead node, which blocks every other change to the group; or
//   - want keeps a Lost or Gone voter and drops a live one, a change that Next never makes.
//
// Plan produces none of these from an accurate map, so the two do not undo each other.
func Cancel(g Group, want Assignment, nodes []Node) Assignment {
	if g.Joint || slices.Equal(sorted(g.Voters), want) {
		return nil
	}
	p := newPlanner(nodes)
	members := func(ids []covey.NodeID) Assignment {
		return slices.DeleteFunc(sorted(ids), func(id covey.NodeID) bool { return p.nodes[id].ID == 0 })
	}
	have, want := members(g.Voters), members(want)
	if slices.Equal(have, want) || p.alive(have) < majority(len(have)) {
		return nil
	}
	var toDead, keepsLost, dropsLive bool
	for _, id := range want {
		state, votes := p.nodes[id].State, slices.Contains(have, id)
		// A group that grows may wait for a dead node: see planner.size.
		toDead = toDead || !votes && (state == Down || state == Lost || state == Gone) && len(want) <= len(have)
		keepsLost = keepsLost || votes && (state == Lost || state == Gone)
	}
	for _, id := range have {
		dropsLive = dropsLive || !slices.Contains(want, id) && p.alive(Assignment{id}) == 1
	}
	if p.alive(want) < majority(len(want)) || toDead || keepsLost && dropsLive {
		return have
	}
	return nil
}
