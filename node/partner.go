package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/lineage"
	"github.com/covey-mail/covey/replica"
)

// The main node of a pair is its own majority, so Raft does not keep it from serving after its standby
// has taken over, or from an old copy of its disk. Only the standby can tell it; see package lineage.

// unansweredReason is the reason of the hold on outbound mail that ends when the standby answers. It is
// stored in the directory, so it must not change.
const unansweredReason = "the standby has not answered since the main node started, and may have taken over; the hold ends when it answers"

const (
	partnerInterval = time.Second     // between queries
	partnerTimeout  = 2 * time.Second // for one query
)

// partner returns the other node of this node's pair, or 0.
func (n *Node) partner() covey.NodeID {
	// A recovery is about to end the pair. After a failed start, the Raft host runs without a directory.
	if n.recovering.Load() || n.engine.directory == nil {
		return 0
	}
	return n.engine.directory.Standbys().Pair.Partner(n.dataDir.ID)
}

// awaitStandby waits until a main node has compared its history with its standby's. If there is no
// answer, the node starts with outbound mail held, because the standby may have sent it.
func (n *Node) awaitStandby(ctx context.Context) error {
	const retryInterval = 100 * time.Millisecond
	pair, standby := n.engine.directory.Standbys().Pair, n.partner()
	if standby == 0 || standby == n.awaited || pair.Main != n.dataDir.ID && !pair.Switching {
		return nil
	}
	n.awaited = standby
	wait, cancel := context.WithTimeout(ctx, n.sys.StandbyTimeout)
	defer cancel()
	var last peer.Remote
	for first := true; first || ctxtime.Sleep(wait, retryInterval); first = false {
		from, compared := n.greet(wait, standby)
		switch {
		case n.aborted.Load() != nil:
			return errAborted
		case compared:
			return nil
		case from.Node == standby:
			last = from
		}
		if first {
			n.startup.report("waiting for the standby, in case it has taken over")
			n.log.Warn("waiting for the standby, in case it has taken over", "standby", standby.String(), "timeout", n.sys.StandbyTimeout)
		}
	}
	if ctx.Err() != nil {
		return fmt.Errorf("wait for the standby: %w", ctx.Err())
	}
	if last.Node == standby && last.Cluster != n.links.Cluster() { // its takeover has not finished
		n.agent.Met(last)
	}
	if n.aborted.Load() != nil {
		return errAborted
	}
	n.log.Warn("the standby has not answered: serving with outbound mail held", "standby", standby.String())
	n.unanswered.Store(true)
	return nil
}

// holdWithoutStandby stores the hold of awaitStandby, which takes a leader. The election may also have
// committed the entry that formed the pair.
func (n *Node) holdWithoutStandby(ctx context.Context) error {
	if err := n.awaitStandby(ctx); err != nil {
		return err
	}
	n.storeHold(ctx)
	return nil
}

// greet looks for a member, and reports whether the two have compared their histories, with whatever
// result. from is zero unless the member has answered as part of a cluster.
func (n *Node) greet(ctx context.Context, id covey.NodeID) (from peer.Remote, compared bool) {
	member, _ := n.engine.directory.Node(id)
	for _, addr := range append([]string{n.links.PeerAddr(member)}, n.cfg.Cluster.Join...) {
		remote, err := n.links.Lineage().Check(ctx, id, addr)
		if remote.Node == id && remote.Key.Equal(member.Key) && remote.Cluster != (covey.ClusterID{}) {
			return remote, err == nil || errors.Is(err, lineage.ErrConflict)
		}
	}
	return peer.Remote{}, false
}

// storeHold moves the hold from Node.unanswered to the directory, where the operator can see and end it.
// A hold with another reason is left as it is, so that the standby's answer does not end it.
func (n *Node) storeHold(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*partnerTimeout) // the entry may wait for the standby
	defer cancel()
	dir := n.engine.directory
	if n.unanswered.Load() && (dir.OutboundHold().Held || dir.HoldOutbound(ctx, unansweredReason) == nil) {
		n.unanswered.Store(false)
	}
}

// endHold ends the hold that awaitStandby has started, if it is still in force.
func (n *Node) endHold(ctx context.Context) {
	n.unanswered.Store(false)
	dir := n.engine.directory
	if h := dir.OutboundHold(); !h.Held || h.Reason != unansweredReason {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*partnerTimeout)
	defer cancel()
	if _, err := dir.ReleaseOutbound(ctx); err == nil { // otherwise the next answer does it
		n.log.Info("the standby has answered: releasing outbound mail")
	}
}

// watchPartner queries the other node of a pair, or the directory's leader on a permanent standby, until
// ctx ends. A takeover reports the last response.
func (n *Node) watchPartner(ctx context.Context) {
	defer n.agent.SaveContact()
	for range job.NowAndEvery(ctx, partnerInterval) {
		roles := n.engine.directory.Standbys()
		partner := roles.Pair.Partner(n.dataDir.ID)
		other := partner
		if slices.Contains(roles.Permanent, n.dataDir.ID) {
			other, _ = n.table.Known(covey.DirectoryShard)
		}
		status, ok := n.queryPartner(ctx, other)
		if ok && (roles.Pair.Main != n.dataDir.ID || roles.Pair.Switching) {
			n.agent.Heard(other, status)
		} else {
			n.agent.SaveContact()
		}
		switch {
		case ok && partner != 0:
			n.endHold(ctx)
		case partner != 0:
			n.greet(ctx, partner) // the link may be backing off, and a takeover must be noticed now
			fallthrough
		default:
			n.storeHold(ctx)
		}
	}
}

func (n *Node) queryPartner(ctx context.Context, id covey.NodeID) (status replica.PairStatus, ok bool) {
	if id == 0 || id == n.dataDir.ID {
		return status, false
	}
	ctx, cancel := context.WithTimeout(ctx, partnerTimeout)
	defer cancel()
	reply, err := n.links.Call(ctx, id, cluster.MethodPair)
	ok = err == nil && json.Unmarshal(reply, &status) == nil
	return status, ok
}
