package lineage

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/job"
)

const (
	watchInterval = 5 * time.Second
	removedRounds = 3  // removed nodes are dialed in every third round
	maxRemoved    = 16 // how many of the most recently removed nodes are still watched
)

// Watch repeats CheckAll until ctx ends, and includes removed nodes. The two sides of a split have no
// other reason to dial each other.
func (c *Checker) Watch(ctx context.Context) {
	c.serving.Store(true)
	round := 0
	for range job.Every(ctx, watchInterval) {
		var removed []directory.Node
		if round%removedRounds == 0 {
			removed = c.recentlyRemoved()
		}
		round++
		c.checkEach(ctx, c.targets(removed))
		c.relay(ctx)
		c.prune()
		job.Fail(ctx, c.unsaved())
	}
}

// unsaved returns the reason why the stored record is outdated, or nil.
func (c *Checker) unsaved() error {
	c.saving.Lock()
	defer c.saving.Unlock()
	if durable.IsFull(c.saveErr) {
		return covey.Errorf(covey.DiskFull, "%w", c.saveErr)
	}
	return c.saveErr
}

// relay tells the other members about the nodes that have stopped after meeting this one.
func (c *Checker) relay(ctx context.Context) {
	if !c.unrelayed.Swap(false) {
		return
	}
	for _, conflict := range c.Conflicts() {
		if conflict.Stopped {
			m := c.compose(0)
			m.Relayed = &conflict
			c.broadcast(ctx, m, conflict.Node)
		}
	}
}

// broadcast sends a message about a node to the other members that this one has a link to.
func (c *Checker) broadcast(ctx context.Context, m *message, about covey.NodeID) {
	var calls sync.WaitGroup
	for _, member := range c.engine.Directory.Nodes() {
		addr, _ := c.cfg.Addr(member.ID)
		if member.ID != about && c.cfg.Net.Reaches(member.ID) {
			calls.Go(func() { _, _, _ = c.call(ctx, addr, m) }) // only the member's status depends on it
		}
	}
	calls.Wait()
}

// CheckAll checks every address at which there may be a member that this node has no link to.
func (c *Checker) CheckAll(ctx context.Context) { c.checkEach(ctx, c.targets(nil)) }

func (c *Checker) checkEach(ctx context.Context, targets map[string]covey.NodeID) {
	var checking sync.WaitGroup
	for addr, id := range targets {
		if _, own := c.ownAddrs.Load(addr); own && id == 0 {
			continue
		}
		checking.Go(func() {
			from, _ := c.Check(ctx, id, addr) // it reports conflicts
			if from.Node == c.self {
				c.ownAddrs.Store(addr, true)
			}
		})
	}
	checking.Wait()
}

// targets returns the addresses to check, each with the member that is expected there or 0.
func (c *Checker) targets(removed []directory.Node) map[string]covey.NodeID {
	targets := make(map[string]covey.NodeID)
	members := c.engine.Directory.Nodes()
	missing := func(m directory.Node) bool { // in a large cluster, not all nodes need a link
		return m.ID != c.self && !c.cfg.Net.Reaches(m.ID) && !c.cfg.Alive(m.ID)
	}
	// A node that has no partner may be on a disk from before the partner joined.
	if len(members) == 1 || slices.ContainsFunc(members, missing) {
		for _, addr := range c.cfg.JoinAddrs() {
			targets[addr] = 0
		}
	}
	for _, m := range removed {
		targets[m.Peer] = 0
	}
	for _, conflict := range c.Conflicts() {
		targets[conflict.Addr] = 0
	}
	for _, m := range members {
		addr, _ := c.cfg.Addr(m.ID)
		_, refused := c.Refused(m.ID) // with a link, that was a copy of the node
		if missing(m) || refused {
			targets[addr] = m.ID
		} else {
			delete(targets, addr)
		}
	}
	delete(targets, "")
	return targets
}

// recentlyRemoved returns former members, the most recent first.
func (c *Checker) recentlyRemoved() (nodes []directory.Node) {
	for _, id := range c.engine.Directory.Ever() {
		if m, _ := c.engine.Directory.Node(id); m.State == directory.Removed {
			nodes = append(nodes, m)
		}
	}
	slices.SortFunc(nodes, func(a, b directory.Node) int {
		return cmp.Or(b.Changed.Compare(a.Changed), cmp.Compare(a.ID, b.ID))
	})
	return nodes[:min(len(nodes), maxRemoved)]
}

// nodeAt returns the member that has an address, or else the last one that had it, or 0.
func (c *Checker) nodeAt(addr string) covey.NodeID {
	for _, m := range slices.Concat(c.engine.Directory.Nodes(), c.recentlyRemoved()) {
		at, _ := c.cfg.Addr(m.ID)
		if m.ID != c.self && (at == addr || m.Peer == addr) {
			return m.ID
		}
	}
	return 0
}

// prune forgets the conflicts that have ended, and the nodes that were removed long ago.
func (c *Checker) prune() {
	recent := c.recentlyRemoved()
	old := func(id covey.NodeID, _ []Mark) bool {
		return c.engine.removed(id) && !slices.ContainsFunc(recent, func(m directory.Node) bool { return m.ID == id })
	}
	ended := slices.DeleteFunc(c.storedConflicts(), c.lasts)
	c.update(func(r *Record) bool {
		maps.DeleteFunc(c.passed, func(_ covey.NodeID, at time.Time) bool { return time.Since(at) > passTTL })
		maps.DeleteFunc(c.supported, func(id covey.NodeID, _ uint32) bool { return c.engine.removed(id) })
		maps.DeleteFunc(r.Seen, old)
		maps.DeleteFunc(r.Conflicts, func(_ covey.NodeID, conflict Conflict) bool { return slices.Contains(ended, conflict) })
		return len(ended) > 0
	})
}
