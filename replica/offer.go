package replica

import (
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/snapshot"
)

const (
	// maxOffers limits the snapshots that a node has open for other nodes and, separately, the
	// snapshots that it downloads concurrently.
	maxOffers = 2

	// snapshotIdleTimeout is how long a snapshot stays open for a follower that requests no chunks.
	snapshotIdleTimeout = time.Minute
)

// An offer is a snapshot that followers may fetch from this leader. The core's MsgSnap carries its
// ID, and the follower then requests its chunks (Host.ServeSnapshot). Followers that need a
// snapshot at the same time share one offer.
type offer struct {
	group     *group
	id        uint64
	snap      snapshot.Snapshot
	meta      *raftpb.SnapshotMetadata
	confIndex uint64 // index of the entry that set meta's membership
	opened    uint64 // tick at which the snapshot was opened
	broken    atomic.Bool

	reading sync.Mutex // held while a chunk is read

	mu        sync.Mutex // guards the following; held only briefly
	receivers map[covey.NodeID]*receiver
}

// A receiver is a follower to which the snapshot was offered.
type receiver struct {
	offered   uint64 // tick of the latest offer
	requested uint64 // tick of its latest chunk request, or of the first offer
	chunks    uint64 // number sent
	progress  CopyProgress
}

// offers holds a node's open snapshots, across all groups.
type offers struct {
	open atomic.Int32 // open or being opened

	mu   sync.Mutex // guards byID
	byID map[uint64]*offer
}

func (s *offers) find(id uint64) *offer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byID[id]
}

func (s *offers) set(id uint64, o *offer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if o == nil {
		delete(s.byID, id)
	} else {
		s.byID[id] = o
	}
}

// reserve reserves a slot for another snapshot unless limit are open, and reports whether it did.
func (s *offers) reserve(limit int32) bool {
	if s.open.Add(1) <= limit {
		return true
	}
	s.open.Add(-1)
	return false
}

// ServeSnapshot returns a chunk of a snapshot that this node offered to the requesting peer, which
// must be authenticated. A chunk has at most snapshot.ChunkSize bytes; an empty one marks the end.
// ServeSnapshot reads from disk and may be called concurrently. NotFound means that the snapshot is
// gone and a new one must be offered.
func (h *Host) ServeSnapshot(requester covey.NodeID, req SnapshotRequest) ([]byte, error) {
	o := h.offers.find(req.ID)
	if o == nil || o.group.id != req.Group || !o.touch(requester, h.now.Load()) {
		return nil, covey.Errorf(covey.NotFound, "shard %d: snapshot %x is not available to node %s", req.Group, req.ID, requester)
	}
	o.reading.Lock()
	b, err := o.snap.ReadChunk(req.Chunk)
	o.reading.Unlock()
	o.touch(requester, h.now.Load())
	switch {
	case errors.Is(err, io.EOF):
		return nil, nil
	case err != nil:
		o.broken.Store(true)
		return nil, covey.Errorf(covey.NotFound, "shard %d: snapshot %x: %w", req.Group, req.ID, err)
	}
	o.noteSent(requester, req.Chunk, len(b))
	h.metrics.copyBytes.WithLabelValues("sent").Add(float64(len(b)))
	return b, nil
}

// touch records a follower's request, and reports whether the snapshot was offered to it.
func (o *offer) touch(node covey.NodeID, now uint64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	t := o.receivers[node]
	if t != nil {
		t.requested = now
	}
	return t != nil
}

// offerTo records that the core has offered the snapshot to a follower.
func (o *offer) offerTo(node covey.NodeID, now uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.receivers[node] == nil {
		o.receivers[node] = &receiver{requested: now}
	}
	o.receivers[node].offered = now
}

// offerFor returns a snapshot for the core to send. If no suitable one is open, it asks the applier
// to open one, and the core retries on the follower's next heartbeat response.
func (l *loop) offerFor(g *group) (*raftpb.Snapshot, error) {
	first, err := g.log.FirstIndex()
	if err != nil {
		return nil, err
	}
	for _, o := range g.offers {
		// A snapshot with an older membership may not include the follower.
		if o.confIndex == g.confIndex && o.meta.GetIndex()+1 >= first && !o.broken.Load() {
			return &raftpb.Snapshot{Metadata: o.meta, Data: binary.LittleEndian.AppendUint64(nil, o.id)}, nil
		}
	}
	if g.opening || g.dead || l.ticks < g.openAfter || l.drainDeadline != 0 || !l.h.offers.reserve(g.offerLimit(first)) {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	g.opening = true
	g.tasks.put(task{offer: true, confIndex: g.confIndex})
	return nil, raft.ErrSnapshotTemporarilyUnavailable
}

// offer opens a snapshot with the membership of confIndex, and notifies the loop.
func (g *group) offer(confIndex uint64) {
	o, err := g.openSnapshot(confIndex)
	if err != nil {
		g.h.offers.open.Add(-1)
	}
	if !g.h.events.put(opened{g, o, err}) && o != nil {
		g.closeSnapshot(o)
	}
}

func (g *group) openSnapshot(confIndex uint64) (o *offer, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = panicError(g.id, "open snapshot", v)
			g.fail(err)
		}
	}()
	snap, err := g.sm.(Snapshotter).Snapshot()
	if err != nil {
		if errors.Is(err, covey.DiskFull) {
			if _, _, rerr := g.recoverFromDiskFull(err, nil); rerr != nil {
				g.fail(rerr)
			}
		}
		return nil, err
	}
	o = &offer{group: g, id: g.h.nonce.Add(1), snap: snap, receivers: map[covey.NodeID]*receiver{}}
	err = g.describe(o)
	if err == nil && o.confIndex != confIndex {
		err = covey.Errorf(covey.Unavailable, "the snapshot has the membership of index %d, not %d", o.confIndex, confIndex)
	}
	if err != nil {
		return nil, errors.Join(err, snap.Close())
	}
	g.snapshots = append(g.snapshots, o)
	return o, nil
}

// describe sets the snapshot's metadata from the last applied entry, which need not be a command.
// If the state machine returned an older snapshot that is already open, its metadata is reused.
func (g *group) describe(o *offer) error {
	if index := o.snap.Index(); index != g.sm.Applied() {
		for _, other := range g.snapshots {
			if other.snap.Index() == index {
				o.meta, o.confIndex = other.meta, other.confIndex
				return nil
			}
		}
		return covey.Errorf(covey.Unavailable, "the snapshot at index %d is out of date", index)
	}
	g.mu.Lock()
	index := g.applied
	g.mu.Unlock()
	if g.applyConfIndex > index {
		return covey.Errorf(covey.Unavailable, "the membership is at index %d, but only %d is applied", g.applyConfIndex, index)
	}
	term, err := g.log.Term(index)
	if err != nil {
		return err
	}
	o.meta = &raftpb.SnapshotMetadata{Index: new(index), Term: new(term), ConfState: g.applyConf}
	o.confIndex = g.applyConfIndex
	return nil
}

// closeSnapshot releases a snapshot. It is called by the applier, or by Run after the applier has
// exited.
func (g *group) closeSnapshot(o *offer) {
	g.snapshots = slices.DeleteFunc(g.snapshots, func(c *offer) bool { return c == o })
	g.h.offers.open.Add(-1)
	if err := o.snap.Close(); err != nil {
		g.logger.Warn("close snapshot", "error", err)
	}
}

// pinned returns the index up to which the log may discard entries. A follower that is fetching a
// snapshot needs the entries after it.
func (g *group) pinned(index uint64) uint64 {
	for _, o := range g.snapshots {
		index = min(index, o.meta.GetIndex())
	}
	return index
}

// opened notifies the loop of the result of opening a snapshot.
type opened struct {
	group *group
	offer *offer // nil on error
	err   error
}

func (e opened) handle(l *loop) {
	g, o := e.group, e.offer
	g.opening = false
	if o == nil {
		g.openAfter = l.ticks + uint64(l.h.cfg.ElectionTicks)
		if covey.KindOf(e.err) == covey.Unavailable { // retry soon: pending entries or transfers must finish first
			g.openAfter = l.ticks + max(1, uint64(l.h.cfg.ElectionTicks)/5)
		}
		g.logger.Info("snapshot for a follower is not ready yet", "error", e.err)
		return
	}
	o.opened = l.ticks
	g.offers = append(g.offers, o)
	l.h.offers.set(o.id, o)
	if g.dead {
		l.withdraw(g, o)
	}
}

func (e opened) drop(*loop) {
	if e.offer != nil {
		e.group.closeSnapshot(e.offer)
	}
}

// noteOffered records the recipient of an outgoing MsgSnap.
func (l *loop) noteOffered(g *group, m *raftpb.Message) {
	id := snapshotID(m)
	for _, o := range g.offers {
		if o.id == id {
			o.offerTo(covey.NodeID(m.GetTo()), l.ticks)
			g.logger.Info("follower needs a snapshot", "follower", covey.NodeID(m.GetTo()).String(), "index", o.meta.GetIndex())
		}
	}
}

func snapshotID(m *raftpb.Message) uint64 {
	if data := m.GetSnapshot().GetData(); len(data) == 8 {
		return binary.LittleEndian.Uint64(data)
	}
	return 0
}

// tickOffers closes snapshots that are no longer needed. If a follower needs a snapshot but is not
// fetching one, tickOffers reports a failure to the core. The core then probes the follower again
// and offers a snapshot if one is still needed.
func (l *loop) tickOffers(g *group, members map[covey.NodeID]tracker.Progress) {
	waits := map[covey.NodeID]bool{}
	for node, pr := range members {
		if pr.State == tracker.StateSnapshot {
			waits[node] = true
		}
	}
	for _, o := range slices.Clone(g.offers) {
		if !l.offerInUse(g, o, members, waits) || o.broken.Load() {
			l.withdraw(g, o)
		}
	}
	for node := range waits {
		if !l.refusesSnapshots(g, node) { // otherwise another snapshot would be opened for a node that cannot accept it
			g.rn.ReportSnapshot(uint64(node), raft.SnapshotFailure)
		}
	}
}

// offerInUse reports whether an offer is still needed. It deletes the followers that are fetching
// the snapshot from the waits map, and drops receivers that have caught up or are gone.
func (l *loop) offerInUse(g *group, o *offer, members map[covey.NodeID]tracker.Progress, waits map[covey.NodeID]bool) bool {
	twoTimeouts := 2 * uint64(l.h.cfg.ElectionTicks)
	idle := max(twoTimeouts, uint64(snapshotIdleTimeout/l.h.cfg.Tick))
	o.mu.Lock()
	defer o.mu.Unlock()
	hadReceivers := len(o.receivers) > 0
	for node, t := range o.receivers {
		pr, member := members[node]
		if !member || l.ticks-t.requested > idle || pr.Match >= o.meta.GetIndex() {
			delete(o.receivers, node)
		} else if l.ticks-max(t.requested, t.offered) <= twoTimeouts && !o.broken.Load() {
			delete(waits, node)
		}
	}
	return len(o.receivers) > 0 || !hadReceivers && (g.isLeader || g.restore != nil) && l.ticks-o.opened <= 2*twoTimeouts
}

// withdraw ends an offer.
func (l *loop) withdraw(g *group, o *offer) {
	g.offers = slices.DeleteFunc(g.offers, func(c *offer) bool { return c == o })
	l.h.offers.set(o.id, nil)
	if !g.tasks.put(task{close: o}) {
		g.closeSnapshot(o)
	}
}
