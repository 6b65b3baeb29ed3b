package control

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/dnscheck"
	"github.com/covey-mail/covey/node/internal/leavers"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/node/internal/queues"
	"github.com/covey-mail/covey/node/internal/topology"
)

// This file keeps the released names, other than methods, that belong to the services' subjects.
// A type that was released as this package's own stays declared here: apidiff rejects an alias in its place.

// An OutboundQueue lists and changes the outbound mail of all shards. It holds at most one page per
// shard in memory. Its methods use the filters of a request and ignore Shard.
type OutboundQueue queues.OutboundQueue

// An OutboundList is the result of OutboundQueue.List.
type OutboundList queues.OutboundList

// List returns up to limit matching messages.
func (q OutboundQueue) List(ctx context.Context, req admin.OutgoingRequest, limit int) (OutboundList, error) {
	list, err := queues.OutboundQueue(q).List(ctx, req, limit)
	return OutboundList(list), err
}

// Message returns the queued message with this delivery ID, including all its recipients.
func (q OutboundQueue) Message(ctx context.Context, id string) (admin.Outgoing, error) {
	return queues.OutboundQueue(q).Message(ctx, id)
}

// A Tally counts messages and their recipients.
type Tally queues.Tally

// Count counts the matching messages, but stops once the count exceeds the limit. It skips
// unavailable shards.
func (q OutboundQueue) Count(ctx context.Context, req admin.OutgoingRequest, limit int) (Tally, error) {
	tally, err := queues.OutboundQueue(q).Count(ctx, req, limit)
	return Tally(tally), err
}

// A ChangeResult is the result of OutboundQueue.Change.
type ChangeResult struct {
	Tally                // what was changed
	Unchanged   []string // requested delivery IDs that had nothing to change
	StalledNode string   // a dead node whose unfinished deliveries were retried, and may arrive twice
	Skipped     int      // messages that an operator holds, which a domain admin cannot change
}

// Change applies req.Change to all matching messages. If a shard fails, the others are still changed, and
// the result is valid despite the error. The error is Denied if messages were skipped, and either they
// were selected by ID or nothing was changed.
func (q OutboundQueue) Change(ctx context.Context, req admin.OutgoingRequest) (ChangeResult, error) {
	res, err := queues.OutboundQueue(q).Change(ctx, req)
	if err == nil && res.Skipped > 0 && (len(req.Deliveries) > 0 || res.Messages == 0) {
		err = covey.Errorf(covey.Denied, "%w", covey.Bound("only an operator can change mail that an operator holds: skipped "+textclean.Plural(res.Skipped, "message")))
	}
	return ChangeResult{Tally: Tally(res.Tally), Unchanged: res.Unchanged, StalledNode: res.StalledNode, Skipped: res.Skipped}, err
}

// LeaveLookups are the operations with which the CLI and the console check a LeaveRequest before they
// send it.
type LeaveLookups leavers.LeaveLookups

// Warnings returns the likely mistakes in a request.
func (l LeaveLookups) Warnings(r admin.LeaveRequest) []string {
	return leavers.LeaveLookups(l).Warnings(r)
}

// A MoveUpdate describes what has changed in a move since the previous update.
type MoveUpdate topology.MoveUpdate

// WaitForMove repeats op (DrainNode, RemoveNode or ReplaceNode) until the move is done, and calls
// progress after each unfinished attempt. Once the move has started, temporary errors are retried.
// Canceling ctx does not stop the move, but the node is not removed until op is called again.
func WaitForMove(ctx context.Context, op Operation[admin.NodeRequest, admin.NodeMove], req admin.NodeRequest, progress func(MoveUpdate)) (admin.NodeMove, error) {
	return topology.WaitForMove(ctx, op, req, func(u topology.MoveUpdate) { progress(MoveUpdate(u)) })
}

// An Endpoint describes how clients reach a node.
type Endpoint = dnscheck.Endpoint

// ErrRemoved is the reason why a node that was removed or replaced is not ready. The CLI
// recognizes its text, also from older nodes, so it must not be reworded.
var ErrRemoved = covey.Errorf(covey.Denied, "this node was removed from the cluster")

// A Named is a node and its host name.
type Named = peers.Named
