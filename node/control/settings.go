package control

import (
	"context"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/outbound/replies"
)

// UpdateSettings changes the cluster-wide settings that are set in r, and returns all of them.
func (s *Server) UpdateSettings(ctx context.Context, r admin.Settings) (admin.Settings, error) {
	set := directory.SetSettings{Quota: r.Quota, Replicas: r.Replicas}
	if r.RebuildAfter != nil {
		d := time.Duration(*r.RebuildAfter) * time.Second
		set.RebuildAfter = &d
	}
	if r != (admin.Settings{}) {
		if err := s.cfg.Directory.SetSettings(ctx, set); err != nil {
			return admin.Settings{}, err
		}
	}
	current := s.cfg.Directory.Settings()
	after := int64(current.RebuildAfter / time.Second)
	return admin.Settings{Quota: &current.Quota, Replicas: &current.Replicas, RebuildAfter: &after}, nil
}

// ReplyRules returns the rules that classify error replies from remote servers. If r.Own is set, it
// first replaces the cluster's custom rules.
func (s *Server) ReplyRules(ctx context.Context, r admin.Replies) (admin.Replies, error) {
	if r.Own != nil {
		if _, err := replies.Parse(*r.Own); err != nil {
			return admin.Replies{}, err
		}
		if err := s.cfg.Directory.SetText(ctx, replies.Name, *r.Own); err != nil {
			return admin.Replies{}, err
		}
	}
	own := s.cfg.Directory.Text(replies.Name)
	return admin.Replies{Own: &own, Known: replies.Known()}, nil
}
