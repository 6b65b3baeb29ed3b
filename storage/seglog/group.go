package seglog

import (
	"slices"
	"sync"
	"sync/atomic"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
)

// A Group is one Raft group's part of the log. It implements raft.Storage. Its methods may be
// called concurrently with each other and with Log.Write.
type Group struct {
	id  covey.ShardID
	log *Log

	plan struct { // what the state will be once the records validated so far are written; guarded by Log.write
		generation uint64
		prev, last uint64
		empty      bool
	}

	replicated atomic.Uint64 // see SetReplicated

	mu            sync.RWMutex // guards the following
	prev          position     // the entry before slots[0]
	persistedPrev position     // the value of prev that a restart would find
	slots         []slot       // entry prev.index+1+i is slots[i]
	applied       uint64       // set by Log.Applied
	kept          int64        // total slot.cost of the applied entries that are still kept
	hard          hardState
	conf          *raftpb.ConfState // immutable; nil if none was written
	confIndex     uint64
	snapshots     func() (*raftpb.Snapshot, error)
}

var _ raft.Storage = (*Group)(nil)

// A slot locates one entry on disk. It takes 40 bytes of memory.
type slot struct {
	term    uint64
	segment uint64
	offset  uint32 // of the record
	length  uint32 // of the payload
	entry   raftpb.EntryType
	ent     *raftpb.Entry // nil if not cached
}

// cost returns the size that an entry counts against Config.Keep. The 1 KiB minimum limits the
// number of slots in a group with tiny entries.
func (s *slot) cost() int64 { return max(recordHeader+int64(s.length), 1<<10) }

func (g *Group) last() uint64 { return g.prev.index + uint64(len(g.slots)) }

// beginCheck resets g.plan, once per batch, before the batch is validated.
func (g *Group) beginCheck(generation uint64) {
	if g.plan.generation == generation {
		return
	}
	g.mu.RLock()
	defer g.mu.RUnlock()
	g.plan.generation, g.plan.prev, g.plan.last, g.plan.empty = generation, g.prev.index, g.last(), g.emptyLocked()
}

// admit returns an error if a record cannot follow the group's earlier records.
func (g *Group) admit(r *record) error {
	p := &g.plan
	switch r.kind {
	case kindEntry:
		if r.index <= p.prev || r.index > p.last+1 {
			return covey.Errorf(covey.Invalid, "write log: group %d: entry %d does not fit entries %d to %d", g.id, r.index, p.prev+1, p.last)
		}
		p.last = r.index
	case kindSnapshot:
		if r.index < p.prev && !p.empty {
			return covey.Errorf(covey.Invalid, "write log: group %d: snapshot at %d is older than the first entry %d", g.id, r.index, p.prev+1)
		}
		p.prev, p.last, p.empty = r.index, r.index, false
	}
	return nil
}

// applyLocked makes a written record visible.
func (g *Group) applyLocked(c *change, segment uint64, offset uint32) {
	switch c.kind {
	case kindEntry:
		g.truncateLocked(c.index)
		g.slots = append(g.slots, slot{
			term: c.term, segment: segment, offset: offset, length: c.length, entry: c.entry,
		})
	case kindHardState:
		g.hard = hardState{term: c.term, vote: c.vote, commit: c.index}
	case kindConfState:
		g.conf, g.confIndex = c.conf, c.index
	case kindFirst:
		g.persistedPrev = position{c.index, c.term}
	case kindSnapshot:
		g.prev, g.slots = position{c.index, c.term}, nil
		g.persistedPrev = g.prev
		g.applied, g.kept = c.index, 0
		g.restartLocked(c)
	}
}

// restartLocked sets the membership from a snapshot record, or clears it if the group was removed.
func (g *Group) restartLocked(c *change) {
	g.conf, g.confIndex = c.conf, c.index
	if len(c.conf.GetVoters()) == 0 {
		g.conf, g.confIndex = nil, 0
	}
}

// truncateLocked drops the entry with the given index and all later ones.
func (g *Group) truncateLocked(index uint64) {
	if index > g.last() {
		return
	}
	keep := index - min(index, g.prev.index+1)
	clear(g.slots[keep:])
	g.slots = g.slots[:keep]
	if g.applied > g.last() { // only if the state machine was ahead of the log
		g.applied = g.last()
		g.kept = 0
		for i := range g.slots {
			g.kept += g.slots[i].cost()
		}
	}
}

// compactLocked drops the entries up to index, which must not exceed the last index.
func (g *Group) compactLocked(index uint64) {
	if index <= g.prev.index {
		return
	}
	n := index - g.prev.index
	for i := range g.slots[:n] {
		if g.prev.index+uint64(i)+1 <= g.applied {
			g.kept -= g.slots[i].cost()
		}
	}
	g.prev = position{index, g.slots[n-1].term}
	rest := g.slots[n:]
	switch {
	case uint64(len(rest)) > n:
		clear(g.slots[:n]) // release cached entries; a later append reallocates the slice
		g.slots = rest
	case cap(g.slots) > 4*len(rest)+64:
		g.slots = slices.Clone(rest)
	default:
		m := copy(g.slots, rest)
		clear(g.slots[m:])
		g.slots = g.slots[:m]
	}
}

// slotLocked finds an entry. The errors are those of raft.Storage.
func (g *Group) slotLocked(index uint64) (*slot, error) {
	switch {
	case index <= g.prev.index:
		return nil, raft.ErrCompacted
	case index > g.last():
		return nil, raft.ErrUnavailable
	}
	return &g.slots[index-g.prev.index-1], nil
}

// InitialState returns the last hard state (nil if there is none) and membership that were written.
// The commit index may be behind the state machine's applied index.
func (g *Group) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	cs := raftpb.EnsureConfState(cloneConf(g.conf))
	if g.hard == (hardState{}) {
		return nil, cs, nil
	}
	return &raftpb.HardState{Term: new(g.hard.term), Vote: new(g.hard.vote), Commit: new(g.hard.commit)}, cs, nil
}

// ConfState returns the membership, or nil if none was ever written, and the index at which it was
// set.
func (g *Group) ConfState() (*raftpb.ConfState, uint64) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return cloneConf(g.conf), g.confIndex
}

// Empty reports whether the log has neither entries nor a membership for the group. This means that
// the group was never on this node, was removed, or has received nothing from its leader yet. An
// empty group may still have a term, a vote and, after a removal, a LastIndex.
func (g *Group) Empty() bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.emptyLocked()
}

func (g *Group) emptyLocked() bool { return len(g.slots) == 0 && g.conf == nil }

// Term implements raft.Storage.
func (g *Group) Term(index uint64) (uint64, error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if index == g.prev.index {
		return g.prev.term, nil
	}
	s, err := g.slotLocked(index)
	if err != nil {
		return 0, err
	}
	return s.term, nil
}

// FirstIndex implements raft.Storage. Log.Applied and Log.Remove advance the first index.
func (g *Group) FirstIndex() (uint64, error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.prev.index + 1, nil
}

// LastIndex implements raft.Storage. If a state machine's applied index is higher than this right
// after Open, the log is corrupt or is the wrong one, and the node must be replaced.
func (g *Group) LastIndex() (uint64, error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.last(), nil
}

// SetSnapshots sets the function that Snapshot calls. Call it before the group's Raft node is
// created.
func (g *Group) SetSnapshots(source func() (*raftpb.Snapshot, error)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.snapshots = source
}

// Snapshot implements raft.Storage. Until SetSnapshots has been called, it returns
// raft.ErrSnapshotTemporarilyUnavailable.
func (g *Group) Snapshot() (*raftpb.Snapshot, error) {
	g.mu.RLock()
	source := g.snapshots
	g.mu.RUnlock()
	if source == nil {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return source()
}
