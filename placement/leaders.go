package placement

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/covey-mail/covey"
)

// Leaders returns the voter that should lead each shard of m. It balances leaderships across nodes
// and changes few of the current leaders. A draining node leads a shard only if no voter is Up. A
// node that is low on disk space leads a shard only if no voter has more space. Shards without a
// live voter are omitted.
//
// A leader change ends users' sessions, so the shards that have had their leader longest move
// first. The since map gives each shard's last change; shards missing from it count as oldest.
func Leaders(m Map, nodes []Node, current map[covey.ShardID]covey.NodeID, since map[covey.ShardID]time.Time) map[covey.ShardID]covey.NodeID {
	l := &leaderPlanner{candidates: Map{}, load: map[covey.NodeID]int{}, want: map[covey.ShardID]covey.NodeID{}}
	ranks := map[covey.NodeID]int{}
	for _, n := range nodes {
		ranks[n.ID] = rank(n)
	}
	shards := slices.SortedFunc(maps.Keys(m), func(a, b covey.ShardID) int {
		return cmp.Or(since[a].Compare(since[b]), cmp.Compare(a, b))
	})
	for _, s := range shards {
		l.candidates[s] = bestCandidates(m[s], ranks)
		if slices.Contains(l.candidates[s], current[s]) {
			l.assign(s, current[s])
		}
	}
	for _, s := range shards {
		if l.want[s] == 0 && len(l.candidates[s]) > 0 {
			l.assign(s, slices.MinFunc(l.candidates[s], func(a, b covey.NodeID) int {
				return cmp.Or(cmp.Compare(l.load[a], l.load[b]), cmp.Compare(a, b))
			}))
		}
	}
	l.shards = shards
	for l.balanceOnce() {
	}
	return l.want
}

// bestCandidates returns the voters with the best rank.
func bestCandidates(voters Assignment, ranks map[covey.NodeID]int) (best Assignment) {
	least := cannotLead
	for _, id := range sorted(voters) {
		r, known := ranks[id]
		if !known || r > least || r == cannotLead {
			continue
		}
		if r < least {
			least, best = r, nil
		}
		best = append(best, id)
	}
	return best
}

// A leaderPlanner holds the state of one Leaders call.
type leaderPlanner struct {
	shards     []covey.ShardID      // in the order in which they should move
	candidates Map                  // possible leaders of each shard
	load       map[covey.NodeID]int // number of shards that each node leads in the plan
	want       map[covey.ShardID]covey.NodeID
}

func (l *leaderPlanner) assign(s covey.ShardID, id covey.NodeID) {
	if old := l.want[s]; old != 0 {
		l.load[old]--
	}
	l.want[s] = id
	l.load[id]++
}

// balanceOnce reduces the imbalance between two nodes, through intermediate nodes if necessary. It
// reports whether it changed anything.
func (l *leaderPlanner) balanceOnce() bool {
	from := slices.SortedFunc(maps.Keys(l.load), func(a, b covey.NodeID) int {
		return cmp.Or(cmp.Compare(l.load[b], l.load[a]), cmp.Compare(a, b))
	})
	for _, x := range from {
		for path := range paths(x, l.load, l.transfers) {
			for _, t := range path {
				l.assign(t.shard, t.to)
			}
			return true
		}
	}
	return false
}

// transfers returns the leadership transfers that x can make, at most one to each other node.
func (l *leaderPlanner) transfers(x covey.NodeID) []step {
	var steps []step
	seen := map[covey.NodeID]bool{x: true}
	for _, s := range l.shards {
		if l.want[s] != x {
			continue
		}
		for _, y := range l.candidates[s] {
			if !seen[y] {
				seen[y] = true
				steps = append(steps, step{s, x, y})
			}
		}
	}
	return steps
}
