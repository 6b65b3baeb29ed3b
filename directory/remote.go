package directory

import (
	"context"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory/password"
)

// isStorableHash reports whether hash is a valid value of Credentials.Hash.
func isStorableHash(hash string) bool {
	return hash == "" || password.IsRemote(hash) || password.Check(hash) == nil
}

// A PasswordChecker is an Outside that verifies passwords itself, as an LDAP server does. The Hash of
// its accounts is a result of password.Remote.
type PasswordChecker interface {
	// CheckPassword returns nil if the source accepts the password, and Denied if it rejects it. It
	// returns Conflict if c is out of date and must be looked up again, and ErrNoPasswordChecker if
	// the source no longer verifies passwords. Any error other than these and ErrUndecided means that
	// the source is unavailable.
	CheckPassword(ctx context.Context, c Credentials, password string) error
}

// ErrNoPasswordChecker is returned by CheckPassword if no external source verifies passwords.
var ErrNoPasswordChecker = covey.Errorf(covey.NotFound, "no external source verifies passwords")

// ErrUndecided is returned by CheckPassword if the source responds, but its entries for the address
// cannot be used, for example because they are ambiguous.
var ErrUndecided = covey.Errorf(covey.Unavailable, "the external source has no usable entry for the account")

// CheckPassword has the external source verify a password; see PasswordChecker.
func (s *Service) CheckPassword(ctx context.Context, c Credentials, password string) error {
	checker, ok := s.external.(PasswordChecker)
	if !ok || c.Origin != FromOutside {
		return ErrNoPasswordChecker
	}
	return checker.CheckPassword(ctx, c, password)
}

// lastPasswordName names the SourceState authenticator that holds the account's Hash, a space, and
// a hash of the last password that the external source accepted.
const lastPasswordName = "last password"

// LastPassword returns a hash of the last password that the external source accepted, or "". A
// password does not outlive the source's entry that it was accepted for.
func (c *Credentials) LastPassword() string {
	owner, hash, _ := strings.Cut(string(c.SourceState(lastPasswordName)), " ")
	if owner != c.Hash {
		return ""
	}
	return hash
}

// SetLastPassword replaces c.LastPassword, or removes it if hash is empty. If there was one, the
// account's sessions end, as they do when a local password changes. SetLastPassword returns Conflict
// if c is out of date.
func (s *Service) SetLastPassword(ctx context.Context, c Credentials, hash string) error {
	next := Authenticator{Kind: SourceState, Name: lastPasswordName}
	if hash != "" {
		next.Value = []byte(c.Hash + " " + hash)
	}
	return s.SetAuthenticator(ctx, SetAuthenticator{Account: c.ID, Authenticator: next, Was: c.SourceState(lastPasswordName), End: c.LastPassword() != ""})
}

// StoredCredentials is like Credentials but does not query the external source, so the source
// itself can call it.
func (s *Service) StoredCredentials(addr covey.Address) (Credentials, error) {
	c, err := s.state.credentials(s.state.canonical(addr))
	switch {
	case err != nil:
		return Credentials{}, err
	case c == nil:
		return Credentials{}, errNoSuchAccount(addr)
	}
	return *c, nil
}
