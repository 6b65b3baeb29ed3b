package cluster

import (
	"context"
	"os"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/storage"
)

// openOrStop is like open, but adds a shard with a damaged database as a stopped replica, so that the
// node can serve its other shards.
func (s *Replicas) openOrStop(id covey.ShardID, entries []os.DirEntry) error {
	err := s.open(id, s.cfg.Folder.Founders(), entries)
	if !damage.Is(err) || s.cfg.Damaged == nil {
		return err
	}
	s.cfg.Damaged(id, err)
	s.add(id, storage.Unopened(s.config(id), err))
	return s.cfg.Host.AddStopped(id, err)
}

// Reset replaces a damaged replica with an empty one, and sets its database aside. The replica must have
// stopped, and the shard's leader must have confirmed afterwards that it is no longer a member.
func (s *Replicas) Reset(ctx context.Context, id covey.ShardID) error {
	s.changing.Lock()
	defer s.changing.Unlock()
	if err := s.leave(ctx, id); err != nil {
		return err
	}
	if err := damage.SetAside(s.cfg.Folder.FS, s.cfg.Folder.ShardPath(id)); err != nil {
		s.cfg.Logger.Warn("deleting a damaged database that cannot be kept", "shard", uint32(id), "err", err)
	}
	if err := s.removeState(id); err != nil {
		return err
	}
	return s.TakeIn(id)
}
