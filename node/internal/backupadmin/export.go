package backupadmin

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
)

// Export returns the password hash of an account that is being exported, if it is requested.
func (s *Service) Export(ctx context.Context, r ops.ExportRequest) (ops.ExportedAccount, error) {
	if !r.WithHash {
		return ops.ExportedAccount{}, nil
	}
	addr, err := covey.ParseAddress(r.Address)
	if err != nil {
		return ops.ExportedAccount{}, err
	}
	c, err := s.cfg.Directory.Credentials(ctx, addr)
	if err != nil {
		return ops.ExportedAccount{}, err
	}
	if c.ID != r.ID {
		return ops.ExportedAccount{}, covey.Errorf(covey.Conflict, "%s now belongs to another account", addr)
	}
	return ops.ExportedAccount{Hash: c.Hash}, nil
}
