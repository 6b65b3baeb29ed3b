package nodetest

import (
	"context"
	"time"
)

// maxStall is how long the test process may go without running before its nodes can mistake each
// other for dead. It is well below their timeouts, because several stalls add up.
const maxStall = 500 * time.Millisecond

// watchStalls records, until ctx ends, whether an overloaded machine paused this process. To the
// nodes such a pause is a real fault: they may rightly defer mail or stop moving leaders. They
// must still lose nothing, so only assertions about availability consult c.stalled.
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
