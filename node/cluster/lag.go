package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/replica"
)

// lagThreshold is how long a replica may be missing committed entries before it counts as lagging.
const lagThreshold = 10 * time.Second

// lags tracks lagging replicas: the followers of groups that this node leads, and its own replicas
// of other groups. The zero value is ready to use.
type lags struct {
	mu      sync.Mutex                 // guards the following
	commits map[covey.ShardID][]commit // oldest first
	silent  map[replicaID]time.Time    // when each follower stopped responding
	behind  map[replicaID]time.Time    // when each replica started lagging

	// outdated is Member.outdated, or nil. It is set before the first update.
	outdated func(covey.NodeID) bool
	// standbys is directory.Service.Standbys, or nil. It is set before the first update.
	standbys func() directory.Standbys
}

// A replicaID identifies one node's replica of a group.
type replicaID struct {
	group covey.ShardID
	node  covey.NodeID
}

// A commit records that index was committed by a given time.
type commit struct {
	index uint64
	at    time.Time
}

// update records the current progress of the replicas.
func (l *lags) update(now time.Time, self covey.NodeID, groups []replica.Status) {
	var standbys []covey.NodeID
	if l.standbys != nil {
		standbys = l.standbys().Nodes()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	commits, silent := make(map[covey.ShardID][]commit), make(map[replicaID]time.Time)
	l.behind = make(map[replicaID]time.Time)
	for _, g := range groups {
		list := appendCommit(l.commits[g.Group], commit{g.Heard, now})
		commits[g.Group] = list
		if g.Leader != self {
			if at, lacks := missingSince(list, g.Applied); lacks && g.Leader != 0 && g.Fault == nil && now.Sub(at) >= lagThreshold {
				l.behind[replicaID{g.Group, self}] = at
			}
			continue
		}
		for _, f := range g.Followers {
			if f.Learner && g.Group != covey.DirectoryShard && !slices.Contains(standbys, f.Node) && (l.outdated == nil || !l.outdated(f.Node)) {
				continue // still being added, which may never end on an outdated node
			}
			c := replicaID{g.Group, f.Node}
			at, lacks := missingSince(list, f.Match)
			if !f.Active {
				if silent[c] = l.silent[c]; silent[c].IsZero() {
					silent[c] = now
				}
				if !lacks || silent[c].Before(at) || f.Match == 0 { // a new leader does not know a silent follower's position
					at, lacks = silent[c], true
				}
			}
			if lacks && now.Sub(at) >= lagThreshold {
				l.behind[c] = at
			}
		}
	}
	l.commits, l.silent = commits, silent
}

// missingSince returns the earliest recorded time at which the commit index exceeded the given one.
func missingSince(list []commit, has uint64) (time.Time, bool) {
	i, _ := slices.BinarySearchFunc(list, has+1, func(c commit, index uint64) int { return cmp.Compare(c.index, index) })
	if i == len(list) {
		return time.Time{}, false
	}
	return list[i].at, true
}

const (
	// maxCommits is the length at which a list of commits is thinned.
	maxCommits = 256
	// resolution sets the spacing of the commits kept: about 1/resolution of their age.
	resolution = 16
)

// appendCommit appends c if its index is new. It keeps old commits more sparsely than recent ones.
func appendCommit(list []commit, c commit) []commit {
	if len(list) > 0 && c.index <= list[len(list)-1].index {
		return list
	}
	list = append(list, c)
	if len(list) <= maxCommits {
		return list
	}
	kept := list[:1]
	for i := 1; i < len(list)-1; i++ {
		if list[i+1].at.Sub(kept[len(kept)-1].at) > c.at.Sub(list[i].at)/resolution {
			kept = append(kept, list[i])
		}
	}
	return append(kept, c)
}

// since returns when a replica started lagging, or false if it is not lagging.
func (l *lags) since(id covey.ShardID, node covey.NodeID) (time.Time, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	at, lacks := l.behind[replicaID{id, node}]
	return at, lacks
}

// A Lag lists the shards whose replicas on one node have been missing committed entries for a
// while. These shards have one copy fewer until the node catches up.
type Lag struct {
	Node   covey.NodeID
	Shards []covey.ShardID
	Since  time.Time // when the first of these shards started lagging
}

// Add adds a shard that has been lagging since the given time.
func (l *Lag) Add(id covey.ShardID, since time.Time) {
	l.Shards = append(l.Shards, id)
	if l.Since.IsZero() || since.Before(l.Since) {
		l.Since = since
	}
}

// Behind returns when a replica started lagging, or false if it is not known to lag. This node
// knows about its own replicas and those of the groups it leads.
func (n *Member) Behind(id covey.ShardID, node covey.NodeID) (time.Time, bool) {
	return n.lags.since(id, node)
}

// Stale reports whether this node's replica of a group is known to be out of date: it lags, or has
// not caught up since startup.
func (n *Member) Stale(id covey.ShardID) bool {
	_, behind := n.Behind(id, n.folder.ID)
	return behind || n.readiness.isBehind(id)
}

// registerLagMetric exports the number of lagging replicas.
func (n *Member) registerLagMetric() {
	n.cfg.Metrics.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "covey_replicas_behind", Help: "Replicas of shards led by this node that have been lagging or unresponsive for at least 10 seconds.",
	}, func() (sum float64) {
		for _, l := range n.Lags() {
			if l.Node != n.folder.ID { // this node's own lagging replicas are counted by their leaders
				sum += float64(len(l.Shards))
			}
		}
		return sum
	}))
}

// Lags returns the nodes known to have lagging replicas, sorted by ID.
func (n *Member) Lags() []Lag {
	n.lags.mu.Lock()
	defer n.lags.mu.Unlock()
	by := make(map[covey.NodeID]*Lag)
	for c, at := range n.lags.behind {
		if by[c.node] == nil {
			by[c.node] = &Lag{Node: c.node}
		}
		by[c.node].Add(c.group, at)
	}
	list := make([]Lag, 0, len(by))
	for _, id := range slices.Sorted(maps.Keys(by)) {
		slices.Sort(by[id].Shards)
		list = append(list, *by[id])
	}
	return list
}

// Explain describes a lag and its remedy in one line.
func (n *Member) Explain(l Lag) string {
	what := fmt.Sprintf("%s: no up-to-date copy on node %s since %s: ", ShardList(l.Shards), l.Node, l.Since.Format(time.DateTime))
	successor := n.links.successorAdvice(l.Node)
	switch {
	case !n.links.Connected(l.Node) && successor != "":
		return what + successor
	case !n.links.Connected(l.Node):
		return what + "it is not responding; start it, or see docs/guides/recovery.md, \"A node is down\""
	case n.links.DiskFull(l.Node):
		return what + "its disk is full; free space there, or give it a larger disk"
	case n.outdated(l.Node):
		return what + "it runs an older version of Covey, which may be unable to load snapshots from upgraded nodes; upgrade this node"
	}
	return what + "its disk or network is slow, or it is receiving a snapshot; if this persists, check its log"
}

// outdated reports whether another member supports a higher cluster level than a node does. The
// databases of that member may have a schema that the node cannot open.
func (n *Member) outdated(id covey.NodeID) bool {
	node, ok := n.directory.Node(id)
	return ok && slices.ContainsFunc(n.directory.Nodes(), func(other directory.Node) bool { return other.Level > node.Level })
}
