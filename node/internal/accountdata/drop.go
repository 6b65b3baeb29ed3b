package accountdata

import (
	"context"
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/storage"
)

// DropMail deletes a removed account's mail in batches, so that the other accounts in the shard are
// not blocked. This requires a replica of the shard, so it is forwarded to the leader if this node
// has none.
func (s *Service) DropMail(ctx context.Context, d directory.Drop) error {
	if _, ok := s.cfg.Replicas.Reader(d.Shard); ok {
		return s.cfg.Mailboxes.Account(d.Account, d.Shard, 0).Drop(ctx)
	}
	leader, err := s.cfg.Table.Leader(ctx, d.Shard)
	if err != nil {
		return err
	}
	req := wire.AppendUint(wire.AppendUint(nil, uint64(d.Shard)), uint64(d.Account))
	_, err = s.cfg.Links.Call(ctx, leader, cluster.MethodDrop, req)
	if errors.Is(err, covey.Unavailable) {
		// An older leader does not support the request. Delete everything with one command.
		_, err = s.cfg.Shards.Propose(ctx, d.Shard, storage.DropAccount{Account: d.Account})
	}
	return err
}

// serveDrop handles the requests that DropMail and ReviewScheduled forward.
func (s *Service) serveDrop(ctx context.Context, _ covey.NodeID, req []byte) ([]byte, error) {
	r := wire.NewReader(req)
	shard := r.Uint()
	account := covey.AccountID(r.Uint())
	if shard != uint64(covey.ShardID(shard)) {
		r.Fail("shard number")
	}
	if err := r.End(); err != nil {
		return nil, err
	}
	if account == reviewOnly {
		return nil, s.reviewHere(ctx, covey.ShardID(shard))
	}
	if err := s.cfg.Mailboxes.Account(account, covey.ShardID(shard), 0).Drop(ctx); err != nil {
		return nil, covey.Errorf(covey.Unknown, "drop account %d: %w", account, err) // Unavailable would mean "not supported" to the caller
	}
	return nil, nil
}
