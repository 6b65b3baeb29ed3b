package delivery

import (
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// minBacklog is the number of bytes that can wait for a full account whose quota is smaller than that.
const minBacklog = 100 << 20

// A backlogLimiter limits the mail that waits for the full accounts of domains with a plan, which could
// otherwise use the queue as unlimited storage.
//
// The queues of all shards can hold such mail, so each node counts in memory what it has accepted. It
// cannot see that mail leave, and keeps a count until all of it has expired. A count that is too high
// only defers mail for an account that is full.
type backlogLimiter struct {
	cfg *Config

	mu       sync.Mutex // guards the fields below
	accepted map[covey.AccountID]backlog
	swept    time.Time
}

type backlog struct {
	bytes   int64
	expires time.Time
}

// check returns OverQuota if too much mail waits for one of a recipient's accounts. An account cannot
// stop the mail of a list in another domain.
func (l *backlogLimiter) check(r *Recipient) error {
	if len(r.full) == 0 {
		return nil
	}
	hosting := directory.Hosting{Directory: l.cfg.Forward.Directory}
	for _, t := range r.Targets {
		if r.full[t.ID] == nil || l.bytes(t.ID) <= max(t.Quota, minBacklog) || !hosting.HasPlan(t.Address.Domain) {
			continue
		}
		if len(r.Targets) == 1 || hosting.SameDomain(r.Address.Domain, t.Address.Domain) {
			return r.full[t.ID]
		}
	}
	return nil
}

func (l *backlogLimiter) bytes(id covey.AccountID) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if b := l.accepted[id]; l.cfg.Now().Before(b.expires) {
		return b.bytes
	}
	return 0
}

// add counts a committed message for the recipients' full accounts.
func (l *backlogLimiter) add(p *plan, rcpts []Recipient, size int64) {
	for i := range rcpts {
		for id, err := range rcpts[i].full {
			if errors.Is(err, covey.OverQuota) && p.mayHaveStored() {
				l.addTo(id, size)
			}
		}
	}
}

func (l *backlogLimiter) addTo(id covey.AccountID, size int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.cfg.Now()
	if now.Sub(l.swept) > periodLength {
		l.swept = now
		maps.DeleteFunc(l.accepted, func(_ covey.AccountID, b backlog) bool { return now.After(b.expires) })
	}
	l.accepted[id] = backlog{l.accepted[id].bytes + size, l.cfg.Outgoing.expiry(now)}
}
