package bench

import (
	"context"
	"math/rand/v2"
	"time"
)

// plan is how many messages each mailbox holds when a load begins.
func (m *mix) plan() []int {
	r := rand.New(rand.NewPCG(m.cfg.Seed, 4))
	plan := make([]int, m.cfg.Users)
	for i := range plan {
		plan[i] = m.profile.filled.draw(r)
	}
	return plan
}

// ready brings the mailboxes back to where a load begins. One that was too much for the server
// leaves them full, and the next, smaller one would be measured with that.
func (m *mix) ready(ctx context.Context) error {
	const refills = 3 // late mail may come into mailboxes that were just filled
	for n := 0; ; n++ {
		err := m.steady(m.held)
		if err == nil || n == refills {
			return err
		}
		plan := m.plan()
		if _, err = m.look(ctx, "empty mailboxes", mailboxReader.empty); err == nil {
			err = m.fill(ctx, plan)
		}
		if err == nil {
			m.held, err = m.rest(ctx, plan)
		}
		if err != nil {
			return err
		}
	}
}

// rest waits until the server brings no more mail anywhere, and returns what the mailboxes
// hold. For want messages in each it waits somewhat longer.
func (m *mix) rest(ctx context.Context, want []int) ([]int, error) {
	before := int64(-1)
	for since := time.Now(); ; {
		held, err := m.look(ctx, "wait for mail under way", mailboxReader.messages)
		switch now := sum(held) + m.elsewhere.all(); {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case err == nil && now == before && (missing(want, held) == 0 || time.Since(since) > m.settle):
			return held, nil
		case err == nil && now == before:
		case err == nil:
			before, since = now, time.Now()
		case time.Since(since) > m.settle: // sessions that the load broke off lock mailboxes for a while
			return nil, err
		}
		if !wait(ctx, m.settle/100) {
			return nil, context.Cause(ctx)
		}
	}
}
