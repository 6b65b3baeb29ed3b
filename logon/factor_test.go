package logon

import (
	"errors"
	"net/netip"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/logon/history"
)

// codeNow returns the present code of a secret.
func codeNow(t *testing.T, secret string) string {
	t.Helper()
	key, err := secretEncoding().DecodeString(secret)
	if err != nil {
		t.Fatal(err)
	}
	return codeAt(key, uint64(time.Now().Unix()/30))
}

// With a second factor the password alone logs in nowhere.
func TestSecondFactor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir, _ := open(t, Config{Delay: -1})
		ctx := t.Context()
		alice, err := s.Password(ctx, by(protocolWeb), "alice", "secret")
		if err != nil {
			t.Fatal(err)
		}
		secret := NewFactorSecret()
		if _, err := s.AddSecondFactor(ctx, alice, secret, "000000"); !errors.Is(err, covey.Denied) {
			t.Fatalf("without the device: %v", err)
		}
		recovery, err := s.AddSecondFactor(ctx, alice, secret, codeNow(t, secret))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.AddSecondFactor(ctx, alice, secret, codeNow(t, secret)); !errors.Is(err, covey.Conflict) {
			t.Errorf("a second one: %v", err)
		}
		if err := s.Allowed(ctx, alice); !errors.Is(err, covey.Denied) {
			t.Errorf("who was logged in by the password alone: %v", err)
		}
		for _, protocol := range AppProtocols() {
			if _, err := s.Password(ctx, by(protocol), "alice", "secret"); !errors.Is(err, covey.Denied) {
				t.Errorf("%s: %v", protocol, err)
			}
		}
		proof := func() string {
			t.Helper()
			var half *NeedsCode
			if _, err := s.Password(ctx, by(protocolWeb), "alice", "secret"); !errors.As(err, &half) {
				t.Fatalf("the password: %v", err)
			}
			return half.Proof
		}
		attempt := func(name, proof, code string, want error) {
			t.Helper()
			if a, err := s.Code(ctx, by(protocolWeb), proof, code); !errors.Is(err, want) || err == nil && a.ID != alice.ID {
				t.Errorf("%s: %+v, error %v; want %v", name, a, err, want)
			}
		}
		if _, err := s.Password(ctx, by(protocolWeb), "alice", "wrong"); !errors.Is(err, covey.Denied) {
			t.Errorf("a wrong password: %v", err)
		}
		attempt("the code that set it up", proof(), codeNow(t, secret), covey.Denied)
		wait(codePeriod)
		attempt("a code", proof(), codeNow(t, secret), nil)
		attempt("the same again", proof(), codeNow(t, secret), covey.Denied)
		attempt("a recovery code", proof(), recovery[0], nil)
		attempt("the same again", proof(), recovery[0], covey.Denied)
		attempt("no proof", "", recovery[1], covey.Conflict)
		attempt("a forged one", "AQ"+proof()[2:], recovery[1], covey.Conflict)
		old := proof()
		wait(proofTTL)
		attempt("an old one", old, recovery[1], covey.Conflict)
		old = proof()
		if err := dir.SetPassword(ctx, alice.Address, "other"); err != nil {
			t.Fatal(err)
		}
		attempt("of another password", old, recovery[1], covey.Conflict)
		if updated, on, err := s.SecondFactor(ctx, alice); updated != numRecoveryCodes-1 || !on || err != nil {
			t.Errorf("%d recovery codes are left, on: %v, error %v", updated, on, err)
		}
		if err := s.RemoveSecondFactor(ctx, alice); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Password(ctx, by("imap"), "alice", "other"); err != nil {
			t.Errorf("once it is off: %v", err)
		}
	})
}

// Who knows the password guesses no more codes than passwords, and the owner gets in all the same.
func TestCodesAreNotGuessed(t *testing.T) {
	s, _, _ := open(t, Config{Delay: -1, PerDay: 7})
	ctx, home := t.Context(), by(protocolWeb)
	alice, err := s.Password(ctx, home, "alice", "secret")
	if err != nil {
		t.Fatal(err)
	}
	secret := NewFactorSecret()
	recovery, err := s.AddSecondFactor(ctx, alice, secret, codeNow(t, secret))
	if err != nil {
		t.Fatal(err)
	}
	guesses := 0
	for i := range 20 {
		thief := by(protocolWeb)
		thief.Remote = netip.AddrFrom4([4]byte{203, 0, 113, byte(i)})
		var half *NeedsCode
		if _, err := s.Password(ctx, thief, "alice", "secret"); !errors.As(err, &half) {
			continue
		}
		if _, err := s.Code(ctx, thief, half.Proof, "same again"); errors.Is(err, covey.Denied) {
			guesses++
		}
	}
	if guesses != 7 {
		t.Errorf("%d guesses from 20 addresses, want 7", guesses)
	}
	var half *NeedsCode
	if _, err := s.Password(ctx, home, "alice", "secret"); !errors.As(err, &half) {
		t.Fatalf("at home: %v", err)
	}
	if _, err := s.Code(ctx, home, half.Proof, recovery[0]); err != nil {
		t.Errorf("at home: %v", err)
	}
}

// A program that goes on with the password, wherever its owner is, keeps no other out.
func TestForgottenProgramsLockNobodyOut(t *testing.T) {
	s, _, _ := open(t, Config{Delay: -1, PerAddr: 3, PerDay: 3})
	ctx, away := t.Context(), from("203.0.113.1")
	alice, err := s.Password(ctx, by(protocolWeb), "alice", "secret")
	if err != nil {
		t.Fatal(err)
	}
	phone, err := s.AddAppPassword(ctx, alice, "Phone", []string{"imap"})
	if err != nil {
		t.Fatal(err)
	}
	secret := NewFactorSecret()
	if _, err := s.AddSecondFactor(ctx, alice, secret, codeNow(t, secret)); err != nil {
		t.Fatal(err)
	}
	for range 5 {
		for _, c := range []Conn{by("imap"), away} {
			if _, err := s.Password(ctx, c, "alice", "secret"); !errors.Is(err, covey.Denied) {
				t.Fatalf("the password from %s: %v", c.Remote, err)
			}
		}
		if _, err := run(t, s, mechScram, newScramClient(t, "alice@example.org", "secret", "")); !errors.Is(err, covey.Denied) {
			t.Fatalf("the password by SCRAM: %v", err)
		}
	}
	for _, c := range []Conn{by("imap"), away} {
		if _, err := s.Password(ctx, c, "alice", phone); err != nil {
			t.Errorf("the app password from %s: %v", c.Remote, err)
		}
	}
	// To strangers a wrong password costs as much as anywhere, and the record tells it from the right one.
	if _, reason, err := s.verifyPassword(ctx, by("imap"), s.parseName("alice"), "wrong"); reason != "wrong password" || err != nil {
		t.Errorf("a wrong password is refused as %q, error %v", reason, err)
	}
}

func TestConfirm(t *testing.T) {
	s, _, _ := open(t, Config{Delay: -1})
	ctx := t.Context()
	alice, err := s.Password(ctx, by(protocolWeb), "alice", "secret")
	if err != nil {
		t.Fatal(err)
	}
	app, err := s.AddAppPassword(ctx, alice, "Phone", AppProtocols())
	if err != nil {
		t.Fatal(err)
	}
	for pass, want := range map[string]error{"secret": nil, "wrong": covey.Denied, "": covey.Denied, app: covey.Denied} {
		if err := s.Confirm(ctx, by(protocolWeb), alice, pass); !errors.Is(err, want) {
			t.Errorf("%q: %v, want %v", pass, err, want)
		}
	}
}

// A restart does not make strangers of the places from which an account was logged in to.
func TestKnownPlacesOutlastTheProcess(t *testing.T) {
	cfg := Config{Delay: -1, PerDay: 2}
	log := history.New(history.Config{Path: filepath.Join(t.TempDir(), "logons.db"), FS: durable.OS()})
	defer log.Close()
	cfg.History = log
	first, dir, _ := open(t, cfg)
	if _, err := first.Password(t.Context(), from("192.0.2.1"), "alice", "secret"); err != nil {
		t.Fatal(err)
	}
	cfg.Directory = dir
	s, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		from, pass string
		want       error
	}{
		{"203.0.113.1", "wrong", covey.Denied}, {"203.0.113.2", "other", covey.Denied}, {"203.0.113.3", "secret", covey.Limit},
		{"192.0.2.1", "wrong", covey.Denied}, {"192.0.2.1", "secret", nil},
	} {
		if _, err := s.Password(t.Context(), from(tt.from), "alice", tt.pass); !errors.Is(err, tt.want) {
			t.Errorf("%s from %s: %v, want %v", tt.pass, tt.from, err, tt.want)
		}
	}
}

// One session ends, and the others go on.
func TestEndSession(t *testing.T) {
	told := 0
	log := history.New(history.Config{Path: filepath.Join(t.TempDir(), "logons.db"), FS: durable.OS()})
	defer log.Close()
	s, _, _ := open(t, Config{Delay: -1, History: log, Ended: func() { told++ }})
	one, err := s.Password(t.Context(), by("imap"), "alice", "secret")
	if err != nil {
		t.Fatal(err)
	}
	two, err := s.Password(t.Context(), by("imap"), "alice", "secret")
	if err != nil {
		t.Fatal(err)
	}
	overOne, overTwo := s.Begin(by("imap"), one), s.Begin(by("imap"), two)
	known, err := log.Of(one.ID, 10)
	if err != nil || len(known.Open) != 2 || known.Open[0].Session == known.Open[1].Session {
		t.Fatalf("open: %+v, error %v", known.Open, err)
	}
	if err := s.EndSession(one.ID+1, one.Session); !errors.Is(err, covey.NotFound) {
		t.Errorf("of somebody else: %v", err)
	}
	if err := s.EndSession(one.ID, one.Session); err != nil || told != 1 {
		t.Errorf("error %v, told %d times", err, told)
	}
	if s.Allowed(t.Context(), two) != nil || !errors.Is(s.Allowed(t.Context(), one), covey.Denied) {
		t.Error("not the one session has ended")
	}
	overOne()
	overTwo()
	if err := s.EndSession(one.ID, one.Session); !errors.Is(err, covey.NotFound) {
		t.Errorf("once it is over: %v", err)
	}
	if s.sessions.anyEnded.Load() {
		t.Error("a session that is closed is remembered")
	}
}
