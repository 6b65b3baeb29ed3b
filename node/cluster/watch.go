package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/membership"
	"github.com/covey-mail/covey/replica"
)

const (
	// longPollTime is how long a peer holds a MethodWatch call without news. Earlier versions hold
	// it for 8 s.
	longPollTime = 5 * time.Minute
	// peerRetryInterval is the time between attempts to reach a lost peer.
	peerRetryInterval = 200 * time.Millisecond
)

// watchers reports reachability to the routing table. It keeps one long poll open to each peer,
// which fails as soon as the link breaks: within a second if the peer's kernel resets the
// connection, and within about two if the peer goes silent. Gossip takes longer. Groups led by a
// lost peer start an election immediately.
type watchers struct {
	n       *Member
	mu      sync.Mutex
	cancels map[covey.NodeID]context.CancelFunc
	done    sync.WaitGroup

	warned        map[covey.NodeID]bool // non-members that forgetNonMembers has logged
	notYetReached map[covey.NodeID]bool // see replicaPeers; removed once a watcher starts
}

// pings wakes the watcher of a lost peer when that peer pings this node.
type pings struct {
	mu    sync.Mutex
	wakes map[covey.NodeID]chan struct{}
}

// from returns the channel that is signaled when a node pings this one.
func (p *pings) from(id covey.NodeID) chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.wakes == nil {
		p.wakes = make(map[covey.NodeID]chan struct{})
	}
	wake := p.wakes[id]
	if wake == nil {
		wake = make(chan struct{}, 1)
		p.wakes[id] = wake
	}
	return wake
}

func newWatchers(n *Member) *watchers {
	return &watchers{
		n: n, cancels: make(map[covey.NodeID]context.CancelFunc), warned: make(map[covey.NodeID]bool), notYetReached: replicaPeers(n.host.Status()),
	}
}

// replicaPeers returns the nodes that shared a shard with this node before it started. First
// contact with one of them means that one side has returned from an outage. A newly joined node has
// no shards, only the directory.
func replicaPeers(groups []replica.Status) map[covey.NodeID]bool {
	peers := make(map[covey.NodeID]bool)
	for _, g := range groups {
		if g.Group == covey.DirectoryShard {
			continue
		}
		for _, id := range g.Voters {
			peers[id] = true
		}
	}
	return peers
}

// maxWarned limits how many non-members are logged.
const maxWarned = 64

// forgetNonMembers removes non-members from gossip: removed nodes, or outsiders that have obtained
// the key.
func (w *watchers) forgetNonMembers(g *membership.Gossip, members []covey.NodeID) {
	for _, m := range g.Members() {
		if m.ID == w.n.folder.ID || slices.Contains(members, m.ID) {
			continue
		}
		// Without a leader, the directory may not know a node that has joined lately.
		if !w.warned[m.ID] && !w.n.links.isolated() && len(w.warned) < maxWarned {
			w.warned[m.ID] = true
			w.n.log.Warn("gossip from a node that is not a cluster member: either a removed node is still running, or the cluster secret has leaked",
				"id", m.ID.String(), "gossip", m.Gossip, "state", m.State.String())
		}
		g.Forget(m.ID)
	}
}

// watch ensures that exactly the given nodes are watched.
func (w *watchers) watch(ctx context.Context, nodes []covey.NodeID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	want := make(map[covey.NodeID]bool)
	for _, id := range nodes {
		if id == w.n.folder.ID {
			continue
		}
		want[id] = true
		if w.cancels[id] != nil {
			continue
		}
		ctx, end := context.WithCancel(ctx)
		w.cancels[id] = end
		lost := w.notYetReached[id]
		delete(w.notYetReached, id)
		w.done.Go(func() { w.follow(ctx, id, lost) })
		w.done.Go(func() { w.n.watchQuota(ctx, id) })
	}
	for id, end := range w.cancels {
		if !want[id] {
			end()
			delete(w.cancels, id)
		}
	}
}

// follow watches one node until ctx ends. If the lost argument is true, the first contact counts as
// the node's return from an outage.
func (w *watchers) follow(ctx context.Context, id covey.NodeID, lost bool) {
	defer func() {
		if w.n.ctx.Err() == nil { // the peer was removed; on shutdown its state is still needed to transfer leadership
			w.n.links.diskStates.lost(id)
		}
	}()
	for ctx.Err() == nil {
		if w.n.links.Ping(ctx, id) == nil {
			if lost {
				w.n.reconciler.Disturb()
			}
			w.n.table.Back(id)
			w.n.links.peerChanges.note(id)
			w.n.links.diskStates.reached(id)
			w.n.log.Debug("peer reached", "peer", id.String())
			err := w.longPoll(ctx, id)
			for err == nil {
				err = w.longPoll(ctx, id)
			}
			if ctx.Err() == nil {
				w.n.log.Info("peer lost", "peer", id.String(), "err", err)
				lost = true
				w.n.reconciler.Disturb()
				if errors.Is(err, covey.Unknown) { // any other error means that the peer is shutting down and transfers its leaderships itself
					w.n.host.Suspect(id)
				}
			}
		}
		if ctx.Err() != nil {
			return
		}
		w.n.table.Lost(id)
		w.n.links.diskStates.lost(id)
		select {
		case <-ctx.Done():
		case <-w.n.pings.from(id): // the peer is back: retry now, so that this node is not the last to notice
		case <-time.After(peerRetryInterval):
		}
	}
}

// longPoll calls MethodWatch, which returns after longPollTime or when the peer's disk state
// changes.
func (w *watchers) longPoll(ctx context.Context, id covey.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, 2*longPollTime)
	defer cancel()
	answer, err := w.n.links.Poll(ctx, id, MethodWatch, w.n.links.diskStates.request(id))
	if err == nil && w.n.links.diskStates.update(id, answer) {
		w.n.links.peerChanges.note(id)
		w.n.reconciler.Kick()
	}
	return err
}

// servePing handles MethodPing. A node that is shutting down returns Unavailable.
func (n *Member) servePing(_ context.Context, from covey.NodeID, _ []byte) ([]byte, error) {
	select {
	case n.pings.from(from) <- struct{}{}:
	default:
	}
	select {
	case <-n.links.leaving:
		return nil, covey.Errorf(covey.Unavailable, "the node is stopping")
	default:
		return nil, nil
	}
}

// serveWatch returns this node's disk state as soon as it differs from the caller's value, or after
// half of the caller's timeout. It returns early with an error on shutdown.
func (n *Member) serveWatch(ctx context.Context, _ covey.NodeID, known []byte) ([]byte, error) {
	timer := time.NewTimer(ctxtime.HalfLeft(ctx, longPollTime))
	defer timer.Stop()
	for {
		answer, update, changed := n.links.diskStates.reply(known)
		if update {
			return answer, nil
		}
		select {
		case <-changed:
		case <-timer.C:
			return answer, nil
		case <-n.links.leaving:
			return nil, covey.Errorf(covey.Unavailable, "the node is stopping")
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// maxShortReply is the largest reply, in bytes, that may delay a heartbeat on the control link.
const maxShortReply = 16 << 10

// serveOver handles MethodOver: it returns the accounts over quota if the list is short.
func (n *Member) serveOver(ctx context.Context, from covey.NodeID, request []byte) ([]byte, error) {
	reply, err := n.cfg.Quota.Serve(ctx, from, request)
	if len(reply) > maxShortReply {
		return nil, covey.Errorf(covey.TooBig, "the list of accounts over quota is too long: %d bytes", len(reply))
	}
	return reply, err
}

// watchQuota tracks the over-quota accounts reported by another node until ctx ends. While the list
// is short it uses the control link, so that an idle node needs no bulk links.
func (n *Member) watchQuota(ctx context.Context, id covey.NodeID) {
	long := false // the last reply exceeded maxShortReply
	for {
		err := n.cfg.Quota.Watch(ctx, id, func(ctx context.Context, request []byte) ([]byte, error) {
			if node, ok := n.directory.Node(id); !long && ok && feature.QuotaPolling.On(node.Level) {
				reply, err := n.links.Poll(ctx, id, MethodOver, request)
				if !errors.Is(err, covey.TooBig) {
					return reply, err
				}
			}
			reply, err := n.links.Poll(ctx, id, MethodQuota, request)
			long = len(reply) > maxShortReply
			return reply, err
		})
		if !ctxtime.Sleep(ctx, time.Second) {
			n.cfg.Quota.Forget(id) // the peer was removed, or this node is stopping
			return
		}
		n.log.Debug("could not fetch the accounts over quota", "by", id.String(), "err", err)
	}
}
