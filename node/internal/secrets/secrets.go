package secrets

import (
	"context"

	"github.com/covey-mail/covey/node/admin"
)

// Secrets returns the fingerprints of the cluster secrets that each node uses.
func (s *Service) Secrets(ctx context.Context) []admin.Secrets {
	list := []admin.Secrets{}
	for _, node := range s.cfg.Links.Secrets(ctx) {
		secrets := admin.Secrets{Node: node.Node.String(), Secrets: node.Fingerprints}
		if node.Err != nil {
			secrets.Error = node.Err.Error()
		}
		list = append(list, secrets)
	}
	return list
}

// RotateSecret replaces the cluster secret on all nodes and returns the new fingerprint.
func (s *Service) RotateSecret(ctx context.Context) (admin.Secrets, error) {
	next, err := s.cfg.Links.RotateSecret(ctx, s.reseal)
	if err != nil {
		return admin.Secrets{}, err
	}
	return admin.Secrets{Node: s.cfg.Self.String(), Secrets: []string{next}}, nil
}

// reseal re-encrypts the stored DKIM keys, TLS keys, backup key, client secret and database
// settings with this node's primary secret.
func (s *Service) reseal(ctx context.Context) error {
	if err := s.cfg.Keys.Reseal(ctx); err != nil {
		return err
	}
	if err := s.cfg.ACME.Reseal(ctx); err != nil {
		return err
	}
	if err := s.cfg.Backups.Reseal(ctx); err != nil {
		return err
	}
	if err := s.cfg.SSO.Reseal(ctx); err != nil {
		return err
	}
	return s.cfg.Accounts.Reseal(ctx)
}
