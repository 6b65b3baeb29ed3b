package placement

import (
	"cmp"
	"iter"
	"slices"

	"github.com/covey-mail/covey"
)

// A planner holds the state of one plan.
type planner struct {
	nodes     map[covey.NodeID]Node
	up        []covey.NodeID       // nodes that may get replicas, ascending
	down      []covey.NodeID       // dead nodes that are expected back, ascending
	load      map[covey.NodeID]int // number of replicas planned for each node
	keepPairs bool                 // a shard with two replicas does not shrink to one
	shards    []covey.ShardID      // shards that can be changed, ascending
	have      Map                  // their current nodes, without removed ones
	want      Map
}

func newPlanner(nodes []Node) *planner {
	p := &planner{nodes: map[covey.NodeID]Node{}, load: map[covey.NodeID]int{}, have: Map{}, want: Map{}}
	for _, n := range nodes {
		p.nodes[n.ID] = n
		switch n.State {
		case Up:
			p.up = append(p.up, n.ID)
		case Down:
			p.down = append(p.down, n.ID)
		}
	}
	p.up, p.down = sorted(p.up), sorted(p.down)
	return p
}

func (p *planner) plan(shards []covey.ShardID, current Map, replicas int) Map {
	for _, s := range shards {
		have := slices.DeleteFunc(sorted(current[s]), func(id covey.NodeID) bool { return p.nodes[id].ID == 0 })
		if len(have) > 0 && p.alive(have) < majority(len(have)) {
			p.put(s, sorted(current[s]))
			continue
		}
		have = slices.DeleteFunc(have, func(id covey.NodeID) bool { return p.nodes[id].State == Gone })
		p.shards = append(p.shards, s)
		p.have[s] = have
		p.put(s, p.keep(have))
	}
	for _, s := range p.shards {
		size := p.size(p.have[s], replicas)
		if replicas > 2 && p.staysPair(s, current[s]) {
			size = 2
		}
		p.resize(s, size)
	}
	for _, s := range p.shards {
		if !p.hasDownReplica(s) {
			p.spreadZones(s)
		}
	}
	p.balance()
	for s, a := range p.want {
		slices.Sort(a)
		if len(a) == 0 {
			delete(p.want, s)
		}
	}
	return p.want
}

func (p *planner) alive(ids []covey.NodeID) (n int) {
	for _, id := range ids {
		if s := p.nodes[id].State; s == Up || s == Draining {
			n++
		}
	}
	return n
}

func (p *planner) put(s covey.ShardID, a Assignment) {
	p.want[s] = a
	for _, id := range a {
		p.load[id]++
	}
}

// keep returns those of a shard's current nodes that may keep their replica.
func (p *planner) keep(have Assignment) Assignment {
	return slices.DeleteFunc(slices.Clone(have), func(id covey.NodeID) bool {
		s := p.nodes[id].State
		return s != Up && s != Down
	})
}

// size returns how many replicas a shard should have. A shard grows only onto usable nodes, but
// does not shrink because nodes are unusable. If two nodes are usable and a third is expected back,
// it grows to three, and the two vote meanwhile.
func (p *planner) size(have Assignment, replicas int) int {
	usable := len(p.keep(have))
	for _, id := range p.up {
		if !slices.Contains(have, id) {
			usable++
		}
	}
	if usable == 2 && slices.ContainsFunc(p.down, func(id covey.NodeID) bool { return !slices.Contains(have, id) }) {
		usable++
	}
	return max(odd(min(replicas, usable)), odd(min(replicas, len(have))), 1)
}

// staysPair reports whether a shard has two replicas and no third node is Up. Shrinking
// it to an odd number would delete one of the last two copies of its mail.
func (p *planner) staysPair(s covey.ShardID, current Assignment) bool {
	return p.keepPairs && len(p.have[s]) == 2 && len(p.up) < 3 &&
		!slices.ContainsFunc(current, func(id covey.NodeID) bool { return p.nodes[id].ID == 0 })
}

// resize removes or adds replicas until shard s has the given number, or no nodes are left. It
// reuses draining or lost nodes only as a last resort.
func (p *planner) resize(s covey.ShardID, size int) {
	// A shard that loses replicas drops the dead ones first, even if draining ones leave too.
	// Otherwise the dead replicas could become the majority.
	surplus := len(p.have[s]) - size
	for _, id := range slices.Backward(p.have[s]) {
		if surplus > 0 && p.nodes[id].State == Down {
			p.drop(s, id)
			surplus--
		}
	}
	for len(p.want[s]) > size {
		p.drop(s, slices.MaxFunc(p.want[s], func(a, b covey.NodeID) int {
			return cmp.Or(
				cmp.Compare(p.nodes[a].State, p.nodes[b].State),
				cmp.Compare(p.nodes[a].Room, p.nodes[b].Room),
				cmp.Compare(p.sameZone(s, a, a), p.sameZone(s, b, b)),
				cmp.Compare(p.load[a], p.load[b]),
				cmp.Compare(a, b))
		}))
	}
	for len(p.want[s]) < size {
		id, ok := p.best(s, p.up, 0)
		if !ok && len(p.want[s]) == 2 && len(p.have[s]) < size {
			id, ok = p.best(s, p.down, 0)
		}
		if !ok {
			break
		}
		p.add(s, id)
	}
	// Draining before Lost: states are in order of preference.
	rest := slices.Clone(p.have[s])
	slices.SortFunc(rest, func(a, b covey.NodeID) int {
		return cmp.Or(cmp.Compare(p.nodes[a].State, p.nodes[b].State), cmp.Compare(a, b))
	})
	for _, id := range rest {
		if len(p.want[s]) < size && !slices.Contains(p.want[s], id) {
			p.add(s, id)
		}
	}
}

func (p *planner) add(s covey.ShardID, id covey.NodeID) {
	p.want[s] = append(p.want[s], id)
	p.load[id]++
}

func (p *planner) drop(s covey.ShardID, id covey.NodeID) {
	p.want[s] = slices.DeleteFunc(p.want[s], func(v covey.NodeID) bool { return v == id })
	p.load[id]--
}

// sameZone counts the replicas of shard s in node id's zone. It skips the node passed as without.
func (p *planner) sameZone(s covey.ShardID, id, excluded covey.NodeID) (n int) {
	zone := p.nodes[id].Zone
	if zone == "" {
		return 0
	}
	for _, v := range p.want[s] {
		if v != excluded && p.nodes[v].Zone == zone {
			n++
		}
	}
	return n
}

// best returns the best candidate for a new replica of s, ignoring the replica on the node passed
// as without. It prefers the most disk space, then the fewest replicas of s in the same zone, then
// the lowest load. Ties are broken differently for each shard, so that a node shares shards with
// many others, which divide its work when it dies.
func (p *planner) best(s covey.ShardID, candidates []covey.NodeID, excluded covey.NodeID) (covey.NodeID, bool) {
	var best covey.NodeID
	for _, id := range candidates {
		if slices.Contains(p.want[s], id) {
			continue
		}
		if best == 0 || cmp.Or(
			cmp.Compare(p.nodes[id].Room, p.nodes[best].Room),
			cmp.Compare(p.sameZone(s, id, excluded), p.sameZone(s, best, excluded)),
			cmp.Compare(p.load[id], p.load[best]),
			cmp.Compare(tieBreaker(s, id), tieBreaker(s, best))) < 0 {
			best = id
		}
	}
	return best, best != 0
}

// tieBreaker hashes a shard and a node with the splitmix64 finalizer. Changing it would move
// replicas in every cluster.
func tieBreaker(s covey.ShardID, id covey.NodeID) uint64 {
	x := uint64(id) + uint64(s)*0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// spreadZones moves replicas of s to zones that have fewer of them, if nodes there have disk space.
// Moving one replica at a time finds the optimum, because zones do not overlap.
func (p *planner) spreadZones(s covey.ShardID) {
	for {
		var from, to covey.NodeID
		gain := 0
		for _, x := range p.want[s] {
			if p.nodes[x].State != Up {
				continue
			}
			y, ok := p.best(s, p.up, x)
			if !ok || p.nodes[y].Room != Ample {
				continue
			}
			g := p.sameZone(s, x, x) - p.sameZone(s, y, x)
			if g > gain || g == gain && g > 0 && p.load[x] > p.load[from] {
				from, to, gain = x, y, g
			}
		}
		if gain == 0 {
			return
		}
		p.drop(s, from)
		p.add(s, to)
	}
}

// balance moves replicas from the most to the least loaded nodes, as long as two nodes differ by at
// least two replicas and the move does not worsen the zone spread. If zones forbid a direct move, a
// third node receives one replica and gives up another.
func (p *planner) balance() {
	for p.balanceOnce() {
	}
}

func (p *planner) balanceOnce() bool {
	from := slices.Clone(p.up)
	slices.SortFunc(from, func(a, b covey.NodeID) int {
		return cmp.Or(cmp.Compare(p.load[b], p.load[a]), cmp.Compare(a, b))
	})
	for _, x := range from {
		if p.load[x] < p.load[from[len(from)-1]]+2 {
			return false
		}
		for path := range paths(x, p.load, p.moves) {
			if p.applyPath(path) {
				return true
			}
		}
	}
	return false
}

// A step moves a shard from one node to another.
type step struct {
	shard    covey.ShardID
	from, to covey.NodeID
}

// moves returns the replica moves that x can make, at most one to each other node. It prefers
// replicas that are only planned for x, since those need not be copied again.
func (p *planner) moves(x covey.NodeID) []step {
	var fresh, old []covey.ShardID
	for _, s := range p.shards {
		switch {
		case !slices.Contains(p.want[s], x), p.hasDownReplica(s):
		case slices.Contains(p.have[s], x):
			old = append(old, s)
		default:
			fresh = append(fresh, s)
		}
	}
	var steps []step
	for _, y := range p.up {
		for _, s := range slices.Concat(fresh, old) {
			if t := (step{s, x, y}); p.fits(t) {
				steps = append(steps, t)
				break
			}
		}
	}
	return steps
}

// hasDownReplica reports whether a replica of s is on a node that is Down. The shard then needs all
// its other replicas.
func (p *planner) hasDownReplica(s covey.ShardID) bool {
	return slices.ContainsFunc(p.want[s], func(id covey.NodeID) bool { return p.nodes[id].State == Down })
}

func (p *planner) fits(t step) bool {
	a := p.want[t.shard]
	return slices.Contains(a, t.from) && !slices.Contains(a, t.to) && p.nodes[t.to].Room == Ample &&
		p.sameZone(t.shard, t.to, t.from) <= p.sameZone(t.shard, t.from, t.from)
}

// applyPath applies all steps of a path, or none if one becomes impossible, which can happen when
// two steps move the same shard.
func (p *planner) applyPath(path []step) bool {
	for i, t := range path {
		if !p.fits(t) {
			for _, t := range slices.Backward(path[:i]) {
				p.drop(t.shard, t.to)
				p.add(t.shard, t.from)
			}
			return false
		}
		p.drop(t.shard, t.from)
		p.add(t.shard, t.to)
	}
	return true
}

// paths yields one path of steps from x to each reachable node whose load is at least two lower,
// shortest first.
func paths(x covey.NodeID, load map[covey.NodeID]int, steps func(covey.NodeID) []step) iter.Seq[[]step] {
	return func(yield func([]step) bool) {
		via := map[covey.NodeID]step{x: {}}
		for reached := []covey.NodeID{x}; len(reached) > 0; {
			var next []covey.NodeID
			for _, at := range reached {
				for _, t := range steps(at) {
					if _, seen := via[t.to]; !seen {
						via[t.to] = t
						next = append(next, t.to)
					}
				}
			}
			slices.SortStableFunc(next, func(a, b covey.NodeID) int { return cmp.Compare(load[a], load[b]) })
			for _, id := range next {
				if load[id] <= load[x]-2 && !yield(pathTo(via, id)) {
					return
				}
			}
			reached = next
		}
	}
}

// pathTo returns the steps that led to a node.
func pathTo(via map[covey.NodeID]step, to covey.NodeID) []step {
	var path []step
	for t := via[to]; t.from != 0; t = via[t.from] {
		path = append(path, t)
	}
	slices.Reverse(path)
	return path
}
