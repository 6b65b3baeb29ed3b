package control

import (
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/storage"
)

// dropInterval is how often Run looks for removed accounts.
const dropInterval = 5 * time.Second

// Run deletes the mail of removed accounts until ctx is canceled. An account is first removed from
// the directory. Its mail is deleted afterwards, and the deletion is retried, even after a crash,
// until the directory records it as complete.
func (s *Server) Run(ctx context.Context) {
	tick := time.NewTicker(dropInterval)
	defer tick.Stop()
	for {
		if leader, _ := s.cfg.Table.Known(covey.DirectoryShard); leader == s.cfg.Folder.ID { // only one node needs to do this
			if err := s.dropOnce(ctx); err != nil && ctx.Err() == nil {
				s.log.Warn("cannot delete the mail of removed accounts; will retry", "err", err)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

func (s *Server) dropOnce(ctx context.Context) error {
	const batch = 100
	drops, err := s.cfg.Directory.Drops(batch)
	if err != nil {
		return err
	}
	for _, d := range drops {
		if err := s.drop(ctx, d); err != nil {
			return err
		}
	}
	return nil
}

func (s *Server) drop(ctx context.Context, d directory.Drop) error {
	if err := s.dropMail(ctx, d); err != nil {
		return err
	}
	return s.cfg.Directory.Dropped(ctx, d.Account)
}

// dropMail deletes a removed account's mail in batches, so that the other accounts in the shard are
// not blocked. This requires a replica of the shard, so it is forwarded to the leader if this node
// has none.
func (s *Server) dropMail(ctx context.Context, d directory.Drop) error {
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

// serveDrop handles the request that dropMail forwards.
func (s *Server) serveDrop(ctx context.Context, _ covey.NodeID, req []byte) ([]byte, error) {
	r := wire.NewReader(req)
	shard, account := r.Uint(), covey.AccountID(r.Uint())
	if shard != uint64(covey.ShardID(shard)) {
		r.Fail("shard number")
	}
	if err := r.End(); err != nil {
		return nil, err
	}
	if err := s.cfg.Mailboxes.Account(account, covey.ShardID(shard), 0).Drop(ctx); err != nil {
		return nil, covey.Errorf(covey.Unknown, "drop account %d: %w", account, err) // Unavailable would mean "not supported" to the caller
	}
	return nil, nil
}
