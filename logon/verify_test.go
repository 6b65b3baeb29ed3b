package logon

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	dto "github.com/prometheus/client_model/go"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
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

// abandonLogin starts a login that must wait, and cancels it.
func abandonLogin(t *testing.T, s *Service, credentials [2]string) {
	ctx, cancel := context.WithCancel(t.Context())
	startLogin(ctx, t, s, credentials, covey.Unavailable)
	cancel()
	synctest.Wait()
}

func TestAbandonedCorrectPasswordsAreCached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir, _ := open(t, Config{Delay: -1, PerAddr: 2, PerDay: 2})
		directorytest.Add(t, dir, "bob@example.org", secretHash)
		resume := stallQueue(s)
		for _, user := range []string{"alice", "alice", "alice", "bob", "bob"} {
			abandonLogin(t, s, [2]string{user, "secret"})
		}
		resume()
		wantChecks(t, s, 2, 0)
		startLogin(t.Context(), t, s, aliceSecret, nil)
		wantChecks(t, s, 2, 0)
	})
}

func TestAbandonedWrongPasswordsCount(t *testing.T) {
	for _, others := range []uint64{0, maxAbandoned} {
		synctest.Test(t, func(t *testing.T) {
			s, _, _ := open(t, Config{Delay: -1})
			for i := range others {
				s.abandoned.pending[abandonedKey{password: i}] = true
			}
			startLogin(t.Context(), t, s, aliceSecret, nil)
			resume := stallQueue(s)
			for i := range s.cfg.PerAddr {
				abandonLogin(t, s, [2]string{"alice", fmt.Sprint("guess", i)})
			}
			if got := len(s.abandoned.pending); got > maxAbandoned {
				t.Errorf("%d background checks", got)
			}
			startLogin(t.Context(), t, s, aliceSecret, covey.Limit) // although it is cached
			resume()
		})
	}
}

func TestCloseEndsQueuedLoginsWithoutCounting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, _ := open(t, Config{Delay: -1})
		startLogin(t.Context(), t, s, aliceSecret, nil)
		s.cfg.Share = func(o LoginOutcome) { t.Errorf("shared %+v", o) }
		stallQueue(s)
		abandonLogin(t, s, [2]string{"alice", "abandoned"})
		for range 2 * s.cfg.PerAddr {
			startLogin(t.Context(), t, s, [2]string{"alice", "queued"}, covey.Unavailable)
		}
		s.Close()
		startLogin(t.Context(), t, s, aliceSecret, covey.Unavailable)
		if got := s.metrics.pending.Load(); got != 0 {
			t.Errorf("%d logins are still pending", got)
		}
	})
}

// openRemote returns a Service with an empty cache, and an LDAP user ann who has used the given passwords.
func openRemote(t *testing.T, used ...string) (*Service, *bindServer) {
	server := &bindServer{}
	dir := directorytest.WithOutside(t, server)
	directorytest.Add(t, dir, "local@example.org", "")
	ann := directory.External{Address: directorytest.Address(t, "ann@example.org"), Secret: password.Remote("1")}
	if _, err := dir.Sync(t.Context(), ann); err != nil {
		t.Fatal(err)
	}
	s, _ := New(Config{Directory: dir, Delay: -1})
	for _, server.password = range used {
		startLogin(t.Context(), t, s, [2]string{"ann", server.password}, nil)
	}
	server.password = "first"
	s.verified = newPasswordCache(s.cfg.Entries)
	return s, server
}

var annFirst = [2]string{"ann", "first"}

func TestBindExpiresWhileLoginWaits(t *testing.T) {
	for _, used := range [][]string{nil, {"first"}, {"first", "newer"}} {
		for queued, want := range map[time.Duration]error{remoteCacheTTL / 2: nil, remoteCacheTTL: covey.Denied} {
			synctest.Test(t, func(t *testing.T) {
				s, server := openRemote(t, used...)
				resume := stallQueue(s)
				startLogin(t.Context(), t, s, annFirst, want)
				server.password = "second"
				wait(queued)
				resume()
				wait(remoteCacheTTL - queued)
				startLogin(t.Context(), t, s, annFirst, covey.Denied)
			})
		}
	}
}

func TestLDAPPasswordChangesWhileLoginWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, server := openRemote(t, "first")
		other, _ := New(s.cfg)
		resume := stallQueue(s)
		startLogin(t.Context(), t, s, annFirst, covey.Denied)
		server.password = "second"
		startLogin(t.Context(), t, other, [2]string{"ann", "second"}, nil)
		resume()
	})
}

func TestSecondFactorIsAddedWhileLoginWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, _ := open(t, Config{Delay: -1})
		alice, err := s.Password(t.Context(), by(protocolWeb), "alice", "secret")
		if err != nil {
			t.Fatal(err)
		}
		wait(passwordCacheTTL)
		resume := stallQueue(s)
		startLogin(t.Context(), t, s, aliceSecret, covey.Denied)
		secret := NewFactorSecret()
		if _, err := s.AddSecondFactor(t.Context(), alice, secret, codeNow(t, secret)); err != nil {
			t.Error(err)
		}
		resume()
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
