package control

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/dnscheck"
	"github.com/covey-mail/covey/node/internal/leavers"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/node/internal/queues"
	"github.com/covey-mail/covey/node/internal/topology"
)

// This file keeps the released names, other than methods, that belong to the services' subjects.

// An OutboundQueue lists and changes the outbound mail of all shards, with the methods List, Message,
// Count and Change. It holds at most one page per shard in memory.
type OutboundQueue = queues.OutboundQueue

// An OutboundList is the result of OutboundQueue.List.
type OutboundList = queues.OutboundList

// A Tally counts messages and their recipients.
type Tally = queues.Tally

// A ChangeResult is the result of OutboundQueue.Change.
type ChangeResult = queues.ChangeResult

// LeaveLookups are the operations with which the CLI and the console check a LeaveRequest before they
// send it. The method Warnings returns the likely mistakes.
type LeaveLookups = leavers.LeaveLookups

// A MoveUpdate describes what has changed in a move since the previous update.
type MoveUpdate = topology.MoveUpdate

// WaitForMove repeats op (DrainNode, RemoveNode or ReplaceNode) until the move is done, and calls
// progress after each unfinished attempt. Once the move has started, temporary errors are retried.
// Canceling ctx does not stop the move, but the node is not removed until op is called again.
func WaitForMove(ctx context.Context, op Operation[admin.NodeRequest, admin.NodeMove], req admin.NodeRequest, progress func(MoveUpdate)) (admin.NodeMove, error) {
	return topology.WaitForMove(ctx, op, req, progress)
}

// An Endpoint describes how clients reach a node.
type Endpoint = dnscheck.Endpoint

// ErrRemoved is the reason why a node that was removed or replaced is not ready. The CLI
// recognizes its text, also from older nodes, so it must not be reworded.
var ErrRemoved = covey.Errorf(covey.Denied, "this node was removed from the cluster")

// A Named is a node and its host name.
type Named = peers.Named
