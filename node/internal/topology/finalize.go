package topology

import (
	"context"

	"github.com/covey-mail/covey/node/admin"
)

// FinalizeUpgrade implements admin.ClusterFinalize.
func (s *Service) FinalizeUpgrade(ctx context.Context, _ admin.Empty) (admin.Finalized, error) {
	return s.cfg.Member.Upgrade.Finalize(ctx)
}
