package shardview

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/compare"
	"github.com/covey-mail/covey/node/internal/peers"
)

const (
	// compareTimeout limits CompareReplicas. compareConcurrency is the number of shards that it
	// compares at the same time.
	compareTimeout     = 20 * time.Second
	compareConcurrency = 16
)

// CompareReplicas compares the state hashes of the replicas of every shard.
func (s *Service) CompareReplicas(ctx context.Context) []admin.Comparison {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	shards := s.All(ctx)
	list := make([]admin.Comparison, len(shards))
	slots := make(chan struct{}, compareConcurrency)
	var wg sync.WaitGroup
	for i, sh := range shards {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			list[i] = comparison(compare.Shard(ctx, s.cfg.Member.AskHash, sh.ID, members(sh)))
			markStopped(&list[i], sh)
		})
	}
	wg.Wait()
	return list
}

// markStopped marks stopped replicas as not compared. Such a replica may match the others now, but
// it no longer applies commands.
func markStopped(c *admin.Comparison, sh admin.Shard) {
	for i, r := range c.Replicas {
		if slices.ContainsFunc(sh.Replicas, func(p admin.Replica) bool { return p.Node == r.Node && p.Stopped }) {
			c.Replicas[i].Error = "stopped: " + sh.Stopped
		}
	}
}

// NodesOf returns the nodes that have a replica of a shard, according to its leader if possible.
func (s *Service) NodesOf(ctx context.Context, id covey.ShardID) []covey.NodeID {
	leaderCtx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	if nodes, err := s.cfg.Member.ShardMembers(leaderCtx, id); err == nil {
		return nodes
	}
	return members(s.All(ctx)[id])
}

// members returns the nodes that have a replica of the shard. If no node reported the replicas, it
// returns the nodes in the shard map.
func members(sh admin.Shard) (ids []covey.NodeID) {
	names := sh.Wanted
	if len(sh.Replicas) > 0 {
		names = nil
		for _, r := range sh.Replicas {
			names = append(names, r.Node)
		}
	}
	for _, name := range names {
		if id, err := covey.ParseNodeID(name); err == nil { // the name came from a peer
			ids = append(ids, id)
		}
	}
	return ids
}

func comparison(r compare.Result) admin.Comparison {
	c := admin.Comparison{Shard: r.Shard, Index: r.Index, Differ: r.Differ(), Replicas: []admin.ComparedReplica{}}
	for _, p := range r.Replicas {
		replica := admin.ComparedReplica{Node: p.Node.String(), Differs: p.Differs}
		if p.Known {
			replica.Hash = fmt.Sprintf("%016x", p.Hash)
		}
		if p.Err != nil {
			replica.Error = p.Err.Error()
		}
		c.Replicas = append(c.Replicas, replica)
	}
	return c
}
