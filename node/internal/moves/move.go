package moves

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/move"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// Mover returns a Mover for this node.
func (s *Service) Mover() *move.Mover {
	return move.New(move.Config{
		Directory:     s.cfg.Directory,
		Mail:          transfer.NewClient(s.cfg.Transfer),
		Led:           s.ledReaders,
		Logger:        s.cfg.Logger,
		AwaitStandbys: s.cfg.Member.AwaitStandbys,
	})
}

func (s *Service) ledReaders() map[covey.ShardID]storage.Reader {
	led := map[covey.ShardID]storage.Reader{}
	for _, g := range s.cfg.Host.Status() {
		if r, ok := s.cfg.Replicas.Reader(g.Group); ok && g.Leader == s.cfg.Self {
			led[g.Group] = r
		}
	}
	return led
}

// MoveUser moves an account to another shard, and returns when that is complete.
func (s *Service) MoveUser(ctx context.Context, r admin.MoveRequest) (admin.Move, error) {
	a, _, err := s.cfg.Undelete.Lookup(ctx, r.Address)
	if err != nil {
		return admin.Move{}, err
	}
	if a.ID == 0 {
		return admin.Move{}, covey.Errorf(covey.NotFound, "account %s has been removed", r.Address)
	}
	a, _, err = s.cfg.Directory.Locate(ctx, a.ID)
	if err != nil {
		return admin.Move{}, err
	}
	m := admin.Move{Address: a.Address.String(), From: a.Shard, Shard: r.Shard}
	defer s.moving.Delete(r.Address)
	err = s.Mover().Move(ctx, move.Request{
		Account: a.ID,
		To:      r.Shard,
		Rate:    r.Rate,
		Progress: func(p move.Progress) {
			m.Messages = p.Messages
			m.TotalMessages = p.TotalMessages
			m.Bytes = p.Bytes
			m.TotalBytes = p.TotalBytes
			m.Waiting = p.Waiting
			m.FrozenSeconds = p.Frozen.Seconds()
			s.moving.Store(r.Address, m)
		},
	})
	return m, err
}

// MoveProgress returns the progress of a MoveUser on this node. The name must be spelled as in its
// request.
func (s *Service) MoveProgress(_ context.Context, name string) (admin.Move, error) {
	if m, ok := s.moving.Load(name); ok {
		return m.(admin.Move), nil
	}
	return admin.Move{}, covey.Errorf(covey.NotFound, "this node is not moving %s", name)
}
