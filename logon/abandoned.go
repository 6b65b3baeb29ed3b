package logon

import (
	"context"
	"errors"
	"sync"
)

// maxAbandoned limits the abandoned logins that are being checked in the background. It allows for
// two listeners that are full at the default connection limit.
const maxAbandoned = 16_384

// abandonedLogins tracks the background checks of logins whose caller stopped waiting.
type abandonedLogins struct {
	running sync.WaitGroup

	mu      sync.Mutex // guards pending, and orders running.Go before Close
	pending map[abandonedKey]bool
}

type abandonedKey struct {
	pair     pair
	password uint64 // fingerprint
}

// finishAbandoned ends an attempt that returned errAbandoned. The client has learned that its password
// is not the cached one, so ignoring the attempt would allow unlimited guessing. Counting it would lock
// out users of a busy node. It therefore stays pending until the password has been checked.
func (s *Service) finishAbandoned(ctx context.Context, c Conn, n loginName, pass string, t *attempt) {
	if s.checkInBackground(c, n, pass, t) {
		s.metrics.attempts.WithLabelValues(c.Protocol, "unavailable").Inc()
		return
	}
	s.countGuess(t, pass)
	s.report(ctx, c, n, "unavailable", "too many logins timed out before their password check")
}

// checkInBackground takes ownership of t, or returns false if maxAbandoned has been reached.
func (s *Service) checkInBackground(c Conn, n loginName, pass string, t *attempt) bool {
	key := abandonedKey{t.pair, s.verified.fingerprint(pass)}
	a := &s.abandoned
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.pending[key] || s.hashing.closed() { // a retry is not a new guess
		s.limiter.cancel(t)
		return true
	}
	if len(a.pending) >= maxAbandoned {
		return false
	}
	a.pending[key] = true
	s.metrics.pending.Add(1)
	a.running.Go(func() {
		s.checkAbandoned(s.hashing.ctx, c, n, pass, t)
		s.metrics.pending.Add(-1)
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.pending, key)
	})
	return true
}

// checkAbandoned counts a wrong password, and caches a correct one for the client's retry.
func (s *Service) checkAbandoned(ctx context.Context, c Conn, n loginName, pass string, t *attempt) {
	_, reason, err := s.verifyMainByName(withClient(ctx, c), n, pass)
	switch {
	case errors.Is(err, errUnconfirmed) && ctx.Err() == nil:
		s.countGuess(t, pass)
		s.report(ctx, c, n, "unavailable", "the LDAP server is unavailable")
	case err == nil && reason != "" && isGuess(reason):
		s.countGuess(t, pass)
		s.report(ctx, c, n, "denied", reason)
	default:
		s.limiter.cancel(t)
	}
}

// Close makes queued and future logins with a main password return Unavailable, and waits for the
// background checks to stop. Call it before shutting down the protocol servers, so that they do not
// wait for the queue. It does not affect open sessions, and may be called more than once.
func (s *Service) Close() {
	s.abandoned.mu.Lock()
	s.hashing.close()
	s.abandoned.mu.Unlock()
	s.abandoned.running.Wait()
}
