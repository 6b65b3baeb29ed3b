// Package recovery turns the survivors of a lost majority into a working cluster.
//
// The node on which the operator runs the command collects a Report from every node that responds,
// and derives a Plan. Each survivor stores the plan in its data directory, and carries it out at its
// next start, before any Raft group runs. The stages of the stored plan are:
//
//  1. Prepared: the plan has no effect yet, and another may replace it.
//  2. Committed: the coordinator commits once every survivor is prepared. A survivor that misses the
//     message commits when it meets a member that has the new cluster ID.
//  3. Applied: the node has the new cluster ID and has rewritten its logs. The file is deleted when
//     the node's directory has the new ID too.
//
// Every step can be repeated, so a crash at any point is harmless. The new cluster ID keeps the
// other nodes out.
package recovery

import (
	"fmt"
	"maps"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/replica"
)

// A Report describes what one node has.
type Report struct {
	Copies  map[covey.ShardID]Copy  `json:"copies"`
	Members map[covey.NodeID]string `json:"members"` // peer addresses, according to the node's directory
	Removed []covey.NodeID          `json:"removed"`

	// Newcomers has the addresses of nodes that seem to have joined after the end of that directory.
	Newcomers map[covey.NodeID]string `json:"newcomers,omitempty"`

	// Shards is the number of open shards according to the node's directory. It is 0 in reports
	// from versions that cannot add shards.
	Shards covey.ShardID `json:"shards,omitempty"`

	// Moved is the record of a Tracker, according to the node's directory.
	Moved movedShards `json:"moved,omitempty"`

	// The node's role, according to its directory.
	Paired    bool `json:"paired,omitempty"`
	Permanent bool `json:"permanent,omitempty"` // a permanent standby

	// Seen lists the starts that the node has seen, including its own.
	Seen []directory.NodeStart `json:"seen,omitempty"`
}

// A Copy is a node's replica of one shard. A node that was a member of the shard earlier has a Copy
// without voters, which records only its term.
type Copy struct {
	replica.LogState
	Failed bool   `json:",omitempty"` // the replica has stopped with an error
	Left   bool   `json:",omitempty"` // the node is no longer a member, but has not deleted the replica yet
	Sum    uint32 `json:",omitempty"` // replica.EntrySum of the last entry

	Damaged bool `json:",omitempty"` // its database is known to be damaged, although it may still run
}

// better reports whether a shard should continue from c rather than from other.
func (c Copy) better(other Copy) bool {
	if c.Failed != other.Failed {
		return other.Failed
	}
	sameLog := !c.Older(other.LogState) && !other.Older(c.LogState)
	if sameLog {
		return other.Damaged && !c.Damaged
	}
	return other.Older(c.LogState)
}

// A Plan says how each shard continues.
type Plan struct {
	Cluster   covey.ClusterID         `json:"cluster"`   // the new ID
	Survivors map[covey.NodeID]string `json:"survivors"` // with their peer addresses
	Shards    []Shard                 `json:"shards"`    // indexed by shard ID

	// Discard lists the lost shards of which survivors still have a replica that was moved away.
	Discard []covey.ShardID `json:"discard,omitempty"`

	// Ends is indexed by shard ID, and says where the logs that continue have ended. It is empty in
	// plans from versions without standbys.
	Ends []directory.LogEnd `json:"ends,omitempty"`

	// Seen lists the starts that a survivor has seen.
	Seen []directory.NodeStart `json:"seen,omitempty"`
}

// A Shard is the plan for one Raft group. A lost shard has no voters.
type Shard struct {
	Voters []covey.NodeID `json:"voters,omitempty"`

	// Term is not 0 if the group has no quorum. Its only voter then takes over in this term, and the
	// other survivors discard their replicas.
	Term uint64 `json:"term,omitempty"`
}

// reports holds the Report of each survivor.
type reports map[covey.NodeID]Report

// newest returns the most advanced copy of a shard and its node, or node 0 if there is none. Of equal
// copies, that of a permanent standby is the last choice, because the shard would have to move again.
func (all reports) newest(id covey.ShardID) (source covey.NodeID, best Copy) {
	for _, node := range slices.Sorted(maps.Keys(all)) {
		c := all[node].Copies[id]
		if len(c.Voters) > 0 && (source == 0 || c.better(best) || all[source].Permanent && !all[node].Permanent && !best.better(c)) {
			source, best = node, c
		}
	}
	return source, best
}

// damageWarning says what damage may cost if a shard continues from its newest copy, or returns "".
func (all reports) damageWarning(id covey.ShardID) string {
	if all.planShard(id).Term == 0 { // no replica is discarded
		return ""
	}
	source, best := all.newest(id)
	if best.Damaged {
		return fmt.Sprintf("it continues from the damaged database on node %s, and any other replica is deleted", source)
	}
	for _, node := range slices.Sorted(maps.Keys(all)) {
		if c := all[node].Copies[id]; c.Failed && best.Older(c.LogState) {
			return fmt.Sprintf("the stopped replica on node %s has newer changes, and is deleted", node)
		}
	}
	return ""
}

// highest returns the highest shard that any survivor knows of, whether it is open or pending.
func (all reports) highest() (id covey.ShardID) {
	for _, r := range all {
		for other := range r.Copies {
			id = max(id, min(other, folder.MaxShards))
		}
	}
	return id
}

// open returns the number of shards that can hold accounts after the recovery.
func (all reports) open() covey.ShardID {
	source, _ := all.newest(covey.DirectoryShard)
	if n := all[source].Shards; n > 0 {
		return min(n, all.highest())
	}
	return all.highest()
}

// working returns those of the nodes that have survived with a usable copy of a shard.
func (all reports) working(id covey.ShardID, nodes []covey.NodeID) []covey.NodeID {
	return slices.DeleteFunc(slices.Clone(nodes), func(node covey.NodeID) bool {
		c := all[node].Copies[id]
		return len(c.Voters) == 0 || c.Failed
	})
}

// hasQuorum reports whether the survivors can elect a leader of a shard by themselves.
func (all reports) hasQuorum(id covey.ShardID) bool {
	_, c := all.newest(id)
	majority := func(voters []covey.NodeID) bool { return len(all.working(id, voters)) > len(voters)/2 }
	return majority(c.Voters) && (len(c.Leaving) == 0 || majority(c.Leaving))
}

// planShard decides how a shard continues. A mailbox shard with a quorum is left alone, because it
// keeps accepting mail after its replicas have reported. The directory is always taken over, so
// that one node can change it before any other node reads it.
func (all reports) planShard(id covey.ShardID) Shard {
	source, c := all.newest(id)
	switch {
	case source == 0:
		return Shard{}
	case id != covey.DirectoryShard && all.hasQuorum(id):
		voters := all.working(id, c.Voters)
		if len(voters) > 1 || !all[voters[0]].Paired {
			return Shard{Voters: voters}
		}
		// After an interrupted switch, the log may hold a change that would give the lost node a vote.
		source = voters[0]
	}
	var term uint64
	for _, r := range all {
		term = max(term, r.Copies[id].Term)
	}
	return Shard{Voters: []covey.NodeID{source}, Term: term + 1}
}

// Voters returns the voters of every shard, indexed by shard ID.
func (p *Plan) Voters() [][]covey.NodeID {
	voters := make([][]covey.NodeID, len(p.Shards))
	for id, s := range p.Shards {
		voters[id] = s.Voters
	}
	return voters
}

// Nodes returns the survivors in ascending order.
func (p *Plan) Nodes() []covey.NodeID { return slices.Sorted(maps.Keys(p.Survivors)) }

// check validates a plan that was read from a file or received from another node. It must cover at
// least the given number of shards.
func (p *Plan) check(self covey.NodeID, shards int) error {
	if _, survives := p.Survivors[self]; !survives || len(p.Shards) <= shards || p.Cluster == (covey.ClusterID{}) || p.Shards[0].Term == 0 {
		return covey.Errorf(covey.Invalid, "the recovery plan is not for this node")
	}
	for id, s := range p.Shards {
		if s.Term != 0 && len(s.Voters) != 1 {
			return covey.Errorf(covey.Invalid, "the recovery plan has %d sources for shard %d", len(s.Voters), id)
		}
		if (id == 0 || len(s.Voters) > 0) && slices.Contains(p.Discard, covey.ShardID(id)) {
			return covey.Errorf(covey.Invalid, "the recovery plan discards shard %d, which is not lost", id)
		}
	}
	return nil
}
