package queues

import (
	"context"

	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/outbound/replies"
)

// ReplyRules returns the rules that classify error replies from remote servers. If r.Own is set, it
// first replaces the cluster's custom rules.
func (s *Service) ReplyRules(ctx context.Context, r admin.Replies) (admin.Replies, error) {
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
