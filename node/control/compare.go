package control

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/compare"
)

const (
	// compareTime bounds a comparison of all shards that an operator asks for, and
	// compareAtOnce how many are compared at a time.
	compareTime   = 20 * time.Second
	compareAtOnce = 16
)

// compareAll compares the replicas of every shard.
func (s *Server) compareAll(ctx context.Context, _ admin.Empty) ([]admin.Comparison, error) {
	ctx, cancel := context.WithTimeout(ctx, compareTime)
	defer cancel()
	shards := s.allShards(ctx)
	list := make([]admin.Comparison, len(shards))
	slots := make(chan struct{}, compareAtOnce)
	var all sync.WaitGroup
	for i, sh := range shards {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			list[i] = comparison(compare.Shard(ctx, s.cfg.Member.AskHash, sh.ID, members(sh)))
			markStopped(&list[i], sh)
		})
	}
	all.Wait()
	return list, nil
}

// markStopped marks replicas that have stopped as not compared: they may match the others now, but
// they no longer follow them.
func markStopped(c *admin.Comparison, sh admin.Shard) {
	for i, r := range c.Replicas {
		if slices.ContainsFunc(sh.Replicas, func(p admin.Replica) bool { return p.Node == r.Node && p.Stopped }) {
			c.Replicas[i].Error = "stopped: " + sh.Stopped
		}
	}
}

// members returns the nodes that have a replica of a shard, or, if nobody told,
// those that should.
func members(sh admin.Shard) (ids []covey.NodeID) {
	names := sh.Wanted
	if len(sh.Replicas) > 0 {
		names = nil
		for _, r := range sh.Replicas {
			names = append(names, r.Node)
		}
	}
	for _, name := range names {
		if id, err := covey.ParseNodeID(name); err == nil { // a peer made it
			ids = append(ids, id)
		}
	}
	return ids
}

func comparison(r compare.Result) admin.Comparison {
	c := admin.Comparison{Shard: r.Shard, Index: r.Index, Differ: r.Differ(), Replicas: []admin.ComparedReplica{}}
	for _, p := range r.Replicas {
		one := admin.ComparedReplica{Node: p.Node.String(), Differs: p.Differs}
		if p.Known {
			one.Hash = fmt.Sprintf("%016x", p.Hash)
		}
		if p.Err != nil {
			one.Error = p.Err.Error()
		}
		c.Replicas = append(c.Replicas, one)
	}
	return c
}
