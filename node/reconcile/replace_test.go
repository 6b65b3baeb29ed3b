package reconcile

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// A node joins after node 3 has died but before gossip reports it, and then dies too.
// Nodes 1 and 2 keep their votes throughout, and both dead nodes can be replaced.
func TestJoinBeforeDeathIsNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := founded()
		m.nodes = []directory.Node{{ID: 1}, {ID: 2}, {ID: 3}}
		m.run(t.Context(), 2*time.Minute)
		wantVoters := func(when string, want ...covey.NodeID) {
			t.Helper()
			for id, g := range m.groups {
				if len(g.Voters) != 3 || slices.ContainsFunc(want, func(n covey.NodeID) bool { return !slices.Contains(g.Voters, n) }) {
					t.Fatalf("%s: shard %d has voters %v, want three including %v", when, id, g.Voters, want)
				}
			}
		}
		m.die(3)
		delete(m.dead, 3)
		m.behind[3] = true
		m.nodes = append(m.nodes, directory.Node{ID: 4})
		m.all[3] = New(Config{Self: 3, Directory: m, Groups: view{m, 3}, Gossip: m}) // it leads nothing
		m.run(t.Context(), 3*time.Second)
		m.die(3)
		m.run(t.Context(), time.Minute)
		wantVoters("after the join", 1, 2)

		m.die(4)
		m.run(t.Context(), 10*time.Second)
		for id, voters := range m.wanted {
			if !slices.Equal(voters, m.groups[id].Voters) {
				t.Errorf("the map has %v for shard %d, want its voters %v", voters, id, m.groups[id].Voters)
			}
		}
		m.nodes = append(m.nodes, directory.Node{ID: 5})
		m.run(t.Context(), 15*time.Minute)
		wantVoters("after the rebuild", 1, 2, 5)
	})
}
