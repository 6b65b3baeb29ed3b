package logon

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/password"
)

// remoteCacheTTL is how long a password that an LDAP server accepted is accepted without another
// bind. It is short, because the server does not announce password changes.
const remoteCacheTTL = time.Minute

// errUnconfirmed is the error for a password that differs from the last one that worked, while the
// server that could verify it is down. The failure is temporary, but it counts as a guess: otherwise
// an outage would allow unlimited guessing of the last password.
var errUnconfirmed = covey.Errorf(covey.Unavailable, "the LDAP server is unavailable, and the password is not the last one that worked")

// verifyRemote is verifyMain for an account whose password is verified by an LDAP server.
func (s *Service) verifyRemote(ctx context.Context, user userRecord, pass string) (directory.Account, string, error) {
	if reason := user.loginBlocker(); reason != "" {
		return directory.Account{}, reason, nil
	}
	if s.verified.has(s.acceptedKey(user, user.LastPassword(), pass), s.cfg.Now()) {
		s.metrics.cached.Inc()
		return user.Account, "", nil
	}
	expires := s.cfg.Now().Add(remoteCacheTTL)
	verdict := s.dir.CheckPassword(ctx, user.Credentials, pass)
	if verdict != nil && !errors.Is(verdict, covey.Denied) && errors.Is(ctx.Err(), context.Canceled) {
		return directory.Account{}, "", errAbandoned // the client is gone, and the server may be fine
	}
	a, reason, err := s.applyVerdict(ctx, user, pass, verdict, expires)
	if errors.Is(err, errAbandoned) && errors.Is(verdict, covey.Denied) {
		return a, "wrong password", nil // another bind would count twice toward the server's lockout
	}
	if err != nil || reason != "" || s.cfg.Now().Before(expires) {
		return a, reason, err
	}
	// The verdict expired in the hash queue. Starting over could mean waiting there again.
	verdict = s.dir.CheckPassword(ctx, user.Credentials, pass)
	switch {
	case verdict == nil:
		return a, "", nil
	case errors.Is(verdict, covey.Denied):
		return s.applyVerdict(ctx, user, pass, verdict, expires)
	}
	return directory.Account{}, "", errStale
}

// acceptedKey returns the cache key for a password that the server has accepted. It includes the
// hash of the last password, so that the entry is void once any node sees that password rejected.
func (s *Service) acceptedKey(user userRecord, last, pass string) cacheKey {
	return s.verified.key(user.ID, user.Hash+last, pass)
}

// errPasswordStored makes withCurrentUser look the account up again. Storing a password may end the
// account's sessions, and the new session must begin after that.
var errPasswordStored = covey.Errorf(covey.Conflict, "the last password has been replaced")

// applyVerdict updates the account's last password after a bind, whose result may be cached until
// expires. It returns the reason for a rejection, or Conflict if the account must be looked up again.
func (s *Service) applyVerdict(ctx context.Context, user userRecord, pass string, verdict error, expires time.Time) (a directory.Account, reason string, err error) {
	if errors.Is(verdict, covey.Conflict) || errors.Is(verdict, directory.ErrUndecided) {
		return a, "", verdict
	}
	isLast, err := s.matchesHash(ctx, user, user.LastPassword(), pass)
	switch {
	case err != nil:
		return a, "", err
	case verdict == nil && isLast:
		if err := s.expirePrevious(ctx, user); err != nil {
			return a, "", err
		}
		s.verified.addUntil(s.acceptedKey(user, user.LastPassword(), pass), expires)
		return user.Account, "", nil
	case verdict == nil:
		a, err = s.acceptOther(ctx, user, pass, expires)
		return a, "", err
	case errors.Is(verdict, covey.Denied) && isLast:
		return a, "wrong password", s.dir.SetLastPassword(ctx, user.Credentials, "")
	case errors.Is(verdict, covey.Denied):
		return a, "wrong password", s.rejectOther(ctx, user, pass)
	case isLast:
		return user.Account, "", nil
	case errors.Is(verdict, directory.ErrNoPasswordChecker):
		return a, "wrong password", nil
	}
	return a, "", fmt.Errorf("%w: %v", errUnconfirmed, verdict)
}

// matchesHash reports whether pass matches a stored hash, which may be empty.
func (s *Service) matchesHash(ctx context.Context, user userRecord, hash, pass string) (bool, error) {
	if hash == "" {
		return false, nil
	}
	key := s.verified.key(user.ID, hash, pass)
	return s.checkOnce(ctx, checkKey{password: key}, func() (ok bool, err error) {
		err = s.hashing.run(ctx, func() (err error) {
			ok, err = s.dir.Hasher().Verify(ctx, hash, pass)
			return err
		})
		if err != nil {
			return false, err
		}
		s.metrics.countCheck(password.Match{OK: ok})
		if ok {
			s.verified.add(key, s.cfg.Now())
		}
		return ok, nil
	})
}

// storeLastPassword replicates a hash of a password that the server has just accepted. It returns
// errPasswordStored on success.
func (s *Service) storeLastPassword(ctx context.Context, user userRecord, pass string, expires time.Time) error {
	var hash string
	err := s.hashing.run(ctx, func() (err error) {
		hash, err = s.dir.Hasher().Hash(ctx, pass)
		return err
	})
	if err != nil {
		return err
	}
	if err := s.dir.SetLastPassword(ctx, user.Credentials, hash); err != nil {
		return err
	}
	s.verified.add(s.verified.key(user.ID, hash, pass), s.cfg.Now())
	s.verified.addUntil(s.acceptedKey(user, hash, pass), expires)
	return errPasswordStored
}
