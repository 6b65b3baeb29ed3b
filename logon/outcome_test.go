package logon

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/logon/history"
)

// three returns services that hear of each other what travels as it does between
// nodes.
func three(t *testing.T) (nodes [3]*Service) {
	t.Helper()
	for i := range nodes {
		nodes[i], _, _ = open(t, Config{Delay: -1, Share: func(n LoginOutcome) {
			heard, err := ParseOutcomes(AppendOutcomes(nil, []LoginOutcome{n}))
			if err != nil {
				t.Fatal(err)
			}
			for j := range nodes {
				if j != i {
					nodes[j].CountOutcomes(heard)
				}
			}
		}})
	}
	return nodes
}

// Eleven failures in a minute from one address, spread over three nodes: the
// eleventh is refused, wherever it comes; other addresses are not touched.
func TestOneAddressAtThreeNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := three(t)
		for i := range 10 {
			if _, err := nodes[i%3].Password(t.Context(), from("192.0.2.1"), fmt.Sprintf("user%d", i), "wrong"); !errors.Is(err, covey.Denied) {
				t.Fatalf("failure %d: %v, want denied", i+1, err)
			}
		}
		for i, s := range nodes {
			if _, err := s.Password(t.Context(), from("192.0.2.1"), "alice", "secret"); !errors.Is(err, covey.Limit) {
				t.Errorf("eleventh try, at node %d: %v, want limit", i, err)
			}
			if _, err := s.Password(t.Context(), from("192.0.2.2"), "alice", "secret"); err != nil {
				t.Errorf("from another address, at node %d: %v", i, err)
			}
		}
		wait(time.Minute)
		if _, err := nodes[1].Password(t.Context(), from("192.0.2.1"), "alice", "secret"); err != nil {
			t.Errorf("a minute later: %v", err)
		}
	})
}

// A hundred failures of strangers on one account, spread over three nodes,
// lock it for strangers at all of them, but not for an address that logged in to
// it before, at whichever.
func TestOneAccountAtThreeNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := three(t)
		if _, err := nodes[0].Password(t.Context(), from("198.51.100.1"), "alice", "secret"); err != nil {
			t.Fatal(err)
		}
		for i := range 100 {
			at := from(fmt.Sprintf("203.0.113.%d", i))
			if _, err := nodes[i%3].Password(t.Context(), at, "alice", fmt.Sprint("wrong", i)); !errors.Is(err, covey.Denied) {
				t.Fatalf("failure %d: %v, want denied", i+1, err)
			}
		}
		for i, s := range nodes {
			if _, err := s.Password(t.Context(), from("192.0.2.9"), "alice", "secret"); !errors.Is(err, covey.Limit) {
				t.Errorf("a stranger at node %d: %v, want limit", i, err)
			}
			if _, err := s.Password(t.Context(), from("198.51.100.1"), "alice", "secret"); err != nil {
				t.Errorf("a known address at node %d: %v", i, err)
			}
		}
	})
}

// What is known is told again after a while, for nodes that started meanwhile, and
// not with each log-in.
func TestKnownIsToldAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		told := 0
		s, _, _ := open(t, Config{Delay: -1, Share: func(n LoginOutcome) {
			if !n.Success || n.User != "alice@example.org" || n.From != netip.MustParsePrefix("192.0.2.1/32") {
				t.Errorf("told %+v", n)
			}
			told++
		}})
		for _, step := range []struct {
			after time.Duration
			told  int
		}{{0, 1}, {time.Minute, 1}, {reshareInterval - time.Minute, 2}, {time.Second, 2}} {
			wait(step.after)
			if _, err := s.Password(t.Context(), from("192.0.2.1"), "alice", "secret"); err != nil {
				t.Fatal(err)
			}
			if told != step.told {
				t.Errorf("after %v more: told %d times, want %d", step.after, told, step.told)
			}
		}
	})
}

func FuzzParseNews(f *testing.F) {
	f.Add(AppendOutcomes(nil, nil))
	f.Add(AppendOutcomes(nil, []LoginOutcome{
		{From: netip.MustParsePrefix("192.0.2.1/32"), User: "alice@example.org"},
		{From: netip.MustParsePrefix("2001:db8::/64"), User: "bob@example.org", Success: true},
		{User: "nobody"},
	}))
	f.Add([]byte{outcomesVersion, 0xff, 0xff, 0xff, 0xff, 0x0f})
	f.Fuzz(func(t *testing.T, b []byte) {
		news, err := ParseOutcomes(b)
		if err != nil {
			return
		}
		again, err := ParseOutcomes(AppendOutcomes(nil, news))
		if d := cmp.Diff(news, again, cmp.Comparer(func(a, b netip.Prefix) bool { return a == b })); d != "" || err != nil {
			t.Errorf("%v, -first +second:\n%s", err, d)
		}
		for _, n := range news {
			if len(n.User) > MaxOutcomeUser || n.From.IsValid() && n.From != history.Place(n.From.Addr()) {
				t.Errorf("let through: %+v", n)
			}
		}
	})
}

// Who guesses from an address that is known to the account, at several nodes, has
// some hundred passwords a day.
func TestGuessesFromAKnownAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := three(t)
		here := from("198.51.100.1")
		if _, err := nodes[0].Password(t.Context(), here, "alice", "secret"); err != nil {
			t.Fatal(err)
		}
		for day, most := range []int{730, 480} {
			guesses := 0
			for minute := range 24 * 60 {
				for i := range 12 {
					_, err := nodes[i%3].Password(t.Context(), here, "alice", fmt.Sprint(day, minute, i))
					if errors.Is(err, covey.Limit) {
						break
					}
					guesses++
				}
				wait(time.Minute)
			}
			if guesses > most || guesses < most-5 {
				t.Errorf("day %d: %d guesses, want %d", day+1, guesses, most)
			}
		}
		if _, err := nodes[1].Password(t.Context(), from("192.0.2.1"), "alice", "secret"); err != nil {
			t.Errorf("from another address: %v", err)
		}
		wait(guessInterval)
		if _, err := nodes[2].Password(t.Context(), here, "alice", "secret"); err != nil {
			t.Errorf("after the guessing: %v", err)
		}
	})
}

// A program that goes on with an old password does not lock its owner out, at whatever
// node each of them is.
func TestOldPasswordLocksNobodyOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := three(t)
		here := from("198.51.100.1")
		if _, err := nodes[0].Password(t.Context(), here, "alice", "secret"); err != nil {
			t.Fatal(err)
		}
		for minute := range 3 * 24 * 60 {
			if _, err := nodes[minute%3].Password(t.Context(), here, "alice", "old"); !errors.Is(err, covey.Denied) {
				t.Fatalf("minute %d: %v, want denied", minute, err)
			}
			if minute%60 == 0 {
				if _, err := nodes[minute/60%3].Password(t.Context(), here, "alice", "secret"); err != nil {
					t.Fatalf("the owner, at minute %d: %v", minute, err)
				}
			}
			wait(time.Minute)
		}
	})
}
