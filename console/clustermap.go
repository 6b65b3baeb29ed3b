package console

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/doctor"
)

// maxNumberedShards is the most columns that have room for their numbers.
const maxNumberedShards = 21

// A clusterMap is a grid with a row for each node and a column for each shard.
type clusterMap struct {
	Shards []mapShard
	Nodes  []mapNode
	Dense  bool   // the cells are too narrow for numbers
	Legend []cell // the kinds of cells that occur
}

type mapShard struct {
	admin.Shard
	Label, Name string // such as 3 and Shard 3
	Tick        bool   // labeled on a dense axis
	State, Tone string
	LeaderName  string
	Followers   string
	Lag         int64
}

type mapNode struct {
	admin.Peer
	Name        string
	Label, Tone string // its state
	RoleLabel   string // empty for an ordinary node
	Copy        string // the state of a standby's copy
	Self        bool   // it serves this page
	Cells       []cell
	Lag         int64 // the most entries that one of its replicas lacks
	Left, Total int   // shards of a drain; Total is an estimate
}

// A cell is a replica, or a gap if Class is empty.
type cell struct{ Class, Label, Title string }

// cellKinds returns the kinds of cells, in the order of the legend.
func cellKinds() []cell {
	return []cell{
		{Class: "leader", Label: "Leader"}, {Class: "follower", Label: "Follower"}, {Class: "standby", Label: "Standby copy"},
		{Class: "behind", Label: "Catching up"}, {Class: "joining", Label: "Being added"}, {Class: "down", Label: "Unavailable"},
	}
}

// names maps node IDs to the names that pages show.
type names map[string]string

// nodeNames names nodes by their host names, and adds a part of the ID where those are not unique.
func nodeNames(peers []admin.Peer) names {
	n := make(names)
	for _, p := range peers {
		n[p.Node] = cmp.Or(p.Hostname, p.Node)
		if p.Hostname != "" && slices.ContainsFunc(peers, func(q admin.Peer) bool { return q.Hostname == p.Hostname && q.Node != p.Node }) {
			n[p.Node] += fmt.Sprintf(" (%.8s)", p.Node)
		}
	}
	return n
}

func (n names) of(id string) string { return cmp.Or(n[id], id) }

// replaceIDs puts the nodes' names into a text, except into the commands that it suggests.
func (n names) replaceIDs(text string) string {
	prose, commands, found := strings.Cut(text, "covey ")
	for id, name := range n {
		prose = strings.ReplaceAll(prose, id, name)
	}
	if found {
		return prose + "covey " + commands
	}
	return prose
}

func newClusterMap(s admin.Status) clusterMap {
	m, names := clusterMap{Dense: len(s.Shards) > maxNumberedShards}, nodeNames(s.Peers)
	replicas := 0
	for _, sh := range s.Shards {
		m.Shards = append(m.Shards, describeShard(sh, names, len(s.Shards)))
		replicas += len(sh.Wanted)
	}
	used := map[string]bool{"leader": true, "follower": s.Redundancy == nil || !s.Redundancy.Pair}
	for _, p := range s.Peers {
		n := mapNode{Peer: p, Name: names.of(p.Node), Self: p.Node == s.Node}
		n.Label, n.Tone = nodeState(p)
		if n.RoleLabel = nodeRole(p); p.Standby != nil {
			n.Copy = p.Standby.Summary(time.Now())
		}
		if p.Move != nil {
			n.Move = &admin.NodeMove{Done: p.Move.Done, Waiting: names.replaceIDs(p.Move.Waiting), Warning: p.Move.Warning}
			n.Left = len(p.Move.Shards)
			n.Total = max(n.Left, replicas/len(s.Peers), 1)
		}
		for _, sh := range m.Shards {
			c, lag := replicaCell(sh, p)
			n.Cells, n.Lag, used[c.Class] = append(n.Cells, c), max(n.Lag, lag), true
		}
		m.Nodes = append(m.Nodes, n)
	}
	slices.SortFunc(m.Nodes, func(a, b mapNode) int { // the length puts mx2 before mx10
		return cmp.Or(strings.Compare(a.Zone, b.Zone), cmp.Compare(len(a.Name), len(b.Name)), strings.Compare(a.Name, b.Name))
	})
	m.Legend = slices.DeleteFunc(cellKinds(), func(c cell) bool { return !used[c.Class] })
	return m
}

// Moved returns the estimated number of shards that have left a draining node.
func (n mapNode) Moved() int { return n.Total - n.Left }

func describeShard(sh admin.Shard, names names, columns int) mapShard {
	tickInterval := 8 * (1 + columns/128)
	number := strconv.Itoa(int(sh.ID))
	m := mapShard{Shard: sh, Label: number, Name: "Shard " + number, LeaderName: names.of(sh.Leader)}
	m.Tick = int(sh.ID)%tickInterval == 0
	if sh.ID == covey.DirectoryShard {
		m.Label, m.Name = "D", "Directory"
	}
	var followers []string
	for _, r := range sh.Replicas {
		if m.Lag = max(m.Lag, int64(r.Lag)); r.Node != sh.Leader {
			followers = append(followers, names.of(r.Node))
		}
	}
	slices.Sort(followers)
	m.Followers = strings.Join(followers, ", ")
	switch m.State = doctor.ShardState(sh); {
	case m.State == "ok":
		m.State, m.Tone = "healthy", "good"
	case m.State == "moving":
	case m.State == "degraded", len(sh.Restoring) > 0:
		m.Tone = "warning"
	default:
		m.Tone = "error"
	}
	m.State = capitalize(names.replaceIDs(m.State))
	return m
}

func nodeState(p admin.Peer) (label, tone string) {
	switch {
	case p.State == "dead":
		return "Down", "error"
	case p.State == "left":
		return "Shut down", "error"
	case p.State != "alive":
		return capitalize(p.State), "error"
	case p.DiskFull:
		return "Disk full", "error"
	case p.Removing:
		return "Leaving", "warning"
	case p.Move != nil && p.Move.Done:
		return "Drained", ""
	case p.Move != nil:
		return "Draining", "warning"
	case p.Standby == nil, p.Standby.State == admin.StandbyUnknown:
	case p.Standby.State == admin.StandbySwitching:
		return "Switching", "warning"
	case p.Standby.Current() && !p.Standby.Permanent: // under load, a permanent standby is in sync only for moments
		return "In sync", "good"
	case !p.Standby.BehindSince.IsZero(), p.Standby.Incomplete > 0:
		return "Behind", "warning"
	}
	return "Up", "good"
}

func nodeRole(p admin.Peer) string {
	switch {
	case p.Main:
		return "Main node"
	case p.Standby == nil:
		return ""
	case p.Standby.Permanent:
		return "Permanent standby"
	}
	return "Standby"
}

// replicaCell describes a node's replica of a shard, and returns its lag in log entries.
func replicaCell(sh mapShard, p admin.Peer) (c cell, lag int64) {
	i := slices.IndexFunc(sh.Replicas, func(r admin.Replica) bool { return r.Node == p.Node })
	if i < 0 && !slices.Contains(sh.Wanted, p.Node) && p.Standby == nil {
		return cell{}, 0
	}
	var r admin.Replica
	if i >= 0 {
		r = sh.Replicas[i]
	}
	c.Label = sh.Label
	switch {
	case p.State != "alive":
		c.Class, c.Title = "down", "unavailable"
	case r.Damaged:
		c.Class, c.Title = "down", "damaged"
	case r.Stopped:
		c.Class, c.Title = "down", "stopped"
	case slices.Contains(sh.Differ, p.Node):
		c.Class, c.Title = "down", "differs from the other replicas"
	case sh.Leader == p.Node:
		c.Class, c.Title = "leader", "leader"
	case i < 0, r.Learner && !r.Standby && sh.ID != covey.DirectoryShard: // nodes without a vote in the directory stay learners
		c.Class, c.Title = "joining", "being added"
	case r.Silent, r.Copying, r.Behind != nil, r.Lag > 0 && p.Standby != nil && p.Standby.Alone:
		c.Class, c.Title = "behind", "catching up"
	case r.Standby:
		c.Class, c.Title = "standby", "standby copy"
	default:
		c.Class, c.Title = "follower", "follower"
	}
	if c.Title = sh.Name + ": " + c.Title; r.Lag > 0 {
		c.Title += ", lag " + formatNumber(int64(r.Lag))
	}
	return c, int64(r.Lag)
}
