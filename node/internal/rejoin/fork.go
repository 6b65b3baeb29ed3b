package rejoin

import (
	"math"
	"slices"
	"sort"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/internal/lineage"
)

// bounds say where two logs of a shard part. The entries up to Low are shared, those after High are
// not, and those in between may be either.
type bounds struct {
	Low  uint64 `json:"low"`
	High uint64 `json:"high"`
}

const unbounded = math.MaxUint64

// An age places a log entry relative to the fork.
type age int

const (
	beforeFork age = iota
	inDoubt
	afterFork
)

func (b bounds) ageOf(index uint64) age {
	switch {
	case index <= b.Low:
		return beforeFork
	case index <= b.High:
		return inDoubt
	}
	return afterFork
}

// within combines an estimate with what a comparison has proved. A bound that it contradicts is dropped.
func (b bounds) within(proved bounds) bounds {
	result := proved
	if b.Low <= proved.High {
		result.Low = max(b.Low, proved.Low)
	}
	if b.High >= proved.Low {
		result.High = min(b.High, proved.High)
	}
	return result
}

// settled reports whether no entry is in doubt in a log that ends at last.
func (b bounds) settled(last uint64) bool { return b.Low >= min(b.High, last) }

// A past is what the recorded starts say about one side.
type past struct {
	unseen     []lineage.Start // after the last one that the other side has seen
	shared     bool            // the other side has seen one
	rolledBack bool            // it has seen a state that is not in this disk's past
}

// estimate returns the bounds of a fork that is at end or before. disagrees means that the log is not
// the one that the other side had at end.
func (p past) estimate(id covey.ShardID, end uint64, disagrees bool) bounds {
	accepted := slices.ContainsFunc(p.unseen, func(s lineage.Start) bool { return s.Accepted })
	if !p.shared || accepted { // a restore may have replaced the log with another node's
		return bounds{0, end}
	}
	if len(p.unseen) > 0 {
		at := p.unseen[0].Logs[id]
		switch {
		case at.Last > end || at.Last == end && disagrees: // the start explains nothing
		case at.Sole:
			return bounds{at.Last, at.Last}
		case p.rolledBack: // a leader may have replaced the entries after Commit
			return bounds{min(at.Commit, at.Last), at.Last}
		default: // it may have caught up through a third node
			return bounds{min(at.Commit, at.Last), end}
		}
	}
	if p.rolledBack || disagrees { // a snapshot with memory resumes without a start
		return bounds{0, end}
	}
	return bounds{end, end}
}

// withoutIdleStarts drops the unseen starts if a shard's log, which ends at last, has not changed since,
// as when an excluded node refused to start. Their commit index may lag, and would put shared mail in doubt.
func (p past) withoutIdleStarts(id covey.ShardID, last uint64) past {
	if !slices.ContainsFunc(p.unseen, func(s lineage.Start) bool { return s.Accepted || s.Logs[id].Last != last }) {
		p.unseen = nil
	}
	return p
}

// wasSole reports whether the node was a shard's only voter at an unseen start.
func (p past) wasSole(id covey.ShardID) bool {
	return slices.ContainsFunc(p.unseen, func(s lineage.Start) bool { return s.Logs[id].Sole })
}

// grew reports whether a shard's log, which ends at last, has got entries after an unseen start.
func (p past) grew(id covey.ShardID, last uint64) bool {
	return p.shared && len(p.unseen) > 0 && p.unseen[0].Logs[id].Last < last
}

// oneRun reports whether the node stored the entries from low to end without a restart. If low is shared,
// so is end, unless a snapshot with memory was resumed.
func (p past) oneRun(id covey.ShardID, log terms, low uint64, end directory.LogEnd) bool {
	if term, err := log.Term(low); err == nil { // a leader that restarts needs a new term
		return term == end.Term
	}
	recorded := false
	for _, s := range p.unseen {
		at := s.Logs[id].Last
		if s.Accepted || low <= at && at < end.Index {
			return false
		}
		recorded = recorded || at < low
	}
	return recorded
}

// terms is the part of a Raft log that fork reads.
type terms interface {
	FirstIndex() (uint64, error)
	LastIndex() (uint64, error)
	Term(index uint64) (uint64, error)
}

// fork is normally end.Index. But a main node sends entries before they are on its own disk, so after a
// power failure it may have replaced some that the standby has. Those have a later term.
func fork(log terms, end directory.LogEnd) uint64 {
	first, _ := log.FirstIndex() // neither fails
	last, _ := log.LastIndex()
	replaced := func(index uint64) bool {
		term, err := log.Term(index)
		return err == nil && term > end.Term
	}
	if last = min(last, end.Index); last < first || !replaced(last) {
		return end.Index
	}
	return first - 1 + uint64(sort.Search(int(last-first), func(i int) bool { return replaced(first + uint64(i)) }))
}
