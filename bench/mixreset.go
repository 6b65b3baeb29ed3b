package bench

import (
	"context"
	"math/rand/v2"
	"time"
)

// plan returns the number of messages that each mailbox should hold at the start of a load.
func (m *mix) plan() []int {
	r := rand.New(rand.NewPCG(m.cfg.Seed, 4))
	plan := make([]int, m.cfg.Users)
	for i := range plan {
		plan[i] = m.profile.filled.draw(r)
	}
	return plan
}

// resetMailboxes returns the mailboxes to the steady state. An overload leaves them too full, which
// would distort the next, smaller load.
func (m *mix) resetMailboxes(ctx context.Context) error {
	const refills = 3 // late deliveries may reach mailboxes that were just refilled
	for n := 0; ; n++ {
		err := m.checkSteady(m.held)
		if err == nil || n == refills {
			return err
		}
		plan := m.plan()
		if _, err = m.scan(ctx, "empty mailboxes", mailboxReader.empty); err == nil {
			err = m.fill(ctx, plan)
		}
		if err == nil {
			m.held, err = m.waitQuiet(ctx, plan)
		}
		if err != nil {
			return err
		}
	}
}

// waitQuiet waits until the server stops delivering mail and returns the message count of each
// mailbox. If any count is below want, it waits up to the settle timeout for more.
func (m *mix) waitQuiet(ctx context.Context, want []int) ([]int, error) {
	before := int64(-1)
	for since := time.Now(); ; {
		held, err := m.scan(ctx, "wait for pending deliveries", mailboxReader.messages)
		switch now := sum(held) + m.remote.total(); {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case err == nil && now == before && (missing(want, held) == 0 || time.Since(since) > m.settleTimeout):
			return held, nil
		case err == nil && now == before:
		case err == nil:
			before, since = now, time.Now()
		case time.Since(since) > m.settleTimeout: // aborted sessions keep mailboxes locked for a while
			return nil, err
		}
		if !sleep(ctx, m.settleTimeout/100) {
			return nil, context.Cause(ctx)
		}
	}
}
