package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/node/route"
	"github.com/covey-mail/covey/replica"
)

// proposer is the part of *replica.Host that retryingProposer wraps.
type proposer interface {
	Propose(ctx context.Context, id covey.ShardID, cmd []byte) (any, error)
	ReadIndex(ctx context.Context, id covey.ShardID) error
}

// A retryingProposer retries operations that certainly had no effect, usually because there was no
// leader at that moment. Commands and logins then do not notice a change of the directory's leader.
// It does not wait if there has been no leader for a long time.
type retryingProposer struct {
	proposer
	leader func(context.Context, covey.ShardID) (covey.NodeID, error) // route.Table.Leader
}

// Patient returns a directory.Proposer that retries operations that certainly had no effect.
func Patient(host *replica.Host, table *route.Table) directory.Proposer {
	return retryingProposer{host, table.Leader}
}

func (p retryingProposer) Propose(ctx context.Context, id covey.ShardID, cmd []byte) (v any, err error) {
	err = p.retry(ctx, id, func() error {
		v, err = p.proposer.Propose(ctx, id, cmd)
		return err
	})
	return v, err
}

func (p retryingProposer) ReadIndex(ctx context.Context, id covey.ShardID) error {
	return p.retry(ctx, id, func() error { return p.proposer.ReadIndex(ctx, id) })
}

// retry repeats an operation while a leader may still be elected, and returns the last error.
func (p retryingProposer) retry(ctx context.Context, id covey.ShardID, attempt func() error) error {
	const retryInterval = 10 * time.Millisecond // the group may learn of a leader later than the table does
	for end := time.Now().Add(route.Patience); ; {
		err := attempt()
		if !errors.Is(err, covey.Unavailable) || ctx.Err() != nil || time.Now().After(end) {
			return err
		}
		if _, noLeader := p.leader(ctx, id); noLeader != nil {
			return err
		}
		if !ctxtime.Sleep(ctx, retryInterval) {
			return err
		}
	}
}
