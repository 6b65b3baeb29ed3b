package outbound

import (
	"time"
)

const (
	// siteConns is how many connections a site gets at first, and at most.
	firstConns, siteConns = 5, 20
	// crowdedPause is how long a site is left alone that bears no further connection.
	crowdedPause = 5 * time.Second
	// reopenPause is the least time between two calls of reopen that count for a site.
	reopenPause = 10 * time.Second
	// retriesEvery is the turn at which a retry goes before fresh mail.
	retriesEvery = 5
)

// A site is the servers of a domain; with a smarthost there is only one. sender.mu guards
// all of it.
type site struct {
	key            string
	fresh, retries []job // that wait
	turn           int
	workers        int        // at least one if there are jobs
	open           int        // of them, those with a connection
	idle           []chan job // of them, those that wait for a job
	most           int        // workers: more with each message that is taken

	failures int       // rounds without any connection, one after the other
	closed   time.Time // no connection is tried before
	why      failure
	reopened time.Time // when an operator last ended that
	ipv4     bool      // our IPv6 address was refused, the other one was not
}

func (at *site) waiting() int { return len(at.fresh) + len(at.retries) }

// crowded reports whether the site works, but accepts no further connection for now.
func (at *site) crowded(now time.Time) bool { return at.why.untried && at.closed.After(now) }

// nextLocked returns the job that is next: fresh mail, but now and then what was tried
// already.
func (at *site) nextLocked() (j job) {
	at.turn++
	from := &at.fresh
	if len(at.fresh) == 0 || len(at.retries) > 0 && at.turn%retriesEvery == 0 {
		from = &at.retries
	}
	j, (*from)[0] = (*from)[0], job{}
	*from = (*from)[1:]
	return j
}

// key returns by what a domain's site is known.
func (s *sender) key(domain string) string {
	if s.cfg.Smarthost != nil && !s.cfg.Local(domain) {
		return s.cfg.Smarthost.Name
	}
	return domain
}

// findLocked returns what is known of a site.
func (s *sender) findLocked(key string) *site {
	if at := s.sites[key]; at != nil {
		return at
	}
	if at, ok := s.known.Load(key); ok {
		return at
	}
	return &site{key: key, most: firstConns}
}

// enterLocked brings a job to a worker of its site.
func (s *sender) enterLocked(j job) {
	at := s.findLocked(s.key(j.Message.Recipients[0].Domain))
	if n := len(at.idle); n > 0 {
		at.idle[n-1] <- j // has room
		at.idle = at.idle[:n-1]
		return
	}
	if j.Message.Recipients[0].Tries > 1 {
		at.retries = append(at.retries, j)
	} else {
		at.fresh = append(at.fresh, j)
	}
	s.staffLocked(at)
}

// staffLocked gives a site a worker more, if it may have one. One that is not known to work
// gets a single one.
func (s *sender) staffLocked(at *site) {
	most := min(at.most, (mostWorkers-s.workers)/share)
	if at.failures > 0 {
		most = 1
	}
	if at.workers >= max(1, most) {
		return
	}
	at.workers++
	s.workers++
	s.sites[at.key] = at
	s.work.Go(func() { s.serve(at) })
}

// leaveLocked ends a worker of a site without jobs, and forgets a site of which nothing is
// worth knowing.
func (s *sender) leaveLocked(at *site) {
	at.workers--
	s.workers--
	if at.workers > 0 {
		return
	}
	delete(s.sites, at.key)
	if at.failures > 0 || at.ipv4 || at.most != firstConns || at.closed.After(s.cfg.Now()) {
		s.known.Store(at.key, at)
	} else {
		s.known.Delete(at.key)
	}
}

// isClosed returns why a site is left alone now, if it is.
func (s *sender) isClosed(at *site) (why failure, closed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return at.why, at.closed.After(s.cfg.Now())
}

// connected notes that a worker has a connection to a site.
func (s *sender) connected(at *site) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at.open++
	if at.failures > 0 {
		at.failures, at.closed = 0, time.Time{}
	}
}

// disconnected notes that it has none any more.
func (s *sender) disconnected(at *site) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at.open--
}

// worked notes that a site took a message: it may bear more connections.
func (s *sender) worked(at *site) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at.most = min(at.most+1, siteConns)
	if at.waiting() > 0 {
		s.staffLocked(at)
	}
}

// unreached notes that a worker got no connection, and returns what that means for its
// mail. While others have one the site only has enough of them.
func (s *sender) unreached(at *site, why failure) failure {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.cfg.Now()
	switch {
	case at.open > 0:
		at.most = at.open
		why = failure{text: why.text, untried: true}
		at.closed, at.why = now.Add(crowdedPause), why
	case !at.closed.After(now): // else another worker has noted the same
		at.failures++
		at.closed, at.why = now.Add(sitePause(at.failures)), why
	}
	return why
}

// reopen ends the time for which the sites of domains are left alone. For many messages it
// is asked for many times: a site that is still down is not to get a connection for each.
func (s *sender) reopen(domains []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.cfg.Now()
	for _, domain := range domains {
		if at := s.findLocked(s.key(domain)); now.Sub(at.reopened) >= reopenPause {
			at.failures, at.closed, at.reopened = min(at.failures, 1), time.Time{}, now
		}
	}
}

// leaveAlone has no connection made to a site for a while: what comes for it waits.
func (s *sender) leaveAlone(at *site, pause time.Duration, why failure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at.closed, at.why = s.cfg.Now().Add(pause), why
}
