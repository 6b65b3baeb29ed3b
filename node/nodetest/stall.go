package nodetest

import (
	"context"
	"time"
)

// maxStall is the longest pause of the test process that is considered harmless. It is well below
// the nodes' failure detection timeouts, because several pauses can add up.
const maxStall = 500 * time.Millisecond

// watchStalls sets c.stalled if an overloaded machine pauses this process. It runs until ctx ends.
// The nodes treat such a pause as a real failure, and may defer mail or stop rebalancing leaders.
// They must still not lose mail, so only assertions about availability check c.stalled.
func (c *Cluster) watchStalls(ctx context.Context) {
	tick := time.NewTicker(maxStall / 10)
	defer tick.Stop()
	for last := time.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		now := time.Now()
		if now.Sub(last) > maxStall {
			c.stalled.Store(true)
		}
		last = now
	}
}
