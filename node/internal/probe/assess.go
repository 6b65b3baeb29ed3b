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

	reported  bool         // some other node has responded
	unlinked  covey.NodeID // a running node that has no link to or from this one, or 0
	staleName bool         // this node's advertised address does not lead to it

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

// addLinks looks for an active node that some other node reaches, and that lacks a link to or from this one.
func (o *observation) addLinks(reports map[covey.NodeID]report, connected func(covey.NodeID) bool) {
	o.reported = len(reports) > 0
	for from, r := range reports {
		// A node that does not serve clients may reach nobody, and that is not this node's fault.
		if r.Serving && !slices.Contains(r.Reaches, o.self) && slices.Contains(o.active, from) {
			o.unlinked = from
		}
		for _, id := range r.Reaches {
			if !connected(id) && slices.Contains(o.active, id) {
				o.unlinked = id
			}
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
	// Two nodes that have restarted with new addresses may at first each reach only a third one. A link
	// that fails later is not held against either of them.
	a.linked = a.linked || o.reported && o.unlinked == 0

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
	if o.staleName {
		return "the name that this node advertises does not resolve to it yet"
	}
	if !a.linked && o.unlinked != 0 {
		return fmt.Sprintf("this node and node %s have not reached each other yet", o.unlinked)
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

// voters returns the nodes that vote in a shard. The local replica may have missed the latest change, so
// it counts only until the leader has reported.
func (a *assessor) voters(o observation, id covey.ShardID) (nodes []string) {
	sh, reported := a.shards[id]
	if !reported {
		for _, node := range o.local[id].Voters {
			nodes = append(nodes, node.String())
		}
	}
	for _, r := range sh.Replicas {
		if !r.Learner {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

func (a *assessor) votes(o observation, id covey.ShardID) bool {
	return slices.Contains(a.voters(o, id), o.self.String())
}

func (a *assessor) faulty(o observation, id covey.ShardID) bool {
	g := o.local[id]
	differs := slices.Contains(a.shards[id].Differ, o.self.String())
	return a.votes(o, id) && (g.Fault != nil || g.Restoring || differs)
}

func (a *assessor) updateLagging(o observation, now time.Time) {
	for id := range o.wanted {
		sh, reported := o.led[id]
		reportedBehind := slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool {
			return r.Node == o.self.String() && (r.Behind != nil || r.Copying)
		})
		// A leader with a slow link of its own reports followers that lack nothing.
		lacksEntries := o.local[id].Applied < sh.Commit
		switch {
		case !a.votes(o, id):
			delete(a.lagging, id)
		case reportedBehind && lacksEntries, slices.Contains(o.behind, id):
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
	if !grows || a.votes(o, id) || !slices.Contains(o.active, o.self) {
		return false
	}
	_, reported := a.shards[id]
	if !reported && o.local[id].Leader == 0 {
		return false // this node cannot help a shard without a leader
	}
	planned := len(o.wanted[id]) >= minVoters
	return len(a.voters(o, id)) < minVoters && (!planned || slices.Contains(o.wanted[id], o.self))
}
