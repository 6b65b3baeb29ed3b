package topology

import (
	"context"
	"time"

	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/node/admin"
)

// moveInterval is how often WaitForMove repeats its operation.
const moveInterval = time.Second

// A MoveUpdate describes what has changed in a move since the previous update.
type MoveUpdate struct {
	Left    int    // shards left to move; 0 if unchanged
	Waiting string // a new reason why the move is blocked; may be empty
}

// WaitForMove repeats op (DrainNode, RemoveNode or ReplaceNode) until the move is done, and calls
// progress after each unfinished attempt. Once the move has started, temporary errors are retried.
// Canceling ctx does not stop the move, but the node is not removed until op is called again.
func WaitForMove(ctx context.Context, op MoveFunc, req admin.NodeRequest, progress func(MoveUpdate)) (admin.NodeMove, error) {
	var last admin.NodeMove
	var reported string
	for started := false; ; started = true {
		m, err := op(ctx, req)
		if started && ctx.Err() == nil && admin.Temporary(err) {
			m = last
			err = nil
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
			update.Waiting = m.Waiting
			reported = m.Waiting
		}
		last = m
		progress(update)
		if !ctxtime.Sleep(ctx, moveInterval) {
			return m, ctx.Err()
		}
	}
}
