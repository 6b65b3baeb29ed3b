package logon

import (
	"sync"
	"sync/atomic"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/recent"
)

// revocations records which logins have been revoked because the account was removed or disabled,
// or its password changed. Protocol servers recheck their sessions soon after each revocation, so
// old entries can be evicted.
type revocations struct {
	latest atomic.Uint64 // the highest Ending.Before seen

	mu       sync.Mutex // guards the fields below
	all      uint64     // Before of the last revocation that applied to all accounts
	accounts *recent.Map[covey.AccountID, uint64]
}

func newRevocations(entries int) *revocations {
	return &revocations{accounts: recent.New[covey.AccountID, uint64](entries)}
}

func (e *revocations) add(n directory.Ending) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if n.Account == 0 {
		e.all = max(e.all, n.Before)
	} else {
		before, _ := e.accounts.Load(n.Account)
		e.accounts.Store(n.Account, max(before, n.Before))
	}
	e.latest.Store(max(e.latest.Load(), n.Before))
}

// revoked reports whether a login has been revoked. A login that another node authenticated has no
// AsOf here, and that node is responsible for revoking it.
func (e *revocations) revoked(a directory.Account) bool {
	if a.AsOf == 0 || a.AsOf >= e.latest.Load() {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	before, _ := e.accounts.Load(a.ID)
	return a.AsOf < max(before, e.all)
}
