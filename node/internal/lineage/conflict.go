package lineage

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// A Kind says how another node's history differs from this node's. The values are stored.
type Kind string

// The kinds of Conflict.
const (
	Older       Kind = "older"       // its disk was rolled back
	Newer       Kind = "newer"       // this node's disk was
	Diverged    Kind = "diverged"    // one of the two was
	Downgraded  Kind = "downgraded"  // it has gone back to a version that is too old for the cluster
	Predecessor Kind = "predecessor" // this cluster has excluded it
	Successor   Kind = "successor"   // it has taken over, but may not stop this node
	Copy        Kind = "copy"        // it has taken over on a copy of a member's disk
	Sibling     Kind = "sibling"     // both clusters have taken over from the same one
	Replaced    Kind = "replaced"    // an unrelated cluster has its address
)

// A conflict with a node that is not a member ends this long after the last contact. No command
// dismisses it, and the machine may have been scrapped.
const (
	runningTTL = 30 * time.Second
	stoppedTTL = time.Hour
	servedTTL  = 7 * 24 * time.Hour
)

// A Conflict is a node whose history differs from this node's.
type Conflict struct {
	Kind    Kind         `json:"kind"`
	Node    covey.NodeID `json:"node"`
	Addr    string       `json:"addr"`
	Cluster string       `json:"cluster"` // that node's

	Outsider covey.NodeID `json:"outsider,omitempty"` // which of two members has to rejoin, if that is known
	Stopped  bool         `json:"stopped,omitempty"`  // that node has stopped serving
	Served   bool         `json:"served,omitempty"`   // both have committed entries of their own
	Member   bool         `json:"member,omitempty"`   // it was a member at the last contact

	DiskIsCurrent bool `json:"disk_is_current,omitempty"` // it was downgraded, but its history has passed the check

	Since time.Time `json:"since"`
	Last  time.Time `json:"last"` // the last contact; the stored value may be earlier
}

// aboutDisk reports whether the conflict is caused by a rollback rather than by another cluster.
func (c Conflict) aboutDisk() bool {
	return c.Kind == Older || c.Kind == Newer || c.Kind == Diverged || c.Kind == Downgraded
}

// report records a conflict that this node has just observed.
func (c *Checker) report(conflict Conflict) {
	c.note(conflict)
	if conflict.Stopped {
		c.unrelayed.Store(true)
	}
}

func (c *Checker) note(conflict Conflict) {
	conflict.Member = c.engine.member(conflict.Node)
	isNew := false
	c.update(func(r *Record) bool {
		before, known := r.Conflicts[conflict.Node]
		if !known && len(r.Conflicts) >= directory.MaxNodes {
			return false
		}
		isNew = before.Kind != conflict.Kind
		conflict.Last = time.Now()
		conflict.Since = conflict.Last
		if !isNew {
			conflict.Since = before.Since
			conflict.Stopped = conflict.Stopped || before.Stopped // checks overlap
			conflict.Served = conflict.Served || before.Served
		}
		r.Conflicts[conflict.Node] = conflict
		return isNew || before.Stopped != conflict.Stopped || before.Outsider != conflict.Outsider
	})
	if isNew {
		problem, fix := c.Explain(conflict, conflict.Node.String())
		c.cfg.Logger.Error("another node has a different history", "id", conflict.Node.String(), "problem", problem, "fix", fix)
	}
}

// Forget ends the conflict with a node that has rejoined, on all members.
func (c *Checker) Forget(id covey.NodeID) {
	c.forget(id)
	m := c.compose(0)
	m.Rejoined = id
	c.broadcast(context.Background(), m, id)
}

func (c *Checker) forget(id covey.NodeID) {
	c.update(func(r *Record) bool {
		delete(r.Conflicts, id)
		return true
	})
}

// Conflicts returns the current conflicts, sorted by node.
func (c *Checker) Conflicts() []Conflict {
	if !c.active.Load() {
		return nil
	}
	return slices.DeleteFunc(c.storedConflicts(), func(conflict Conflict) bool { return !c.lasts(conflict) })
}

func (c *Checker) storedConflicts() []Conflict {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.SortedFunc(maps.Values(c.record.Conflicts), func(a, b Conflict) int { return cmp.Compare(a.Node, b.Node) })
}

// lasts reports whether a conflict still needs the operator's attention.
func (c *Checker) lasts(conflict Conflict) bool {
	member := c.engine.member(conflict.Node)
	occupant := c.nodeAt(conflict.Addr)
	switch {
	case conflict.Member && !member: // it is reported again if it still runs
		return false
	case member && conflict.aboutDisk():
		return true
	case occupant != conflict.Node && c.cfg.Net.Reaches(occupant): // the machine has joined again
		return false
	case conflict.Stopped && conflict.Served:
		return time.Since(conflict.Last) < servedTTL
	case conflict.Stopped:
		return time.Since(conflict.Last) < stoppedTTL
	}
	return time.Since(conflict.Last) < runningTTL
}

// Refused reports whether a member is kept out because of a rollback, and since when.
func (c *Checker) Refused(id covey.NodeID) (since time.Time, refused bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	conflict := c.record.Conflicts[id]
	return conflict.Since, conflict.aboutDisk()
}
