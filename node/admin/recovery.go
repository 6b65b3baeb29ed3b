package admin

import (
	"time"

	"github.com/covey-mail/covey"
)

// Operations for a cluster that has gone back in time.
const (
	ClusterRecover  = "cluster.recover"  // RecoverRequest → RecoverPlan
	ClusterRenew    = "cluster.renew"    // RenewRequest → Done; Status.Renewing shows the progress
	ClusterRestored = "cluster.restored" // Empty → Done; holds outbound mail and changes all OBJECTIDs
	ShardRecreate   = "shard.recreate"   // ShardRequest → Done; recreates a lost shard, empty
)

// A RecoverRequest plans or starts the recovery from a lost majority.
type RecoverRequest struct {
	// Survivors is the list from the plan that the operator has confirmed. The recovery starts only
	// if the same nodes still respond. If the list is empty, the plan is returned and nothing changes.
	Survivors []string `json:"survivors,omitempty"`

	// Force allows a recovery although the directory has a quorum, if a shard has none, or although
	// an earlier recovery is still waiting for a node.
	Force bool `json:"force,omitempty"`

	// UseMoved continues a shard that would otherwise be lost from a replica that had been moved to
	// another node. Such a replica lacks all changes since the move.
	UseMoved bool `json:"use_moved,omitempty"`

	// Takeover applies the rules of covey cluster takeover: the node must be a standby whose main node
	// does not respond, and Force accepts shards without a complete copy.
	Takeover bool `json:"takeover,omitempty"`

	// Start starts the recovery with the nodes that respond, whatever Survivors says. It saves a
	// second wait for the others.
	Start bool `json:"start,omitempty"`
}

// A RecoverPlan describes a recovery.
type RecoverPlan struct {
	Started   bool           `json:"started"`
	Cluster   string         `json:"cluster,omitempty"` // the new cluster ID, once started
	Survivors []string       `json:"survivors"`
	Excluded  []ExcludedNode `json:"excluded"` // the nodes that leave the cluster
	Shards    []RecoverShard `json:"shards"`

	Takeover *TakeoverPlan `json:"takeover,omitempty"` // for RecoverRequest.Takeover
}

// A TakeoverPlan says what a standby knows about the state of its copy.
type TakeoverPlan struct {
	Permanent bool `json:"permanent"` // this node is a permanent standby, for which no delivery waits

	// LastHeard is the last recorded response of the main node, or zero if there is none. InSync is
	// the state that it reported then, and OutOfSyncSince is the last response that reported
	// the standby in sync, if InSync is false and there was one.
	LastHeard      time.Time `json:"last_heard,omitzero"`
	InSync         bool      `json:"in_sync"`
	OutOfSyncSince time.Time `json:"out_of_sync_since,omitzero"`

	Restarted bool `json:"restarted,omitempty"` // this node was not running for part of the time since LastHeard
	CanRejoin bool `json:"can_rejoin"`          // the excluded nodes can rejoin with their data; always true in this version

	Incomplete []covey.ShardID `json:"incomplete,omitempty"` // the shards without a complete copy
}

// An ExcludedNode is a member that did not respond.
type ExcludedNode struct {
	Node     string `json:"node"`
	Address  string `json:"address"`
	Hostname string `json:"hostname,omitempty"` // empty if unknown
}

// The outcomes of a recovery for one shard.
const (
	ShardIntact    = "intact"    // a majority of its replicas survived
	ShardRecovered = "recovered" // it continues from one replica, which may lack the latest changes
	ShardLost      = "lost"      // no replica survived
)

// A RecoverShard describes what a recovery does with one shard.
type RecoverShard struct {
	ID        covey.ShardID `json:"id"`
	Outcome   string        `json:"outcome"`
	Source    string        `json:"source,omitempty"` // the node with the most advanced replica
	LastIndex uint64        `json:"last_index"`       // the last log entry of that replica
	Accounts  int           `json:"accounts"`
	Addresses []string      `json:"addresses,omitempty"` // the first accounts of a lost shard

	// MovedFrom is a survivor that still has an old replica of a lost shard; see
	// RecoverRequest.UseMoved.
	MovedFrom string `json:"moved_from,omitempty"`

	Warning string `json:"warning,omitempty"` // about a damaged or stopped replica
}

// A RenewRequest starts the renewal of every UIDVALIDITY.
type RenewRequest struct {
	Hold bool `json:"hold,omitempty"` // hold outbound mail first
}

// A ShardRequest names a mailbox shard.
type ShardRequest struct {
	Shard covey.ShardID `json:"shard"`

	// StayLost makes ShardRecreate leave the shard closed to everything but
	// transfer.Client.ForLostShards. Repeating the request without it opens the shard.
	StayLost bool `json:"stay_lost,omitempty"`
}
