package control

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/node/admin"
)

// PasswordPolicy returns the rules for new passwords, which every admin may know.
func (s *Server) PasswordPolicy() password.Policy { return s.cfg.Directory.PasswordPolicy() }

// allowedSecret returns the secret in a request, unless the policy rejects it. Scripts that use the CLI
// or the API predate the policy, so it applies to them only if the operator has made it strict.
func (s *Server) allowedSecret(ctx context.Context, addr covey.Address, r admin.UserRequest) (string, error) {
	secret, err := r.Secret()
	if err != nil || CallerOf(ctx).Via != ViaConsole && !s.cfg.Directory.StrictPasswords() {
		return secret, err
	}
	return secret, s.checkSecret(ctx, addr, r.Info[directory.InfoName], secret)
}

// CheckImportedSecret returns the error with which an import would reject a password. It checks no
// caller, so the address must be one that the caller may change.
func (s *Server) CheckImportedSecret(ctx context.Context, addr covey.Address, name, secret string) error {
	if !s.cfg.Directory.StrictPasswords() {
		return nil
	}
	return s.checkSecret(ctx, addr, name, secret)
}

// checkSecret applies the policy to a cleartext secret. A hash does not show what the password is.
func (s *Server) checkSecret(ctx context.Context, addr covey.Address, name, secret string) error {
	if _, text, clear := password.Split(secret); clear && secret != "" {
		return s.cfg.Directory.CheckNewPassword(ctx, addr, name, text)
	}
	return nil
}

// checkPolicy applies a strict password policy to line i of an import.
func (im *userImport) checkPolicy(ctx context.Context, i int, addr covey.Address) error {
	if flagAt(im.req.NoPassword, i) {
		return nil
	}
	name := ""
	if i < len(im.req.Names) {
		name = im.req.Names[i]
	}
	return im.s.CheckImportedSecret(ctx, addr, name, directory.ImportedSecret(im.req.Lines[i]))
}
