package logon

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/password"
)

const (
	// busyLogins is the number of pending logins above which no SCRAM verifiers are computed.
	busyLogins = 128

	// verifierRetryInterval replaces passwordCacheTTL while an account needs a new SCRAM verifier.
	verifierRetryInterval = 10 * time.Minute
)

// errStale means that a login was verified against data that changed while it waited.
var errStale = covey.Errorf(covey.Conflict, "the account changed during the login")

// withCurrentUser looks a user up and calls verify, and repeats both if that returns Conflict.
func (s *Service) withCurrentUser(ctx context.Context, n loginName, verify func(userRecord) (directory.Account, string, error)) (directory.Account, string, error) {
	const maxAttempts = 5
	for range maxAttempts {
		user, err := s.find(ctx, n)
		if err != nil {
			return directory.Account{}, "", err
		}
		a, reason, err := verify(user)
		if !errors.Is(err, covey.Conflict) {
			return a, reason, err
		}
	}
	return directory.Account{}, "", covey.Errorf(covey.Unavailable, "the credentials of %s keep changing", n.addr)
}

func (s *Service) verifyMainByName(ctx context.Context, n loginName, pass string) (directory.Account, string, error) {
	return s.withCurrentUser(ctx, n, func(user userRecord) (directory.Account, string, error) {
		return s.verifyMain(ctx, n, user, pass)
	})
}

// verifyMain checks a password against the account's main password. It returns Conflict if the caller
// must look the account up again and retry.
func (s *Service) verifyMain(ctx context.Context, n loginName, user userRecord, pass string) (a directory.Account, reason string, err error) {
	if s.hashing.closed() { // even for a cached password, because wrong ones can no longer be counted
		return a, "", errClosed
	}
	if err := password.Acceptable(pass); err != nil {
		return a, err.Error(), nil
	}
	if password.IsRemote(user.Hash) {
		a, reason, err = s.verifyRemote(ctx, user, pass)
	} else {
		a, reason, err = s.verifyLocal(ctx, n, user, pass)
	}
	if err == nil && reason == "" && s.revocations.revoked(a) {
		return directory.Account{}, "", errStale
	}
	return a, reason, err
}

// verifyLocal is verifyMain for a stored hash. It takes the same time whether or not the user exists.
func (s *Service) verifyLocal(ctx context.Context, n loginName, user userRecord, pass string) (directory.Account, string, error) {
	reason := user.loginBlocker()
	if reason != "" || user.Hash == "" {
		// With the real hash, a disabled account would reject its correct password faster.
		user.Hash, user.Verifier = password.Nobody(), ""
		reason = cmp.Or(reason, "account has no password")
	}
	key := s.verified.key(user.ID, user.Hash, pass)
	if reason == "" && s.verified.has(key, s.cfg.Now()) {
		s.metrics.cached.Inc()
		return user.Account, "", nil
	}
	ok, err := s.checkOnce(ctx, checkKey{n.key, key}, func() (bool, error) { return s.checkMain(ctx, user, key, pass) })
	switch {
	case err != nil:
		return directory.Account{}, "", err
	case reason != "":
		return directory.Account{}, reason, nil
	case !ok:
		return directory.Account{}, "wrong password", nil
	}
	return user.Account, "", nil
}

// A checkKey identifies the logins that can share one password check. Without the name, all unknown
// users would share one, and timing would reveal them.
type checkKey struct {
	name     string
	password cacheKey
}

// checkOnce calls check, unless a cache or a concurrent call with the same key has the result.
func (s *Service) checkOnce(ctx context.Context, key checkKey, check func() (bool, error)) (bool, error) {
	rejected := rejectedKey(ctx, key)
	if s.rejected.has(rejected, s.cfg.Now()) {
		return false, nil
	}
	ok, err := s.checks.Do(ctx, key, func() (bool, error) {
		if s.verified.has(key.password, s.cfg.Now()) {
			return true, nil
		}
		return check()
	})
	if err != nil && ctx.Err() != nil {
		return false, errAbandoned
	}
	if err == nil && !ok {
		s.rejected.add(rejected, s.cfg.Now())
	}
	return ok, err
}

// checkMain checks an uncached password and caches it if it is correct. It then also replaces a
// SCRAM verifier that is missing (an imported account), is outdated, or has a different salt from
// the app passwords.
func (s *Service) checkMain(ctx context.Context, user userRecord, key cacheKey, pass string) (bool, error) {
	var match password.Match
	err := s.hashing.run(ctx, func() (err error) {
		match, err = s.dir.Hasher().VerifyLogin(ctx, user.Hash, user.Verifier, pass)
		return err
	})
	if err != nil {
		return false, err
	}
	s.metrics.countCheck(match)
	if !match.OK {
		return false, nil
	}
	if match.Renew || password.Renewable(user.Verifier) || !user.hasSharedSalt() {
		s.verified.addUntil(key, s.cfg.Now().Add(verifierRetryInterval))
		if !s.updateVerifier(ctx, user, pass) {
			return true, nil
		}
	}
	s.verified.add(key, s.cfg.Now())
	return true, nil
}

// updateVerifier computes and stores the account's SCRAM verifier, and reports whether it did.
//
// Only one existing verifier is replaced at a time, so that logins do not slow down when all users
// reconnect after an upgrade.
func (s *Service) updateVerifier(ctx context.Context, user userRecord, pass string) bool {
	if s.metrics.pending.Load() > busyLogins {
		return false
	}
	if user.Verifier != "" {
		if !s.renewing.TryLock() {
			return false
		}
		defer s.renewing.Unlock()
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	var verifier string
	err := s.hashing.run(ctx, func() (err error) {
		verifier, err = s.dir.Hasher().ScramLike(ctx, pass, user.saltTemplate())
		return err
	})
	if err == nil {
		err = s.dir.SetVerifier(ctx, user.Credentials, verifier)
	}
	if err != nil && !errors.Is(err, errAbandoned) && !s.hashing.closed() {
		s.log.Info("cannot store SCRAM verifier", "account", user.Address, "error", err)
	}
	return err == nil
}
