package moves

import (
	"context"
	"fmt"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/dryrun"
	"github.com/covey-mail/covey/node/admin"
)

// AddShards raises the number of shards. It waits briefly for the new shards to open, which normally takes
// an election. If they do not, the cluster continues by itself.
func (s *Service) AddShards(ctx context.Context, shards int) error {
	const timeout, pollInterval = 10 * time.Second, 20 * time.Millisecond
	if err := s.cfg.Member.Grow(ctx, shards); err != nil || dryrun.Is(ctx) {
		return err
	}
	for end := time.Now().Add(timeout); int(s.cfg.Directory.Shards()) < shards && time.Now().Before(end); {
		if !ctxtime.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
	return nil
}

// shardsPerNode is the number of shards per node at which leaders and replicas spread evenly.
const shardsPerNode = 6

// shardAdvice returns a hint if some nodes cannot lead a shard because there are too few. Draining
// nodes do not count: replacing a node needs no more shards, and they could not be removed again.
func shardAdvice(members []directory.Node, shards int) string {
	nodes := 0
	for _, m := range members {
		if m.State != directory.Draining {
			nodes++
		}
	}
	if nodes <= shards {
		return ""
	}
	return fmt.Sprintf("%d nodes have only %d shards to lead: add shards with `covey cluster set --shards %d`, then run `covey cluster rebalance`",
		nodes, shards, nodes*shardsPerNode)
}

// AddStatus advises more shards if there are too few for the nodes.
func (s *Service) AddStatus(_ context.Context, status *admin.Status) {
	status.ShardAdvice = shardAdvice(s.cfg.View.WithoutStandbys(), s.cfg.Directory.Growth().Target())
}
