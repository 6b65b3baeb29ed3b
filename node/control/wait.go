package control

import (
	"context"
	"time"

	"github.com/covey-mail/covey/node/admin"
)

// moveInterval is how often WaitForMove repeats its operation.
const moveInterval = time.Second

// A MoveUpdate describes what has changed in a move since the previous update.
type MoveUpdate struct {
	Left    int    // shards left to move; 0 if unchanged
	Waiting string // a new reason why the move is blocked; may be empty
}

// WaitForMove repeats op, which is DrainNode, RemoveNode or ReplaceNode, until the move is done. It calls
// progress after each unfinished attempt. Once the move has started, temporary errors are retried.
// Canceling ctx stops the waiting but not the move; the node is only removed if op is repeated.
func WaitForMove(ctx context.Context, op Operation[admin.NodeRequest, admin.NodeMove], req admin.NodeRequest, progress func(MoveUpdate)) (admin.NodeMove, error) {
	var last admin.NodeMove
	var reported string
	for started := false; ; started = true {
		m, err := op(ctx, req)
		if started && ctx.Err() == nil && admin.Temporary(err) {
			m, err = last, nil
		}
		if err != nil || m.Done {
			return m, err
		}
		req.AcceptLoss = false // the first call recreated the lost shards

		var update MoveUpdate
		if len(m.Shards) != len(last.Shards) {
			update.Left = len(m.Shards)
		}
		// Report a reason only if it lasts for two attempts.
		if m.Waiting != "" && m.Waiting == last.Waiting && m.Waiting != reported {
			update.Waiting, reported = m.Waiting, m.Waiting
		}
		last = m
		progress(update)
		select {
		case <-ctx.Done():
			return m, ctx.Err()
		case <-time.After(moveInterval):
		}
	}
}
