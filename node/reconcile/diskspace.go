package reconcile

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/placement"
)

// Bounds of the exponential backoff between attempts to transfer a group. A group accepts no
// proposals during an attempt, so failing attempts must not be frequent.
const (
	minTransferBackoff = 2 * time.Second
	maxTransferBackoff = time.Minute
)

// A transferBackoff tracks the attempts to transfer one group.
type transferBackoff struct {
	attempts int
	next     time.Time // earliest time of the next attempt
}

// transferForSpace transfers the groups that have a member with more free disk space than this
// node, and reports whether there are any. Unlike balance, it does not wait for leadership to
// settle, because the users of these groups may be unable to receive mail. It prefers the nodes
// that lead the fewest groups, as rebalancing eventually would.
func (r *Reconciler) transferForSpace(ctx context.Context, groups []Group, nodes []placement.Node, now time.Time) bool {
	previous, moved := r.spaceTransfers, false
	r.spaceTransfers = make(map[covey.ShardID]transferBackoff)
	leads := make(map[covey.NodeID]int)
	for _, leader := range r.leaders {
		leads[leader]++
	}
	for _, g := range groups {
		candidates := placement.Heirs(g.ID, g.Group, nodes)
		if len(candidates) == 0 {
			continue
		}
		moved = true
		backoff := previous[g.ID]
		if now.Before(backoff.next) {
			r.spaceTransfers[g.ID] = backoff
			continue
		}
		sortByLoad(candidates, nodes, leads)
		target := candidates[backoff.attempts%len(candidates)]
		leads[target]++
		r.spaceTransfers[g.ID] = transferBackoff{backoff.attempts + 1, now.Add(min(minTransferBackoff<<min(backoff.attempts, 10), maxTransferBackoff))}
		r.cfg.Logger.Info("disk space is low; transferring shard leadership", "shard", uint32(g.ID), "to", target.String())
		r.step(ctx, "transfer shard leadership away from a nearly full disk", g.ID, func(ctx context.Context) error {
			return r.cfg.Groups.TransferLeader(ctx, g.ID, target)
		})
	}
	return moved
}

// sortByLoad sorts the leading candidates, those with the same state and disk space as the first,
// by the number of groups that they lead.
func sortByLoad(candidates []covey.NodeID, nodes []placement.Node, leads map[covey.NodeID]int) {
	fitness := func(id covey.NodeID) (f placement.Node) {
		if i := slices.IndexFunc(nodes, func(n placement.Node) bool { return n.ID == id }); i >= 0 {
			f.State, f.Room = nodes[i].State, nodes[i].Room
		}
		return f
	}
	tied := 1
	for tied < len(candidates) && fitness(candidates[tied]) == fitness(candidates[0]) {
		tied++
	}
	slices.SortStableFunc(candidates[:tied], func(a, b covey.NodeID) int { return cmp.Compare(leads[a], leads[b]) })
}
