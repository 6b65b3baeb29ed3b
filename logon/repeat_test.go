package logon

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/emersion/go-sasl"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory/directorytest"
)

const officeAddr = "192.0.2.1"

func wantLogin(t *testing.T, s *Service, addr string, credentials [2]string, want error) {
	t.Helper()
	if _, err := s.Password(t.Context(), from(addr), credentials[0], credentials[1]); !errors.Is(err, want) {
		t.Errorf("%q from %s: got %v, want %v", credentials, addr, err, want)
	}
}

// A failure makes the i-th failed attempt of a series from officeAddr.
type failure func(t *testing.T, s *Service, i int) error

// numbered replaces # with i.
func numbered(pattern string, i int) string { return strings.ReplaceAll(pattern, "#", fmt.Sprint(i)) }

func failPlain(authzid, user, pass string) failure {
	return func(t *testing.T, s *Service, i int) error {
		_, err := runOn(t, s, from(officeAddr), mechPlain, sasl.NewPlainClient(authzid, numbered(user, i), numbered(pass, i)))
		return err
	}
}

func failScram(user string) failure {
	return func(t *testing.T, s *Service, i int) error {
		server, _ := newScram(exchange{ctx: t.Context(), service: s, conn: from(officeAddr)})
		if _, _, err := server.Next([]byte("n,,n=" + numbered(user, i) + ",r=x")); err != nil {
			return err
		}
		_, _, err := server.Next([]byte("c=biws,r=x" + server.nonce + ",p=" + strings.Repeat("A", 43) + "="))
		return err
	}
}

func failToken(secret string) failure {
	return func(t *testing.T, s *Service, i int) error {
		_, err := s.Token(t.Context(), from(officeAddr), numbered(secret, i))
		return err
	}
}

func failInvitation(secret string) failure {
	return func(t *testing.T, s *Service, i int) error {
		_, err := s.Invitation(t.Context(), from(officeAddr), numbered(secret, i))
		return err
	}
}

// Every limit that depends on the client's address stops guesses, and none stops repeats.
func TestLimitsByAddress(t *testing.T) {
	const attempts = 300
	for _, tt := range []struct {
		name      string
		fail      failure
		known     bool // alice has logged in from the address
		perAddr   int  // raised to reach the limits behind it
		checked   int  // attempts that are not limited
		colleague error
	}{
		{"address: passwords", failPlain("", "alice", "guess#"), false, 10, 10, covey.Limit},
		{"address: accounts", failPlain("", "user#", "guess"), false, 10, 10, covey.Limit},
		{"address: SCRAM accounts", failScram("user#"), false, 10, 10, covey.Limit},
		{"address: tokens", failToken("covey_a_#"), false, 10, 10, covey.Limit},
		{"address: invitations", failInvitation("1-#"), false, 10, 10, covey.Limit},
		{"unknown addresses per day", failPlain("", "alice", "guess#"), false, 1000, 100, nil},
		{"known address per minute", failPlain("", "alice", "guess#"), true, 10, 10, covey.Limit},
		{"known address per day", failPlain("", "alice", "guess#"), true, 1000, guessBurst, nil},
		{"SCRAM", failScram("alice"), false, 10, 3, nil},
		{"SCRAM, known address", failScram("alice"), true, 10, 10, nil},
		{"SCRAM, no account", failScram("gone"), false, 10, 3, nil},
		{"repeat", failPlain("", "alice", "old"), false, 2, attempts, nil},
		{"repeat, known address", failPlain("", "alice", "old"), true, 2, attempts, nil},
		{"repeat, empty", failPlain("", "alice", ""), false, 2, attempts, nil},
		{"repeat, no account", failPlain("", "gone", "old"), false, 2, attempts, nil},
		{"repeat, other identity", failPlain("bob", "alice", "secret"), false, 2, attempts, nil},
		{"repeat, token", failToken("covey_a_old"), false, 2, attempts, nil},
		{"repeat, invitation", failInvitation("1-old"), false, 2, attempts, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			now := time.Now()
			s, dir, _ := open(t, Config{Delay: -1, PerAddr: tt.perAddr, Now: func() time.Time { return now }})
			s.metrics.pending.Store(busyLogins + 1) // saves computing verifiers
			directorytest.Add(t, dir, "bob@example.org", secretHash)
			if tt.known {
				wantLogin(t, s, officeAddr, aliceSecret, nil)
			}
			for i := range attempts {
				want := covey.Denied
				if i >= tt.checked {
					want = covey.Limit
				}
				if err := tt.fail(t, s, i); !errors.Is(err, want) {
					t.Fatalf("attempt %d: got %v, want %v", i+1, err, want)
				}
			}
			wantLogin(t, s, officeAddr, [2]string{"bob", "secret"}, tt.colleague)
			if tt.checked == attempts {
				wantLogin(t, s, officeAddr, aliceSecret, nil)
			}
		})
	}
}

func TestPhonesAtThreeNodesLeaveRoomForColleagues(t *testing.T) {
	nodes := three(t)
	wantLogin(t, nodes[0], officeAddr, aliceSecret, nil)
	for _, phone := range []failure{failScram("alice"), failScram("gone"), failPlain("", "left", "old")} {
		for i := range 30 {
			phone(t, nodes[i%3], i)
		}
	}
	for i, s := range nodes {
		name := fmt.Sprintf("new%d@example.org", i)
		directorytest.Add(t, s.dir, name, secretHash)
		wantLogin(t, s, officeAddr, [2]string{name, "secret"}, nil)
	}
}

// A password counts once for the account. Each address pays for it and hashes it once, and so cannot
// tell that it was tried elsewhere.
func TestRepeatFromManyAddresses(t *testing.T) {
	s, _, _ := open(t, Config{Delay: -1, PerAddr: 2, PerDay: 3})
	old := [2]string{"alice", "old"}
	for i := range 20 {
		wantLogin(t, s, fmt.Sprint("192.0.2.", i%5), old, covey.Denied)
	}
	wantChecks(t, s, 5, 0)
	wantLogin(t, s, officeAddr, [2]string{"alice", "guess"}, covey.Denied)
	wantLogin(t, s, officeAddr, old, covey.Limit)
	wantLogin(t, s, "198.51.100.1", aliceSecret, nil)
}

func TestRepeatedPasswordWorksOnceItIsRight(t *testing.T) {
	s, server := openRemote(t)
	repeat := func(credentials [2]string, want error) {
		t.Helper()
		for range 15 {
			wantLogin(t, s, officeAddr, credentials, want)
		}
	}
	ann := [2]string{"ann", "second"}
	repeat(ann, covey.Denied)
	server.password = ""
	repeat(ann, covey.Unavailable)
	server.password = "second"
	repeat(ann, nil)

	repeat(aliceSecret, covey.Denied)
	directorytest.Add(t, s.dir, "alice@example.org", secretHash)
	alice := directorytest.Address(t, "alice@example.org")
	for _, want := range []error{covey.Denied, nil} {
		disabled := want != nil
		if err := s.dir.SetAccount(t.Context(), alice, nil, &disabled); err != nil {
			t.Fatal(err)
		}
		repeat(aliceSecret, want)
	}
	next := [2]string{"alice", "next"}
	repeat(next, covey.Denied)
	if err := s.dir.SetPassword(t.Context(), alice, "next"); err != nil {
		t.Fatal(err)
	}
	repeat(next, nil)
}

func TestOfficeLogsInAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const people, connections = 300, 5
		s, dir, _ := open(t, Config{Delay: -1})
		s.metrics.pending.Store(busyLogins + 1) // saves computing verifiers
		resume := stallQueue(s)
		var logins sync.WaitGroup
		for i := range people {
			name := fmt.Sprintf("u%d@example.org", i)
			directorytest.Add(t, dir, name, secretHash)
			for range connections {
				logins.Go(func() { wantLogin(t, s, officeAddr, [2]string{name, "secret"}, nil) })
			}
			logins.Go(func() { wantLogin(t, s, officeAddr, [2]string{"u0", "old"}, covey.Denied) })
		}
		synctest.Wait()
		resume()
		logins.Wait()
	})
}
