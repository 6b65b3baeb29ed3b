package lineage

import (
	"slices"

	"github.com/covey-mail/covey"
)

// A claim is what a node knows that another node's disk must agree with.
type claim struct {
	Seen  []Mark                `json:"seen"`
	Stamp covey.DiskStamp       `json:"stamp"` // the other node's, according to the directory
	Tips  map[covey.ShardID]tip `json:"tips"`

	// Quorum means that the sender reaches a majority of the directory's voters without the other node.
	Quorum bool `json:"quorum,omitempty"`
}

// A tip is the last entry that a replica knows to be committed.
type tip struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	Sum   uint32 `json:"sum,omitempty"` // 0 if unknown
	Sole  bool   `json:"sole,omitempty"`

	// Appointed is an index at which the other node was the sole voter, if it still is as far as the
	// sender knows.
	Appointed uint64 `json:"appointed,omitempty"`

	// A leader adds how far the other node has confirmed its log, and in which term.
	Acked     uint64 `json:"acked,omitempty"`
	AckedTerm uint64 `json:"acked_term,omitempty"`
}

// A localLog describes this node's replica of a shard. It must be read after the tip that it is
// compared with, because both logs keep growing.
type localLog struct {
	Position
	confIndex uint64 // the entry that set the membership

	// The entry at the tip's index. Either value is 0 if unknown.
	termAtTip uint64
	sumAtTip  uint32
}

// A stance says what a node does if the comparison goes against it.
type stance string

const (
	obeys     stance = "obeys"     // it stops serving
	waits     stance = "waits"     // it waits for more nodes, or for a restore
	overrules stance = "overrules" // its history is the one that continues
)

// A finding is the result of checking a node's own disk against a claim.
type finding struct {
	Lost    bool            `json:"lost,omitempty"`    // this disk lacks something that it once had
	Differs []covey.ShardID `json:"differs,omitempty"` // one of the two disks does
	Forked  bool            `json:"forked,omitempty"`  // a restore cannot continue from the newer disk

	// SoleSince has the index from which this node may have committed entries alone and unobserved.
	SoleSince map[covey.ShardID]uint64 `json:"sole_since,omitempty"`

	Stance stance `json:"stance"`
}

// examine checks this node's past and its logs against a claim. The stance is set only if the operator
// has accepted this disk since the other node last saw it.
func (r *Record) examine(c *claim, stamp covey.DiskStamp, logs map[covey.ShardID]localLog) *finding {
	f := &finding{SoleSince: make(map[covey.ShardID]uint64)}
	lacks := r.Lacks(c.Seen)
	f.Lost = lacks || !stamp.Follows(c.Stamp)
	unseen, _ := r.Unseen(c.Seen)
	for i, s := range slices.Backward(unseen) {
		if s.Accepted { // the restore may have replaced the logs that the earlier starts describe
			unseen = unseen[i+1:]
			f.Stance = overrules
			break
		}
	}
	for id, log := range logs {
		t := c.Tips[id]
		differs, forked := log.contradicts(t)
		if log.Sole {
			f.SoleSince[id] = log.confIndex
		}
		for _, s := range slices.Backward(unseen) {
			p := s.Logs[id]
			if !p.Sole {
				continue
			}
			f.SoleSince[id] = p.Last
			// Entries of a later term may have been committed after this start, and have reached the
			// other node through a third.
			if t.Index > p.Last && (t.Term <= p.Term || lacks) {
				differs = true
				forked = forked || log.Last > p.Last
			}
		}
		if differs {
			f.Differs = append(f.Differs, id)
		}
		f.Forked = f.Forked || forked
		f.Lost = f.Lost || log.Last < t.Appointed
		// Only the leader of a later term can make a follower drop entries that it has confirmed.
		f.Lost = f.Lost || log.Last < t.Acked && log.Term <= t.AckedTerm
	}
	return f
}

// contradicts reports whether this log and a tip cannot belong to one history, and whether both have
// entries of their own that an election cannot sort out.
func (l localLog) contradicts(t tip) (differs, forked bool) {
	otherSum := l.sumAtTip != 0 && t.Sum != 0 && l.sumAtTip != t.Sum
	otherTerm := l.termAtTip != 0 && l.termAtTip != t.Term
	switch {
	case otherSum:
		return true, true
	case otherTerm && (l.Sole || t.Index <= l.Commit):
		return true, l.Sole || t.Sole
	case l.Sole && t.Index > l.Last:
		return true, false
	}
	// If the role had been handed over since the tip was read, that would have taken a later entry.
	return l.Sole && t.Sole && l.confIndex <= t.Index, false
}

// A side is one node's part in a comparison.
type side struct {
	*finding
	node      covey.NodeID
	quorum    bool
	accepting bool // it runs with accept_older_disks
}

// A verdict is the outcome of a comparison. Both nodes reach the same one.
type verdict struct {
	conflict bool
	older    []covey.NodeID // the nodes whose disks were rolled back, if that is known
	outsider covey.NodeID   // the node that has to rejoin, if that is known
}

// judge combines the findings of two nodes.
func judge(a, b side) (v verdict) {
	differs := slices.Concat(a.Differs, b.Differs)
	v.conflict = a.Lost || b.Lost || len(differs) > 0
	if a.accepting && b.accepting {
		v.conflict = v.conflict && (a.Forked || b.Forked)
	}
	if !v.conflict {
		return v
	}
	if a.node > b.node {
		a, b = b, a
	}
	for _, pair := range [][2]side{{a, b}, {b, a}} {
		s, other := pair[0], pair[1]
		if !s.Lost && (other.Lost || !s.leftFirst(other, slices.Min(differs))) {
			continue
		}
		v.older = append(v.older, s.node)
		if s.Stance != overrules {
			v.outsider = s.node
		} else if v.outsider == 0 {
			v.outsider = other.node
		}
	}
	switch {
	case v.outsider != 0 || a.quorum == b.quorum:
	case a.quorum:
		v.outsider = b.node
	default:
		v.outsider = a.node
	}
	return v
}

// leftFirst reports whether s is the one that has left the common history of a shard. If both are sole
// voters, the later one was given its role by an entry that the earlier one has lost.
func (s side) leftFirst(other side, id covey.ShardID) bool {
	own, sole := s.SoleSince[id]
	theirs, otherSole := other.SoleSince[id]
	return sole && (!otherSole || own < theirs)
}

// stops reports whether a side stops serving.
func (v verdict) stops(s side) bool {
	return slices.Contains(v.older, s.node) && s.Stance == obeys
}
