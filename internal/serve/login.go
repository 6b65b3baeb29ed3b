package serve

import (
	"sync"
	"time"

	"github.com/covey-mail/covey"
)

// A SessionKey identifies the sessions that count toward one limit. Each delegate of a shared mailbox
// has their own, so that they cannot lock out the owner or each other.
type SessionKey struct{ Mailbox, Person covey.AccountID }

// A SessionLimiter limits the sessions per account. The zero value is ready for concurrent use.
type SessionLimiter struct {
	mu   sync.Mutex         // guards open
	open map[SessionKey]int // no zero entries
}

// Acquire counts a session and returns an idempotent function that ends it, or nil at the limit.
func (s *SessionLimiter) Acquire(key SessionKey, limit int) (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open[key] >= limit {
		return nil
	}
	if s.open == nil {
		s.open = make(map[SessionKey]int)
	}
	s.open[key]++
	return sync.OnceFunc(func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.open[key]--
		if s.open[key] == 0 {
			delete(s.open, key)
		}
	})
}

// Trust records that a user logged in over this connection; see Config.Reserve. The connection stops
// counting toward Config.PerAddr, so the caller must have applied a limit per account.
func (c *Conn) Trust() {
	c.l.mu.Lock()
	defer c.l.mu.Unlock()
	c.l.gate.trust(c.remote, time.Now())
	c.releaseAddressLocked()
}

// TrustAs is Trust for a protocol whose sessions are not connections, and may be called for every
// request. An account's connections beyond Config.PerUser keep counting for their address.
func (c *Conn) TrustAs(id covey.AccountID) {
	c.l.mu.Lock()
	defer c.l.mu.Unlock()
	c.l.gate.trust(c.remote, time.Now())
	if !c.counted {
		return
	}
	c.releaseAccount = c.l.acquireAccount(id)
	if c.releaseAccount != nil {
		c.releaseAddressLocked()
	}
}

func (l *Listener) acquireAccount(id covey.AccountID) (release func()) {
	return l.accounts.Acquire(SessionKey{id, id}, l.cfg.PerUser)
}

func (c *Conn) releaseAddressLocked() {
	if c.counted {
		c.counted = false
		c.l.gate.releaseAddress(c.remote)
		c.l.queue.releasedLocked(c)
	}
}
