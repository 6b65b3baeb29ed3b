package logon

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory/directorytest"
)

func TestOldPasswordsDoNotBlockFirstLogins(t *testing.T) {
	t.Parallel()
	plain, scram := failPlain("", "phone#", "old"), failScram("phone#")
	for _, tt := range []struct {
		name    string
		fail    failure
		phones  int
		knownAt int // the number of nodes that remember a login of the phones
	}{
		{"PLAIN", plain, 6, 0},
		{"SCRAM", scram, 6, 0},
		{"PLAIN, known address", plain, 9, 3},
		{"SCRAM, known address", scram, 9, 3},
		{"SCRAM, two nodes restarted", scram, 9, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				nodes := three(t)
				for _, s := range nodes[:tt.knownAt] {
					for phone := range tt.phones {
						s.limiter.markKnown(netip.MustParseAddr(officeAddr), numbered("phone#@example.org", phone))
					}
				}
				for round := range 6 {
					for phone := range tt.phones {
						for _, s := range nodes {
							err := tt.fail(t, s, phone)
							limited := tt.knownAt == 0 && errors.Is(err, covey.Limit)
							if !limited && !errors.Is(err, covey.Denied) {
								t.Fatalf("round %d, phone %d: %v", round, phone, err)
							}
						}
					}
					for i, s := range nodes {
						s.metrics.pending.Store(busyLogins + 1) // saves computing verifiers
						name := fmt.Sprintf("new%d-%d@example.org", round, i)
						directorytest.Add(t, s.dir, name, secretHash)
						wantLogin(t, s, officeAddr, [2]string{name, "secret"}, nil)
					}
					wait(25 * time.Second)
				}
			})
		})
	}
}

// No mix of accounts, nodes and mechanisms gets more than ten new passwords checked in a minute.
func TestReserveAllowsNoFurtherGuesses(t *testing.T) {
	t.Parallel()
	for accounts := 1; accounts <= 20; accounts++ {
		random := rand.New(rand.NewPCG(1, uint64(accounts)))
		nodes := []*rateLimiter{newRateLimiter(10, 1000, 100), newRateLimiter(10, 1000, 100), newRateLimiter(10, 1000, 100)}
		now := time.Now()
		var checked []time.Time
		for guess := range uint64(600) {
			now = now.Add(time.Second)
			node := nodes[random.IntN(len(nodes))]
			name := loginName{key: fmt.Sprint(random.IntN(accounts)), scram: random.IntN(2) == 0}
			attempt, _, err := node.admit(netip.MustParseAddr(officeAddr), name, now)
			if err != nil {
				continue
			}
			if name.scram {
				guess = 0
			}
			_, share := node.fail(attempt, guess, now)
			for _, other := range nodes {
				if share && other != node {
					other.countRemote(attempt.pair, false, now)
				}
			}
			checked = append(checked, now)
			if n := len(checked); n > 10 && now.Sub(checked[n-11]) < time.Minute {
				t.Fatalf("%d accounts: 11 guesses in %v", accounts, now.Sub(checked[n-11]))
			}
		}
		if len(checked) < 50 {
			t.Errorf("%d accounts: only %d attempts were checked in ten minutes", accounts, len(checked))
		}
	}
}

func TestReserveWithConcurrentAttempts(t *testing.T) {
	t.Parallel()
	l := newRateLimiter(10, 100, 100)
	now := time.Now()
	admit := func(user string, scram bool) (*attempt, busyWindow, error) {
		return l.admit(netip.MustParseAddr(officeAddr), loginName{key: user, scram: scram}, now)
	}
	var pending []*attempt
	for i := range 12 { // four phones with three connections each
		attempt, _, err := admit(fmt.Sprint(i%4), true)
		if err != nil {
			t.Fatalf("attempt %d was rejected before any had failed: %v", i, err)
		}
		if attempt != nil {
			pending = append(pending, attempt)
		}
	}
	for _, attempt := range pending {
		l.fail(attempt, 0, now)
	}
	for typo := range uint64(3) {
		attempt, _, err := admit("colleague", false)
		if attempt == nil {
			t.Fatalf("the colleague cannot try after %d typos: %v", typo, err)
		}
		l.fail(attempt, typo+1, now)
	}
}
