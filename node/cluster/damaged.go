package cluster

import (
	"context"
	"os"
	"slices"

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

func (l ledGroups) unfit(id covey.ShardID, node covey.NodeID) bool {
	return l.n.cfg.Unfit != nil && l.n.cfg.Unfit(id, node)
}

// fit returns those of the nodes that may lead a shard.
func (l ledGroups) fit(id covey.ShardID, nodes []covey.NodeID) []covey.NodeID {
	return slices.DeleteFunc(slices.Clone(nodes), func(node covey.NodeID) bool { return l.unfit(id, node) })
}

// fitSuccessor replaces an unfit successor if this node has to leave the shard, as in a drain.
func (l ledGroups) fitSuccessor(id covey.ShardID, chosen covey.NodeID) covey.NodeID {
	if !l.unfit(id, chosen) || slices.Contains(l.n.directory.Voters(id), l.n.folder.ID) {
		return chosen
	}
	for _, g := range l.Groups() {
		for _, node := range l.fit(id, l.n.directory.Voters(id)) {
			if g.ID == id && g.CaughtUp[node] && slices.Contains(g.Voters, node) {
				return node
			}
		}
	}
	return chosen
}
