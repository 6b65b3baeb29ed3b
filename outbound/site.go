package outbound

import (
	"slices"
	"time"

	"github.com/covey-mail/covey/internal/receiver"
	"github.com/covey-mail/covey/outbound/client"
)

// A site is the set of servers for a domain or a route. With a smarthost, all remote domains share one site.
// Failures of DNS, connections and TLS belong to the site, and never to its receiver. sender.mu guards all
// fields.
type site struct {
	key        string
	local      bool // the result of Config.Local when it was created
	turns      int  // workers that are sending its mail
	open       int  // connections
	preferIPv4 bool // our IPv6 address was rejected, but IPv4 worked

	pacer    pacerID // of its best server that works; zero if unknown
	located  time.Time
	locating bool
	parked   []*job  // wait until it is located
	lookup   *lookup // for the next connection; nil once it is used

	failures int    // consecutive rounds in which no connection succeeded
	down     pause  // after such a round; only its times are used
	cause    string // of the last round
	slowDown pause  // after a reply that a slow-down rule matches
}

func (st *site) isPaused(now time.Time) bool {
	return st.down.isActive(now) || st.slowDown.isActive(now)
}

// pauseAt reports whether the site is paused, and why.
func (st *site) pauseAt(now time.Time) (cause failure, paused bool) {
	if st.slowDown.isActive(now) {
		return st.slowDown.failure(), true
	}
	return failure{text: st.cause}, st.down.isActive(now)
}

// awaitsReopen reports whether only the rate limit of reopen keeps the site down. Its mail must then
// stay due, because deferring it would undo the manual retry.
func (st *site) awaitsReopen() bool {
	return st.down.Until.Equal(st.down.reopened.Add(minReopenInterval))
}

func (st *site) reopen(now time.Time) {
	st.failures = min(st.failures, 1)
	st.down.reopen(now)
	st.slowDown.reopen(now)
	st.located = time.Time{} // the operator may have corrected DNS
}

func (c *Config) siteKey(domain string) string {
	if c.Smarthost != nil && !c.Local(domain) && !isRouteKey(domain) {
		return c.Smarthost.Name
	}
	return domain
}

// findSiteLocked returns the site with the given key, and creates it if necessary. If the cache drops a
// site that has jobs, there are two for a while, and each learns of failures by itself.
func (s *sender) findSiteLocked(key string) *site {
	st, ok := s.sites.Load(key)
	local := s.cfg.Local(key)
	if !ok || st.local != local { // after an activation, the failures of the MX no longer matter
		st = &site{key: key, local: local}
		s.sites.Store(key, st)
	}
	return st
}

// connectFailed records that a worker could not connect to any of a site's servers.
func (s *sender) connectFailed(st *site, cause string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.cfg.Now()
	if st.down.isActive(now) { // another worker has already recorded it
		return
	}
	st.failures++
	st.down.Until, st.cause = now.Add(s.jitter.siteBackoff(st.failures)), cause
	s.notePausedLocked(st)
	s.deferPausedLocked(s.findPacerLocked(st.pacer), now)
}

// slowDownLocked pauses a site for slowDownPause.
func (s *sender) slowDownLocked(st *site, reply client.Reply) {
	now := s.cfg.Now()
	id := s.cfg.pacerOf(st, reply.Host)
	st.slowDown.Pause = receiver.Pause{Receiver: id.displayName(), Reply: pauseReply(reply), Until: now.Add(slowDownPause)}
	if id.isShared() {
		st.slowDown.Domain = st.key
	}
	s.slowedSites[st.key] = st
	s.notePausedLocked(st)
	s.deferPausedLocked(s.findPacerLocked(st.pacer), now)
}

// notePausedLocked remembers the site of a route, which a manual retry cannot find by a recipient's domain.
func (s *sender) notePausedLocked(st *site) {
	if !isRouteKey(st.key) {
		return
	}
	sameRoute := func(key string) bool { return routeKey(key).name() == routeKey(st.key).name() }
	s.pausedRoutes = append(slices.DeleteFunc(s.pausedRoutes, sameRoute), st.key)
}
