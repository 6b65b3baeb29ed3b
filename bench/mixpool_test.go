package bench

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

func TestBoxesHaveOneSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := rand.New(rand.NewPCG(1, 1))
		const users = 40 // 3 of them in the retry pool
		b := newMailboxPool(users, &sm01, time.Minute, r)
		open := make(map[int]func())
		for range 3 {
			user, release, ok := b.acquire(repeatCheck, r)
			if !ok || open[user] != nil {
				t.Fatalf("mailbox %d twice", user)
			}
			open[user] = release
		}
		for range 10 {
			if user, release, ok := b.acquire(repeatCheck, r); ok && open[user] != nil {
				t.Fatalf("mailbox %d twice", user)
			} else if ok {
				open[user] = release
			}
		}
		retry := make(map[int]bool)
		for _, user := range b.random {
			retry[user] = true
		}
		for user, release := range open {
			if b.reserve(user) {
				t.Errorf("mailbox %d is open and was reserved", user)
			}
			release()
		}
		if user, _, _ := b.acquire(repeatCheck, r); !retry[user] {
			t.Errorf("mailbox %d again at once", user)
		}
		<-time.After(time.Minute)
		if user, _, _ := b.acquire(repeatCheck, r); retry[user] {
			t.Errorf("mailbox %d, which is not due", user)
		}
	})
}

// Three checks in four look for mail where little comes, at any load, and also where one such
// mailbox is reserved for long.
func TestChecksOfTheRetryPool(t *testing.T) {
	for _, load := range []float64{0.8, 1.2, 4, 16} {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(1, 1))
			m := &mix{cfg: MixConfig{Users: 2000, Compression: 50}, profile: &sm01}
			b := newMailboxPool(m.cfg.Users, m.profile, m.recheckInterval(load), r)
			pool := make(map[int]bool)
			for _, c := range b.retry {
				pool[c.user] = true
			}
			reserved := b.retry[0].user
			b.reserve(reserved)
			rate := m.profile.rates[repeatCheck] * float64(m.cfg.Users) * load * m.cfg.Compression
			const checks = 3000
			there := 0
			for range checks {
				<-time.After(time.Duration(r.ExpFloat64() / rate * float64(time.Second)))
				user, release, ok := b.acquire(repeatCheck, r)
				if !ok || user == reserved {
					t.Fatalf("mailbox %d, %v", user, ok)
				}
				if pool[user] {
					there++
				}
				release()
			}
			if there < checks*95/100 || len(b.retry) != len(pool) {
				t.Errorf("at load %g, %d of %d checks went to the retry pool, which has %d mailboxes, first %d", load, there, checks, len(b.retry), len(pool))
			}
		})
	}
}
