package logon

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/internal/wire"
)

// An AppPassword is a password for one mail program. Its secret is made here, with 128 random
// bits: nobody can guess it from a sum, so that verifying it takes one SHA-256 and no slow hash.
// It lies in the directory, which every node has: log-ins need no shard, and one that is removed
// works nowhere any more. When it was used last is in the log-on information (package history).
type AppPassword struct {
	Name      string
	Protocols []string // that it is for, some of AppProtocols
	Made      time.Time

	sum      [sha256.Size]byte // of the secret, as bare returns it
	verifier string            // for SCRAM, of the secret as it is shown
}

// AppProtocols returns the protocols that an AppPassword can be for, as in Conn.
func AppProtocols() []string { return []string{"imap", "pop3", "submission"} }

const appVersion = 1

// encode returns the value of the authenticator: an octet version, the sum, a set of bits for the
// protocols, when it was made in Unix seconds, the SCRAM verifier.
func (p *AppPassword) encode() []byte {
	b := append([]byte{appVersion}, p.sum[:]...)
	set := uint64(0)
	for i, name := range AppProtocols() {
		if slices.Contains(p.Protocols, name) {
			set |= 1 << i
		}
	}
	return wire.AppendBytes(wire.AppendInt(wire.AppendUint(b, set), p.Made.Unix()), p.verifier)
}

func decodeApp(a directory.Authenticator) (AppPassword, error) {
	r := wire.NewReader(a.Value)
	if r.Byte() != appVersion {
		r.Fail("unknown version of an app password")
	}
	p := AppPassword{Name: a.Name}
	copy(p.sum[:], r.Raw(len(p.sum)))
	set := r.Uint()
	for i, name := range AppProtocols() {
		if set&(1<<i) != 0 {
			p.Protocols = append(p.Protocols, name)
		}
	}
	p.Made, p.verifier = time.Unix(r.Int(), 0).UTC(), r.String()
	return p, r.End()
}

// appLength is how many letters a secret has without its hyphens.
const appLength = 26

// newAppSecret returns a secret as it is shown: five groups of small letters and the digits 2 to 7.
func newAppSecret() string {
	s := strings.ToLower(rand.Text())
	return strings.Join([]string{s[:5], s[5:10], s[10:15], s[15:20], s[20:]}, "-")
}

// bare returns a secret without what people put between its letters, and false for what is none.
func bare(pass string) (string, bool) {
	if len(pass) < appLength || len(pass) > 2*appLength {
		return "", false
	}
	s := strings.Map(func(c rune) rune {
		switch {
		case c == '-' || c == ' ':
			return -1
		case 'A' <= c && c <= 'Z':
			return c + 'a' - 'A'
		}
		return c
	}, pass)
	ok := len(s) == appLength && !strings.ContainsFunc(s, func(c rune) bool { return (c < 'a' || c > 'z') && (c < '2' || c > '7') })
	return s, ok
}

// app finds the app password of an account that somebody gives.
func (f found) app(pass string) (p AppPassword, ok bool) {
	if len(f.Authenticators) == 0 {
		return p, false
	}
	secret, ok := bare(pass)
	if !ok {
		return p, false
	}
	sum := sha256.Sum256([]byte(secret))
	for _, a := range f.Authenticators {
		if a.Kind == directory.AppPassword && len(a.Value) > len(sum) && bytes.Equal(a.Value[1:1+len(sum)], sum[:]) {
			p, err := decodeApp(a)
			return p, err == nil
		}
	}
	return p, false
}

// by logs a user in by an app password, or returns why not.
func (f found) by(p AppPassword, c Conn) (directory.Account, string, error) {
	if !slices.Contains(p.Protocols, c.Protocol) {
		return directory.Account{}, fmt.Sprintf("app password %q is not for this", p.Name), nil
	}
	if f.denies(c.Protocol) {
		return directory.Account{}, protocolDenied, nil
	}
	a := f.Account
	a.AppPassword = p.Name
	return a, "", nil
}

// apps returns all of them.
func (f found) apps() (list []AppPassword, err error) {
	for _, a := range f.Authenticators {
		if a.Kind != directory.AppPassword {
			continue
		}
		p, err := decodeApp(a)
		if err != nil {
			return nil, covey.Errorf(covey.Corrupt, "app password %q: %w", a.Name, err)
		}
		list = append(list, p)
	}
	return list, nil
}

// AppPasswords returns the app passwords of an account in the order of their names.
func (s *Service) AppPasswords(ctx context.Context, a directory.Account) ([]AppPassword, error) {
	c, err := s.dir.Credentials(ctx, a.Address)
	if err != nil {
		return nil, err
	}
	return found{c, true}.apps()
}

// AddAppPassword makes an app password and returns its secret, which nobody can tell later. Exists if
// the account has one of that name.
func (s *Service) AddAppPassword(ctx context.Context, a directory.Account, name string, protocols []string) (secret string, err error) {
	if name == "" || len(protocols) == 0 || slices.ContainsFunc(protocols, func(p string) bool { return !slices.Contains(AppProtocols(), p) }) {
		return "", covey.Errorf(covey.Invalid, "an app password needs a name, and protocols among %s", strings.Join(AppProtocols(), ", "))
	}
	c, err := s.dir.Credentials(ctx, a.Address)
	if err != nil {
		return "", err
	}
	secret = newAppSecret()
	plain, _ := bare(secret)
	p := AppPassword{Name: name, Protocols: protocols, Made: s.cfg.Now(), sum: sha256.Sum256([]byte(plain))}
	if p.verifier, err = s.dir.Hasher().ScramLike(ctx, secret, found{c, true}.salted()); err != nil {
		return "", err
	}
	err = s.dir.SetAuthenticator(ctx, directory.SetAuthenticator{
		Account: c.ID, Authenticator: directory.Authenticator{Kind: directory.AppPassword, Name: name, Value: p.encode()},
	})
	if covey.KindOf(err) == covey.Conflict {
		err = covey.Errorf(covey.Exists, "account %s has an app password of that name", a.Address)
	}
	return secret, err
}

// salted returns a verifier with the salt that all of the account's should have; empty: any will do.
// That of app passwords comes first: nobody can make them again.
func (f found) salted() string {
	if list, err := f.apps(); err == nil && len(list) > 0 {
		return list[0].verifier
	}
	return f.Verifier
}

// alike reports whether the account's own verifier has that salt, or there is none to have. It was made
// with another if the password came as a hash, or was taken away, before it was set again.
func (f found) alike() bool {
	like, err := password.ParseScram(f.salted())
	if err != nil || like.Iterations < password.ScramIterations {
		return true
	}
	own, err := password.ParseScram(f.Verifier)
	return err == nil && bytes.Equal(own.Salt, like.Salt)
}

// RemoveAppPassword removes an app password, if it is there. All log-ins to the account end: who
// has another password logs in again.
func (s *Service) RemoveAppPassword(ctx context.Context, a directory.Account, name string) error {
	return s.removeAuthenticator(ctx, a, directory.AppPassword, name)
}

// removeAuthenticator removes what may be there, and ends the log-ins.
func (s *Service) removeAuthenticator(ctx context.Context, a directory.Account, kind directory.AuthenticatorKind, name string) error {
	for tries := 1; ; tries++ {
		c, err := s.dir.Credentials(ctx, a.Address)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(c.Authenticators, func(a directory.Authenticator) bool { return a.Kind == kind && a.Name == name })
		if i < 0 {
			return nil
		}
		err = s.dir.SetAuthenticator(ctx, directory.SetAuthenticator{
			Account: c.ID, Authenticator: directory.Authenticator{Kind: kind, Name: name}, Was: c.Authenticators[i].Value, End: true,
		})
		if covey.KindOf(err) != covey.Conflict || tries == 3 {
			return err
		}
	}
}
