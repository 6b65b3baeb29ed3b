package lineage

import (
	"crypto/ed25519"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/storage/seglog"
)

// maxTips keeps a message within the size limit of a join call.
const maxTips = 4096

// An Engine is the replicated state of a node.
type Engine struct {
	Log       *seglog.Log
	Host      *replica.Host
	Directory *directory.Service
	Stamp     func() covey.DiskStamp
}

// An engine is the part of an Engine that a Checker reads.
type engine struct {
	Log       *seglog.Log
	Host      replicaView
	Directory clusterView
	Stamp     func() covey.DiskStamp
}

type replicaView interface {
	Status() []replica.Status
	LastCommitted(covey.ShardID) (index, term uint64)
}

type clusterView interface {
	Cluster() (covey.ClusterID, uint32)
	Level() uint32
	FormerCluster(covey.ClusterID) bool
	FormerClusters() []string
	Survivors(covey.ClusterID) []covey.NodeID
	Node(covey.NodeID) (directory.Node, bool)
	Nodes() []directory.Node
	Ever() []covey.NodeID
	Pin(covey.NodeID) (ed25519.PublicKey, bool)
	Standbys() directory.Standbys
	Shards() covey.ShardID
	ShardMap() (map[covey.ShardID][]covey.NodeID, uint64)
	Lost(covey.ShardID) bool
}

// sole reports whether a node is the only voter according to the stored membership, which can change
// only through an entry in its own log.
func (e *engine) sole(id covey.ShardID, self covey.NodeID) (sole bool, confIndex uint64) {
	conf, confIndex := e.Log.Group(id).ConfState()
	return slices.Equal(conf.GetVoters(), []uint64{uint64(self)}) && len(conf.GetVotersOutgoing()) == 0, confIndex
}

// positions describes the replicas before they run.
func (e *engine) positions(self covey.NodeID) map[covey.ShardID]Position {
	logs := make(map[covey.ShardID]Position)
	for _, g := range e.Host.Status() {
		if len(g.Voters) > 0 {
			sole, _ := e.sole(g.Group, self)
			logs[g.Group] = Position{Last: g.Last, Commit: g.Committed, Term: g.Term, Sole: sole}
		}
	}
	return logs
}

// replicas returns the replicas that can be compared. A shard that is lost or not open yet may be
// created several times, each time with a new log.
func (e *engine) replicas() []replica.Status {
	return slices.DeleteFunc(e.Host.Status(), func(g replica.Status) bool {
		return len(g.Voters) == 0 || g.Group > min(e.Directory.Shards(), maxTips) || e.Directory.Lost(g.Group)
	})
}

func (e *engine) tips(self, other covey.NodeID) map[covey.ShardID]tip {
	tips := make(map[covey.ShardID]tip)
	for _, g := range e.replicas() {
		var t tip
		t.Index, t.Term = e.Host.LastCommitted(g.Group)
		t.Sole, _ = e.sole(g.Group, self) // after the index, so that it is at least as recent
		t.Sum = replica.EntrySum(e.Log.Group(g.Group), t.Index, t.Term)
		if sole, confIndex := e.sole(g.Group, other); sole {
			t.Appointed = confIndex
		}
		for _, f := range g.Followers {
			if f.Node == other {
				t.Acked = f.Match
				t.AckedTerm = g.Term
			}
		}
		tips[g.Group] = t
	}
	return tips
}

// logsAt describes the replicas for which another node has sent a tip.
func (e *engine) logsAt(self covey.NodeID, tips map[covey.ShardID]tip) map[covey.ShardID]localLog {
	// The membership and the commit index are read first, because they are only true of later logs.
	before := make(map[covey.ShardID]localLog)
	for _, g := range e.replicas() {
		var l localLog
		l.Sole, l.confIndex = e.sole(g.Group, self)
		state, _, _ := e.Log.Group(g.Group).InitialState() // never fails
		l.Commit = state.GetCommit()
		before[g.Group] = l
	}
	logs := make(map[covey.ShardID]localLog)
	for _, g := range e.replicas() {
		log := e.Log.Group(g.Group)
		l, known := before[g.Group]
		t := tips[g.Group]
		if !known || t.Index == 0 {
			continue
		}
		l.Last = g.Last
		l.Term = g.Term
		l.termAtTip, _ = log.Term(t.Index) // 0 if the log has no such entry
		l.sumAtTip = replica.EntrySum(log, t.Index, t.Term)
		if !log.Empty() {
			logs[g.Group] = l
		}
	}
	return logs
}

// voters returns the voters of the directory.
func (e *engine) voters() (ids []covey.NodeID) {
	conf, _ := e.Log.Group(covey.DirectoryShard).ConfState()
	for _, id := range conf.GetVoters() {
		ids = append(ids, covey.NodeID(id))
	}
	return ids
}

func (e *engine) removed(id covey.NodeID) bool {
	m, known := e.Directory.Node(id)
	return known && m.State == directory.Removed
}

func (e *engine) member(id covey.NodeID) bool {
	_, pinned := e.Directory.Pin(id)
	return pinned
}
