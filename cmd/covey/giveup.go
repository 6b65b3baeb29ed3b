package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	core "github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
)

type clusterGiveUpCmd struct {
	dataFlags
	Shards []core.ShardID `arg:"" name:"shard" optional:"" help:"Lost shards, as shown by covey status (default: all of them)."`
	Yes    bool           `help:"Do not ask for confirmation."`
}

// Run recreates lost shards, empty.
func (c *clusterGiveUpCmd) Run(ctx context.Context, io stdio) error {
	s, err := call(ctx, c.dataFlags, ops.NodeStatus, admin.Empty{})
	if err != nil {
		return err
	}
	shards := slices.Compact(slices.Sorted(slices.Values(c.Shards)))
	if len(shards) == 0 {
		shards = s.LostShards
	}
	if len(shards) == 0 {
		return errors.New("no shard is lost: this command is for shards that had no surviving replica in covey cluster recover")
	}
	for _, id := range shards {
		if !slices.Contains(s.LostShards, id) {
			return fmt.Errorf("shard %d is not lost: see covey status", id)
		}
	}
	if !c.Yes {
		total, err := c.listAccounts(ctx, io.err, shards)
		if err == nil {
			err = io.confirm(ctx, fmt.Sprintf("The %s above will continue with empty mailboxes.", plural(total, "account")))
		}
		if err != nil {
			return err
		}
	}
	for _, id := range shards {
		if _, err := call(ctx, c.dataFlags, ops.ShardRecreate, admin.ShardRequest{Shard: id}); err != nil {
			return fmt.Errorf("shard %d: %w", id, err)
		}
	}
	return done(io, c.dataFlags, nil, cluster.ShardList(shards)+" recreated, empty; the accounts there receive mail again")
}
