package bench

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// users maps operations to accounts. Operation n uses user (n*step+first) mod count. Every user is
// used once before any is reused, so concurrent sessions rarely collide on a POP3 mailbox. The type
// is safe for concurrent use.
type users struct {
	pattern, password string
	count             uint64 // number of selected users
	pick              []int  // the selected users; nil means all
	step, first       uint64
}

// newNames returns a users value that only supports looking up names and passwords.
func newNames(cfg Config) *users { return &users{pattern: cfg.UserPattern, password: cfg.Password} }

func newUsers(cfg Config) *users {
	r := rand.New(rand.NewPCG(cfg.Seed, 1))
	u := newNames(cfg)
	u.count, u.step = uint64(cfg.Users), 1
	if u.pick = u.selected(&cfg); u.pick != nil {
		u.count = uint64(len(u.pick))
	}
	u.first = r.Uint64N(u.count)
	// A step that is coprime to count visits every user. Roughly half of all numbers qualify.
	for u.count > 2 {
		if u.step = 1 + r.Uint64N(u.count-1); gcd(u.step, u.count) == 1 {
			break
		}
	}
	return u
}

func gcd(a, b uint64) uint64 {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

func (u *users) forOperation(n int64) int {
	i := int((uint64(n)%u.count*u.step + u.first) % u.count)
	if u.pick != nil {
		return u.pick[i]
	}
	return i
}

func (u *users) address(i int) string { return expand(u.pattern, i) }

func (u *users) login(i int) (name, password string) {
	name = u.address(i)
	if u.password == "" {
		local, _, _ := strings.Cut(name, "@")
		return name, local
	}
	return name, expand(u.password, i)
}

// expand substitutes i into a pattern that patternOK has accepted.
func expand(pattern string, i int) string {
	if !strings.Contains(pattern, "%") {
		return pattern
	}
	return fmt.Sprintf(pattern, i)
}
