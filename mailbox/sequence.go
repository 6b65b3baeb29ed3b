package mailbox

import (
	"sync/atomic"

	"github.com/covey-mail/covey"
)

// A Sequence generates delivery IDs that are unique across the cluster. It is safe for concurrent
// use.
type Sequence struct {
	node covey.NodeID
	boot uint64
	last atomic.Uint64
}

// NewSequence returns the sequence for one run of a node. boot must be higher than in any earlier
// run with the same node ID.
func NewSequence(node covey.NodeID, boot uint64) *Sequence {
	return &Sequence{node: node, boot: boot}
}

// Next returns a new ID.
func (s *Sequence) Next() covey.DeliveryID {
	return covey.DeliveryID{Node: s.node, Boot: s.boot, Seq: s.last.Add(1)}
}
