package logins

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/node/admin"
)

// PasswordPolicy returns the rules for new passwords, which every admin may know.
func (s *Service) PasswordPolicy() password.Policy { return s.cfg.Directory.PasswordPolicy() }

// AllowedSecret returns the secret in a request, unless the policy rejects it. Scripts that use the CLI
// or the API predate the policy, so it applies to them only if the operator has made it strict.
func (s *Service) AllowedSecret(ctx context.Context, addr covey.Address, r admin.UserRequest) (string, error) {
	secret, err := r.Secret()
	if err != nil || !s.cfg.Interactive(ctx) && !s.cfg.Directory.StrictPasswords() {
		return secret, err
	}
	return secret, s.checkSecret(ctx, addr, r.Info[directory.InfoName], secret)
}

// CheckImportedSecret returns the error with which an import would reject a password. It checks no
// caller, so the address must be one that the caller may change.
func (s *Service) CheckImportedSecret(ctx context.Context, addr covey.Address, name, secret string) error {
	if !s.cfg.Directory.StrictPasswords() {
		return nil
	}
	return s.checkSecret(ctx, addr, name, secret)
}

// checkSecret applies the policy to a cleartext secret. A hash does not show what the password is.
func (s *Service) checkSecret(ctx context.Context, addr covey.Address, name, secret string) error {
	if _, text, clear := password.Split(secret); clear && secret != "" {
		return s.cfg.Directory.CheckNewPassword(ctx, addr, name, text)
	}
	return nil
}
