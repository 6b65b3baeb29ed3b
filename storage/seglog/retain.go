package seglog

import (
	"slices"
	"sort"

	"github.com/covey-mail/covey"
)

// Applied records that the group's database has a durable checkpoint covering the entries up to the
// given index. Those entries are discarded and FirstIndex advances, except that a group with
// several members keeps the newest Config.Keep bytes of them. The index is clamped to the last
// entry and never moves backwards.
func (l *Log) Applied(id covey.ShardID, index uint64) {
	g := l.Group(id)
	g.mu.Lock()
	defer g.mu.Unlock()
	index = min(index, g.last())
	for ; g.applied < index; g.applied++ {
		if g.applied >= g.prev.index {
			g.kept += g.slots[g.applied-g.prev.index].cost()
		}
	}
	keep := max(l.keep.Load(), 0)
	if g.aloneLocked() {
		keep = 0
	}
	drop, kept := g.prev.index, g.kept
	for drop < g.applied && kept > keep {
		kept -= g.slots[drop-g.prev.index].cost()
		drop++
	}
	g.compactLocked(drop)
}

// SetReplicated records that every member of the group has stored the entries up to the given
// index, so they need not be kept for followers. The index may decrease, for example when a member
// is added. It is not stored, and is 0 after Open.
func (g *Group) SetReplicated(index uint64) { g.replicated.Store(index) }

// Replicated returns the index that was last passed to SetReplicated.
func (g *Group) Replicated() uint64 { return g.replicated.Load() }

// aloneLocked reports whether the group has a single member. Old entries are then never requested,
// because a new member starts from a snapshot.
func (g *Group) aloneLocked() bool {
	c := g.conf
	return c != nil && len(c.GetVoters())+len(c.GetVotersOutgoing())+len(c.GetLearners())+len(c.GetLearnersNext()) == 1
}

// horizon returns the number of the oldest segment that may be kept for followers: the log has
// grown past all older ones by Keep times the number of groups. Without this limit, an idle group
// would keep a segment forever.
func (l *Log) horizon() uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if len(l.segments) == 0 {
		return 0
	}
	keep := max(l.keep.Load(), 0) * int64(len(l.groups))
	newest := l.segments[len(l.segments)-1]
	i := sort.Search(len(l.segments), func(i int) bool { return newest.position()-l.segments[i].position() < keep })
	if i == len(l.segments) {
		return newest.number + 1
	}
	return l.segments[i].number
}

// expire discards the applied entries that every member has, if they are beyond the horizon. A
// quiet group never reaches Keep, and as long as it keeps one old entry, Open must read the footers
// of all later segments.
func (l *Log) expire() {
	horizon := l.horizon()
	for _, id := range l.Groups() {
		g := l.Group(id)
		end, _ := g.within(horizon)
		g.mu.Lock()
		g.compactLocked(min(end, g.applied, g.replicated.Load()))
		g.mu.Unlock()
	}
}

// Unapplied returns the groups that have entries in a segment beyond their last checkpoint (see
// Applied).
func (l *Log) Unapplied(segment uint64) []covey.ShardID {
	return slices.DeleteFunc(l.Groups(), func(id covey.ShardID) bool {
		g := l.Group(id)
		from, to := g.within(segment)
		return from == to || to <= g.appliedTo()
	})
}

// SetKeep changes Config.Keep, for example when disk space is low. With 0, no segment is kept for
// followers.
func (l *Log) SetKeep(bytes int64) { l.keep.Store(bytes) }

func (g *Group) appliedTo() uint64 {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.applied
}

// within returns the range (from, to] of the group's entries that are in a segment.
func (g *Group) within(segment uint64) (from, to uint64) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	// The log is written in order, so slots ascend by segment.
	i := sort.Search(len(g.slots), func(i int) bool { return g.slots[i].segment >= segment })
	j := sort.Search(len(g.slots), func(i int) bool { return g.slots[i].segment > segment })
	return g.prev.index + uint64(i), g.prev.index + uint64(j)
}

// Remove deletes a segment, even if it has entries that are being kept for followers. The caller
// must ensure that no body in it is still referenced. Remove returns covey.InUse if the segment is
// the newest, has an unapplied entry, or is protected by a Hold. Concurrent reads either succeed or
// return covey.NotFound.
//
// When Remove returns nil, the deletion is durable. After an error the segment may or may not
// exist.
func (l *Log) Remove(number uint64) error {
	l.write.Lock()
	defer l.write.Unlock()
	if err := l.Err(); err != nil {
		return err
	}
	s, err := l.segment(number)
	if err != nil {
		return err
	}
	if s == l.newest {
		return covey.Errorf(covey.InUse, "remove segment %d: it is the newest", number)
	}
	if err := l.checkNotHeld(number); err != nil {
		return err
	}
	if err := l.release(number); err != nil {
		return err
	}
	if err := l.unlist(s); err != nil {
		return err
	}
	err = l.discard(l.path(number))
	// Close the file only now. Before the unlink a reader could reopen it, and its descriptor would
	// keep the disk space in use.
	l.files.drop(s)
	if err != nil {
		return l.fail(err)
	}
	if err := l.cfg.FS.SyncDir(l.cfg.Dir); err != nil {
		return l.fail(err)
	}
	return nil
}

// checkNotHeld returns InUse if a Hold protects a segment.
func (l *Log) checkNotHeld(number uint64) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.checkNotHeldLocked(number)
}

func (l *Log) checkNotHeldLocked(number uint64) error {
	if n := l.held[number]; n > 0 {
		return covey.Errorf(covey.InUse, "remove segment %d: it has %d holds", number, n)
	}
	return nil
}

// unlist removes a segment from l.segments, unless a Hold was placed on it in the meantime.
func (l *Log) unlist(s *segment) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.checkNotHeldLocked(s.number); err != nil {
		return err
	}
	l.sealed.add(s, -1)
	if i, _ := l.search(s.number); i < len(l.segments)/2 { // move the shorter part
		copy(l.segments[1:], l.segments[:i])
		l.segments[0], l.segments = nil, l.segments[1:]
	} else {
		l.segments = slices.Delete(l.segments, i, i+1)
	}
	return nil
}

// release advances the groups' first indexes past a segment and makes them durable. Otherwise the
// next Open would report the segment's entries as missing.
func (l *Log) release(number uint64) error {
	groups := l.Groups()
	for _, id := range groups {
		g := l.Group(id)
		from, to := g.within(number)
		if applied := g.appliedTo(); from < to && to > applied {
			return covey.Errorf(covey.InUse, "remove segment %d: it holds entry %d of group %d, which has applied %d", number, to, id, applied)
		}
	}
	b := &l.marks
	b.Reset()
	defer b.Reset()
	for _, id := range groups {
		g := l.Group(id)
		from, to := g.within(number)
		g.mu.Lock()
		if from < to {
			g.compactLocked(to)
		}
		if g.prev != g.persistedPrev {
			b.first(id, g.prev)
		}
		g.mu.Unlock()
	}
	return l.put(b, Synced)
}
