package logon

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/wire"
)

// proofTime is how long somebody may look for a code.
const proofTime = 10 * time.Minute

// web is the protocol that can ask for a code. With others the password of an account with a second
// factor does not log in: their programs have app passwords.
const web = "web"

// NeedsCode is the error of a password that is right, for an account with a second factor. Nobody is
// logged in yet: that takes a code, and Proof, which says that the password was there. Every node of
// the cluster knows it.
type NeedsCode struct{ Proof string }

// Error implements error.
func (*NeedsCode) Error() string { return "a code is needed, too" }

// prove returns the Proof of an account. It ends with the password.
func (s *Service) prove(c directory.Credentials, until time.Time) string {
	b := wire.AppendInt(wire.AppendUint(nil, uint64(c.ID)), until.Unix())
	return base64.RawURLEncoding.EncodeToString(append(b, s.proofSum(b, c)...))
}

func (s *Service) proofSum(claim []byte, c directory.Credentials) []byte {
	mac := hmac.New(sha256.New, s.cfg.SaltKey())
	mac.Write([]byte("password was right\x00"))
	mac.Write(wire.AppendBytes(wire.AppendBytes(nil, claim), c.Hash))
	return mac.Sum(nil)
}

// errProof is the error of a Proof that does not count.
var errProof = covey.Errorf(covey.Conflict, "the password has to be given again")

// proven returns whose password was right.
func (s *Service) proven(ctx context.Context, proof string) (directory.Credentials, error) {
	b, err := base64.RawURLEncoding.DecodeString(proof)
	if err != nil || len(b) < sha256.Size {
		return directory.Credentials{}, errProof
	}
	claim, sum := b[:len(b)-sha256.Size], b[len(b)-sha256.Size:]
	r := wire.NewReader(claim)
	id, until := covey.AccountID(r.Uint()), time.Unix(r.Int(), 0)
	if r.End() != nil || !s.cfg.Now().Before(until) {
		return directory.Credentials{}, errProof
	}
	a, err := s.dir.ByID(ctx, id)
	if covey.KindOf(err) == covey.NotFound {
		return directory.Credentials{}, errProof
	} else if err != nil {
		return directory.Credentials{}, err
	}
	c, err := s.dir.Credentials(ctx, a.Address)
	if err == nil && !hmac.Equal(sum, s.proofSum(claim, c)) {
		err = errProof
	}
	return c, err
}

// Code ends a log-in that Password answered with NeedsCode: code is one of the device, or a recovery
// code. Each works once. It fails like Password; Conflict: proof is too old, and the log-in begins
// again.
func (s *Service) Code(ctx context.Context, c Conn, proof, code string) (directory.Account, error) {
	who, err := s.proven(ctx, proof)
	if err != nil {
		return directory.Account{}, err
	}
	n := s.parseName(who.Address.String())
	return s.enter(ctx, c, n, "", func() (directory.Account, string, error) { // each guess counts, also the same again
		reason, err := s.useCode(ctx, n, code)
		return who.Account, reason, err
	})
}

// useCode returns why a code does not log in to an account.
func (s *Service) useCode(ctx context.Context, n name, code string) (reason string, err error) {
	for tries := 1; ; tries++ {
		user, err := s.find(ctx, n)
		if err != nil {
			return "", err
		}
		if reason := user.obstacle(); reason != "" {
			return reason, nil
		}
		if user.denies(web) {
			return protocolDenied, nil
		}
		if !user.needsFactor() { // it was switched off meanwhile
			return "", nil
		}
		spend, err := s.spendCode(user, code)
		if err != nil {
			return "", err
		}
		if spend == nil {
			return "wrong code", nil
		}
		err = s.dir.SetAuthenticator(ctx, *spend)
		if covey.KindOf(err) != covey.Conflict || tries == 3 {
			return "", err
		}
	}
}

func (f found) hasFactor() bool {
	return slices.ContainsFunc(f.Authenticators, func(a directory.Authenticator) bool { return a.Kind == directory.SecondFactor })
}

// factor returns the second factor of a user, nil if there is none, and how it is stored.
func (f found) factor() (*factor, []byte, error) {
	i := slices.IndexFunc(f.Authenticators, func(a directory.Authenticator) bool { return a.Kind == directory.SecondFactor })
	if i < 0 {
		return nil, nil, nil
	}
	value := f.Authenticators[i].Value
	is, err := decodeFactor(value)
	return is, value, err
}

// SecondFactor reports whether an account has a second factor, and how many of its recovery codes are
// left.
func (s *Service) SecondFactor(ctx context.Context, a directory.Account) (recovery int, on bool, err error) {
	c, err := s.dir.Credentials(ctx, a.Address)
	if err != nil {
		return 0, false, err
	}
	f, _, err := found{c, true}.factor()
	if f == nil || err != nil {
		return 0, false, err
	}
	return len(f.recovery), true, nil
}

// AddSecondFactor gives an account a second factor, once its user has shown by a code that the device
// has the secret, which NewFactorSecret has made. It returns recovery codes, which nobody can tell
// later. Log-ins end where the password is not enough any more. Denied: the code is wrong.
// Conflict: there is a second factor.
func (s *Service) AddSecondFactor(ctx context.Context, a directory.Account, secret, code string) (recovery []string, err error) {
	key, err := secretText().DecodeString(secret)
	if err != nil || len(key) != factorSecret {
		return nil, covey.Errorf(covey.Invalid, "secret of a second factor")
	}
	f := (&factor{secret: key}).use(code, s.cfg.Now())
	if f == nil {
		return nil, covey.Errorf(covey.Denied, "wrong code")
	}
	recovery, f.recovery = newRecovery()
	return recovery, s.dir.SetAuthenticator(ctx, directory.SetAuthenticator{
		Account: a.ID, Authenticator: directory.Authenticator{Kind: directory.SecondFactor, Value: f.encode()}, End: true,
	})
}

// RemoveSecondFactor has the password alone log in again.
func (s *Service) RemoveSecondFactor(ctx context.Context, a directory.Account) error {
	return s.removeAuthenticator(ctx, a, directory.SecondFactor, "")
}

// Confirm verifies the password of somebody who is logged in, before something that matters. It
// fails like Password. An app password does not count.
func (s *Service) Confirm(ctx context.Context, c Conn, a directory.Account, pass string) error {
	n := s.parseName(a.Address.String())
	_, err := s.try(ctx, c, n, pass, func() (directory.Account, string, error) {
		user, err := s.find(ctx, n)
		if err != nil {
			return directory.Account{}, "", err
		}
		return s.verifyMain(ctx, user, pass)
	})
	return err
}
