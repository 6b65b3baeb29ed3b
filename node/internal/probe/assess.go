package probe

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/replica"
)

const (
	// minVoters is the size of the smallest group that can lose a voter.
	minVoters = 3
	// recoveryTime is how long a replica that has lagged must keep up before it counts again. Behind a
	// slow link, replicas take turns in catching up.
	recoveryTime = 10 * time.Second
)

// An observation is the state of this node and its cluster at one check.
type observation struct {
	self     covey.NodeID
	replicas int                              // the cluster setting
	active   []covey.NodeID                   // the members that may get a vote
	wanted   map[covey.ShardID][]covey.NodeID // the shard map

	local  map[covey.ShardID]replica.Status
	behind []covey.ShardID               // local replicas that know that they lag
	led    map[covey.ShardID]admin.Shard // as reported by their leaders; others are missing
	linked map[string]bool               // nodes that have responded and can reach this one

	predecessors   []directory.Node // other present and former members with this node's address
	full           bool             // this node's disk is full
	spaceElsewhere bool             // some node's is not
}

// addLed adds the shards that a node leads, unless another node leads them in a later term.
func (o *observation) addLed(from covey.NodeID, shards []admin.Shard) {
	for _, sh := range shards {
		if sh.Leader == from.String() && sh.Term >= o.led[sh.ID].Term {
			o.led[sh.ID] = sh
		}
	}
}

// An assessor finds the reason why the cluster cannot rely on this node. It remembers what leaders have
// reported, because a node with a slow link misses many reports. The zero value is ready to use.
type assessor struct {
	shards  map[covey.ShardID]admin.Shard // the last report of each
	lagging map[covey.ShardID]time.Time   // when each was last seen to lag
	linked  bool                          // this node has been linked to all others since it started
}

// problem returns the reason, or "" if there is none.
func (a *assessor) problem(o observation, now time.Time) string {
	if a.shards == nil {
		a.shards = make(map[covey.ShardID]admin.Shard)
		a.lagging = make(map[covey.ShardID]time.Time)
	}
	maps.Copy(a.shards, o.led)
	a.updateLagging(o, now)
	unlinked := a.unlinked(o)

	if old, found := predecessor(o); found {
		return fmt.Sprintf("this node has not replaced node %s yet, which had the same address; see covey status", old)
	}
	if o.full && o.spaceElsewhere {
		return "the disk of this node is full, so its replicas cannot store new mail"
	}
	if ids := a.matching(o, a.faulty); len(ids) > 0 {
		return "this node's replica of " + cluster.ShardList(ids) + " has stopped, differs from the others or is being restored; see covey status"
	}
	if len(a.lagging) > 0 {
		return "this node lags behind in " + cluster.ShardList(slices.Sorted(maps.Keys(a.lagging)))
	}
	if ids := a.matching(o, a.awaitsVote); len(ids) > 0 {
		return "this node is still copying " + cluster.ShardList(ids) + ", which cannot lose a node until then"
	}
	if unlinked != "" {
		return "this node and node " + unlinked + " have not reached each other yet"
	}
	return ""
}

// matching returns the shards that satisfy a predicate, in ascending order.
func (a *assessor) matching(o observation, match func(observation, covey.ShardID) bool) (ids []covey.ShardID) {
	for id := range o.wanted {
		if match(o, id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// predecessor returns a node with this node's address that is still a member. The directory's group
// keeps a member's vote for a moment after its removal.
func predecessor(o observation) (covey.NodeID, bool) {
	for _, m := range o.predecessors {
		if m.State != directory.Removed || slices.Contains(o.local[covey.DirectoryShard].Voters, m.ID) {
			return m.ID, true
		}
	}
	return 0, false
}

// vote returns this node's entry in a shard's last report, if it votes there.
func (a *assessor) vote(o observation, id covey.ShardID) (admin.Replica, bool) {
	for _, r := range a.shards[id].Replicas {
		if r.Node == o.self.String() && !r.Learner {
			return r, true
		}
	}
	return admin.Replica{}, false
}

func (a *assessor) faulty(o observation, id covey.ShardID) bool {
	g := o.local[id]
	_, votes := a.vote(o, id)
	if !votes && !slices.Contains(g.Voters, o.self) {
		return false
	}
	return g.Fault != nil || g.Restoring || slices.Contains(a.shards[id].Differ, o.self.String())
}

func (a *assessor) updateLagging(o observation, now time.Time) {
	for id := range o.wanted {
		r, votes := a.vote(o, id)
		sh, reported := o.led[id]
		// A leader with a slow link of its own reports followers that lack nothing.
		accused := reported && (r.Behind != nil || r.Copying) && o.local[id].Applied < sh.Commit
		switch {
		case !votes:
			delete(a.lagging, id)
		case accused || slices.Contains(o.behind, id):
			a.lagging[id] = now
		case reported && now.Sub(a.lagging[id]) >= recoveryTime:
			delete(a.lagging, id)
		}
	}
}

// awaitsVote reports whether a shard is growing to minVoters and this node may be one of the missing
// ones. A replica that merely moves here, or replaces that of a dead node, does not count.
func (a *assessor) awaitsVote(o observation, id covey.ShardID) bool {
	grows := len(o.active) >= minVoters && (id == covey.DirectoryShard || o.replicas >= minVoters)
	sh, reported := a.shards[id]
	_, votes := a.vote(o, id)
	if !grows || !reported || votes || !slices.Contains(o.active, o.self) {
		return false
	}
	voters := 0
	for _, r := range sh.Replicas {
		if !r.Learner {
			voters++
		}
	}
	planned := len(o.wanted[id]) >= minVoters
	return voters < minVoters && (!planned || slices.Contains(o.wanted[id], o.self))
}

// unlinked returns a working node with which this one has had no link in both directions since it
// started, or "". Two nodes that have restarted with new addresses may each reach only a third one
// until DNS is current. A link that fails later is not held against either of them.
func (a *assessor) unlinked(o observation) string {
	sh, reported := a.shards[covey.DirectoryShard]
	if a.linked || !reported {
		return ""
	}
	_, current := o.led[covey.DirectoryShard]
	for _, r := range sh.Replicas {
		works := !r.Silent && r.Behind == nil && !r.Standby
		if works && r.Node != o.self.String() && !o.linked[r.Node] {
			return r.Node
		}
	}
	a.linked = current
	return ""
}
