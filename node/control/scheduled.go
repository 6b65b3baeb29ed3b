package control

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/scheduled"
	"github.com/covey-mail/covey/storage"
)

// The outbound queue checks a scheduled message's sender when the message is due. The reviews in this
// file make a hold visible before then, and are what releases it.

// A shard is reviewed at least every maxReviewInterval, and as often as every minReviewInterval if
// that takes under 1% of the time.
const (
	minReviewInterval = 15 * time.Second
	maxReviewInterval = 5 * time.Minute
)

// reviewOnly, as the account in a MethodDrop request, asks for reviewHere. It is sent only at
// directory.LevelBackup and above.
const reviewOnly = 0

func (s *Server) scheduled() scheduled.Guard {
	return scheduled.Guard{Directory: s.cfg.Directory, Shards: s.cfg.Shards, Mailboxes: s.cfg.Mailboxes, Logger: s.log}
}

// reviewScheduled has a shard's leader review its scheduled messages after an account has changed. A
// failure is only logged, because reviewLed catches up.
func (s *Server) reviewScheduled(ctx context.Context, shard covey.ShardID) {
	if err := s.requestReview(ctx, shard); err != nil {
		s.log.Warn("scheduled messages will be held, released or canceled when their shard is reachable", "shard", uint32(shard), "err", err)
	}
}

func (s *Server) requestReview(ctx context.Context, shard covey.ShardID) error {
	ctx, cancel := context.WithTimeout(ctx, sessionsTimeout)
	defer cancel()
	leader, err := s.cfg.Table.Leader(ctx, shard)
	switch {
	case err != nil:
	case leader == s.cfg.Folder.ID:
		err = s.reviewHere(ctx, shard)
	case s.cfg.Directory.Level() >= directory.LevelBackup:
		_, err = s.cfg.Links.Call(ctx, leader, cluster.MethodDrop, wire.AppendUint(wire.AppendUint(nil, uint64(shard)), reviewOnly))
	}
	return err
}

// noteDisabled lets the messages go that were due before an account was disabled. If it fails, they are
// held like the others.
func (s *Server) noteDisabled(ctx context.Context, a directory.Account, at time.Time) {
	if s.cfg.Directory.Level() < directory.LevelOwners {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, sessionsTimeout)
	defer cancel()
	if err := s.scheduled().NoteDisabled(ctx, a, at); err != nil {
		s.log.Warn("scheduled messages that were already due will be held too", "account", a.Address.String(), "err", err)
	}
}

func (s *Server) reviewHere(ctx context.Context, shard covey.ShardID) error {
	if err := s.cfg.Directory.CatchUp(ctx); err != nil { // the change may have been made on another node
		return err
	}
	if _, err := s.cfg.Shards.Read(ctx, shard); err != nil {
		return err
	}
	return s.scheduled().Review(ctx, shard)
}

// A review is the last complete review of a shard by reviewLed.
type review struct {
	removal uint64 // the directory's LastRemoval before it
	next    time.Time
}

// reviewLed reviews the shards that this node leads. It finds the changes that were made at the
// account source, or while a shard was unreachable.
func (s *Server) reviewLed(ctx context.Context, last map[covey.ShardID]review) error {
	removal, err := s.cfg.Directory.LastRemoval()
	if err != nil {
		return err
	}
	_, shards := s.cfg.Directory.Cluster()
	for shard := covey.ShardID(1); shard <= covey.ShardID(shards); shard++ {
		start, shardErr := time.Now(), error(nil)
		switch leader, _ := s.cfg.Table.Known(shard); {
		case leader != s.cfg.Folder.ID:
			continue
		case removal != 0 && removal != last[shard].removal:
			shardErr = s.reviewHere(ctx, shard)
		case start.Before(last[shard].next):
			continue
		default: // only local reads, so that an idle shard stays quiet
			shardErr = s.scheduled().Review(ctx, shard)
		}
		if shardErr != nil {
			err = shardErr
			continue
		}
		last[shard] = review{removal, start.Add(min(max(100*time.Since(start), minReviewInterval), maxReviewInterval))}
	}
	return err
}

// explainSuspended gives the reason for a hold that no operator has placed.
func (s *Server) explainSuspended(desc *admin.Outgoing, m *storage.OutgoingMessage) {
	if !s.scheduled().Holds(desc.Shard, m) {
		return
	}
	for i := range desc.Recipients {
		if r := &desc.Recipients[i]; r.State == "held" {
			r.Reply = "the sender's account is disabled or may not send: held until it is enabled"
		}
	}
}
