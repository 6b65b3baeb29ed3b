package seglog

import "go.etcd.io/raft/v3/raftpb"

// A cache limits the entries that groups keep in memory, evicting the oldest first. It is guarded
// by Log.write.
type cache struct {
	limit int64
	bytes int64
	queue []cached // elements before index head have been evicted
	head  int
}

type cached struct {
	group *Group
	index uint64
	ent   *raftpb.Entry
}

// entryOverhead is the approximate memory use of an entry, excluding its data.
const entryOverhead = 160

func entryBytes(e *raftpb.Entry) int64 { return int64(len(e.GetData())) + entryOverhead }

// add records that e is cached in its slot in g.
func (c *cache) add(g *Group, e *raftpb.Entry) {
	c.queue = append(c.queue, cached{g, e.GetIndex(), e})
	c.bytes += entryBytes(e)
}

// trim evicts entries until the cache is within its limit. The caller must not hold any Group.mu.
func (c *cache) trim() {
	for c.bytes > c.limit && c.head < len(c.queue) {
		old := c.queue[c.head]
		c.queue[c.head] = cached{}
		c.head++
		c.bytes -= entryBytes(old.ent)
		old.group.evict(old.index, old.ent)
	}
	if c.head > len(c.queue)/2 {
		n := copy(c.queue, c.queue[c.head:])
		clear(c.queue[n:])
		c.queue, c.head = c.queue[:n], 0
	}
}

// evict drops a cached entry, unless it has been overwritten.
func (g *Group) evict(index uint64, ent *raftpb.Entry) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if s, err := g.slotLocked(index); err == nil && s.ent == ent {
		s.ent = nil
	}
}

// publish makes a written batch visible to readers.
func (l *Log) publish(b *Batch) {
	base := l.active.end - int64(len(b.buf))
	var g *Group
	for i := range b.changes {
		c := &b.changes[i]
		if c.kind == kindBodyCopy {
			continue
		}
		if g == nil || g.id != c.group {
			if g != nil {
				g.mu.Unlock()
			}
			g = l.Group(c.group)
			g.mu.Lock()
		}
		g.applyLocked(c, l.active.number, uint32(base+c.at))
		if c.kind == kindEntry && l.cache.limit > 0 && entryBytes(c.ent) <= l.cache.limit {
			g.slots[len(g.slots)-1].ent = c.ent
			l.cache.add(g, c.ent)
		}
	}
	if g != nil {
		g.mu.Unlock()
	}
	l.cache.trim()
}
