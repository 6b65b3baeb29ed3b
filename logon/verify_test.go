package logon

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	dto "github.com/prometheus/client_model/go"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/directory/password"
)

func wantChecks(t *testing.T, s *Service, hashes, verifiers float64) {
	t.Helper()
	for method, want := range map[string]float64{"hash": hashes, "verifier": verifiers} {
		var m dto.Metric
		if err := s.metrics.checks.WithLabelValues(method).Write(&m); err != nil {
			t.Fatal(err)
		}
		if got := m.GetCounter().GetValue(); got != want {
			t.Errorf("got %v checks by %s, want %v", got, method, want)
		}
	}
}

// stallQueue occupies one of two processors, which must make every uncached login wait.
func stallQueue(s *Service) (resume func()) {
	s.hashing = newHashQueue(2)
	s.hashing.slots <- struct{}{}
	return func() {
		<-s.hashing.slots
		synctest.Wait()
	}
}

// startLogin runs a login until it ends or blocks.
func startLogin(ctx context.Context, t *testing.T, s *Service, credentials [2]string, want error) {
	go func() {
		if _, err := s.Password(ctx, from("192.0.2.1"), credentials[0], credentials[1]); !errors.Is(err, want) {
			t.Errorf("login with %q: got %v, want %v", credentials, err, want)
		}
	}()
	synctest.Wait()
}

var aliceSecret = [2]string{"alice", "secret"}

func TestVerifierFollowsTheHash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir, _ := open(t, Config{Delay: -1})
		ctx := t.Context()
		bob := directorytest.Add(t, dir, "bob@example.org", "first")
		startLogin(ctx, t, s, [2]string{"bob", "first"}, nil)
		wantChecks(t, s, 0, 1)

		hash, err := dir.Hasher().Hash(ctx, "second")
		if err := errors.Join(err, dir.SetPassword(ctx, bob.Address, hash)); err != nil {
			t.Fatal(err)
		}
		startLogin(ctx, t, s, [2]string{"bob", "first"}, covey.Denied)
		startLogin(ctx, t, s, [2]string{"bob", "second"}, nil)
		wantChecks(t, s, 2, 1)

		// A verifier as older versions store it is replaced once.
		c, err := dir.Credentials(ctx, bob.Address)
		v, parseErr := password.ParseScram(c.Verifier)
		if err := errors.Join(err, parseErr, dir.SetVerifier(ctx, c, v.String())); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			wait(passwordCacheTTL)
			startLogin(ctx, t, s, [2]string{"bob", "second"}, nil)
		}
		wantChecks(t, s, 3, 2)
	})
}

func TestSimultaneousLoginsShareOneCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, _ := open(t, Config{Delay: -1})
		resume := stallQueue(s)
		for _, unknown := range []string{"x", "x", "y"} {
			startLogin(t.Context(), t, s, [2]string{unknown, "secret"}, covey.Denied)
		}
		for range 3 * s.cfg.PerAddr {
			startLogin(t.Context(), t, s, aliceSecret, nil)
		}
		wantChecks(t, s, 0, 0)
		resume()
		wantChecks(t, s, 3, 0)
		if got := s.metrics.pending.Load(); got != 0 {
			t.Errorf("%d logins are still pending", got)
		}
	})
}

func TestClientThatHungUpIsSkipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type goneKey struct{}
		gone := context.WithValue(t.Context(), goneKey{}, true)
		s, _, _ := open(t, Config{Delay: -1})
		resume := stallQueue(s)
		s.hashing.hungUp = func(ctx context.Context) bool { return ctx.Value(goneKey{}) != nil }
		startLogin(gone, t, s, aliceSecret, covey.Unavailable)
		startLogin(t.Context(), t, s, aliceSecret, nil) // takes over the shared check
		wait(hangUpGrace)
		startLogin(gone, t, s, [2]string{"alice", "within the grace period"}, covey.Denied)
		resume()
		wantChecks(t, s, 2, 0)
	})
}

func TestAbandonedLoginsCountAsGuesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, _ := open(t, Config{Delay: -1})
		startLogin(t.Context(), t, s, aliceSecret, nil)
		stallQueue(s)
		for range s.cfg.PerAddr {
			ctx, cancel := context.WithCancel(t.Context())
			startLogin(ctx, t, s, [2]string{"alice", "guess"}, covey.Unavailable)
			cancel()
		}
		startLogin(t.Context(), t, s, aliceSecret, covey.Limit)
	})
}

func TestPasswordChangesWhileLoginWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir, _ := open(t, Config{Delay: -1})
		resume := stallQueue(s)
		startLogin(t.Context(), t, s, aliceSecret, covey.Denied)
		if err := dir.SetPassword(t.Context(), directorytest.Address(t, "alice@example.org"), "other"); err != nil {
			t.Error(err)
		}
		resume()
	})
}

func TestVerifierIsPostponedWhileBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir, _ := open(t, Config{Delay: -1})
		for _, pending := range []int64{busyLogins, 0} {
			s.metrics.pending.Store(pending)
			startLogin(t.Context(), t, s, aliceSecret, nil)
			if got := dir.ScramReady(); got != (pending == 0) {
				t.Errorf("with %d other logins, ScramReady = %v", pending, got)
			}
			wait(verifierRetryInterval)
		}
	})
}
