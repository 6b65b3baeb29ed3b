package control

import (
	"context"
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/node/admin"
)

func (s *Server) settingOperations() []row {
	return []row{
		newRow(ops.ClusterSet, changesDirectory, s.UpdateSettings, nil),
	}
}

// UpdateSettings changes the cluster-wide settings that are set in r, and returns all of them.
func (s *Server) UpdateSettings(ctx context.Context, r admin.Settings) (admin.Settings, error) {
	store := s.settingsStore(ctx)
	if err := store.Update(ctx, r); err != nil {
		return admin.Settings{}, err
	}
	current, err := store.Current()
	current.PendingShards = len(s.cfg.Directory.Growth().Pending)
	current.SieveExtensions = account.SieveExtensions(s.cfg.Directory.Level())
	return current, err
}

// ValidateSettings returns the error with which UpdateSettings would reject r, and changes nothing.
// It checks the caller's role. A change that is denied is audited as if it had been attempted.
func (s *Server) ValidateSettings(ctx context.Context, r admin.Settings) error {
	c := CallerOf(ctx)
	if !s.May(c, admin.ClusterSet) {
		return errNotAllowed
	}
	err := s.settingsStore(ctx).Validate(ctx, r)
	if errors.Is(err, covey.Denied) {
		return s.audited(ctx, changesDirectory, s.newAuditCall(c, admin.ClusterSet, auditFields(s, r)), func(context.Context) error {
			return err
		})
	}
	return err
}

func (s *Server) settingsStore(ctx context.Context) settings.Store {
	via := CallerOf(ctx).Via
	return settings.Store{
		Directory: s.cfg.Directory,
		Hostname:  s.cfg.Hostname,
		AddShards: s.moves.AddShards,
		Remote:    via == ViaConsole || via == ViaAPI,
	}
}
