package admin

import (
	"time"

	"github.com/covey-mail/covey"
)

// The states of a Repair.
const (
	RepairDamaged = "damaged"  // the damaged database is still in place
	RepairCopying = "copying"  // the node is receiving a new copy
	RepairDone    = "repaired" // listed for a week
)

// A Repair describes a database that a node has found to be damaged.
type Repair struct {
	Node   string        `json:"node"`
	Shard  covey.ShardID `json:"shard"` // 0 is the directory
	State  string        `json:"state"`
	Cause  string        `json:"cause"`
	Since  time.Time     `json:"since"`            // when the damage was found or repaired
	Detail string        `json:"detail,omitempty"` // why the repair has not started, and what to do
}
