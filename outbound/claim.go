package outbound

import (
	"context"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// A shardPlace is a recipient of a message anywhere in the cluster.
type shardPlace struct {
	shard covey.ShardID
	place
}

// acceptOffers queues jobs that are not claimed yet, skipping recipients that are already queued
// or in flight. It does not block. If it returns covey.Unavailable, it queued nothing.
func (s *sender) acceptOffers(jobs []job) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.readyLocked(); err != nil {
		return err
	}
	now := s.cfg.Now()
	for _, j := range jobs {
		j.taken, j.unclaimed = now, true
		s.heard[j.Shard] = now
		j.Message.Recipients = slices.DeleteFunc(j.Message.Recipients, func(r storage.OutgoingRecipient) bool {
			p := shardPlace{j.Shard, place{j.Message.Number, r.Number}}
			if _, inFlight := s.under[j.Shard][p.place]; inFlight || s.offered[p] {
				return true
			}
			s.offered[p] = true
			s.jobs++
			return false
		})
		if len(j.Message.Recipients) > 0 {
			s.enterLocked(j)
		}
	}
	return nil
}

// claim opens an attempt in the shard for an offered job that the route is about to send. It
// returns what may be sent: nothing if the message was removed, held or claimed by another node.
func (r *route) claim(j job) []job {
	s := r.s
	jobs, cmd := r.prepareClaim(j)
	if len(jobs) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.sending, beginTime)
	defer cancel()
	granted := make(map[place]bool)
	if res, err := s.cfg.Shards.Propose(ctx, j.Shard, cmd); err == nil {
		granted = places(res.Outgoing)
	} else {
		s.noteFailedClaim(j.Shard, err)
	}
	var claimed []job
	for _, one := range jobs {
		// An unconfirmed claim may have been committed: its reply can be lost, and leaders of
		// earlier versions return no result. Releasing a claim that does not exist has no effect.
		var released []storage.AttemptResult
		one.Message.Recipients = slices.DeleteFunc(one.Message.Recipients, func(to storage.OutgoingRecipient) bool {
			ok := granted[place{one.Message.Number, to.Number}]
			if !ok {
				released = append(released, storage.AttemptResult{
					Selection: storage.Selection{Message: one.Message.Number, Recipients: []uint32{to.Number}}, End: storage.NotBegun,
				})
			}
			return !ok
		})
		s.finish(one, released)
		if len(one.Message.Recipients) > 0 {
			claimed = append(claimed, one)
		}
	}
	return claimed
}

// noteFailedClaim records the time of a failed claim, and logs the first of a series.
func (s *sender) noteFailedClaim(id covey.ShardID, err error) {
	s.mu.Lock()
	now, last := s.cfg.Now(), s.claimFailed[id]
	s.claimFailed[id] = now
	s.mu.Unlock()
	if now.Sub(last) > time.Minute && s.stopping.Err() == nil {
		s.cfg.Logger.Warn("outbound mail waits: it cannot be claimed in its shard", "shard", uint32(id), "err", err)
	}
}

// prepareClaim marks jobs as in flight and returns them with the command that claims them. They
// are marked first so that the shard's leader never finds an open attempt that this node denies.
// A job that cannot be attempted now is dropped; the leader offers it again.
func (r *route) prepareClaim(j job) (jobs []job, cmd storage.Attempt) {
	s, trusted := r.s, r.s.trusted(j.Shard)
	connected := r.usable()
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.cfg.Now()
	// After one failed claim the shard's other jobs are dropped, or each would block a worker
	// until it times out while the shard has no leader.
	drop := s.stopping.Err() != nil || s.sending.Err() != nil || !trusted ||
		!j.taken.After(s.claimFailed[j.Shard]) || r.site.crowded(now) && !connected
	batch := []job{j}
	if r.site.closed.After(now) && !r.site.why.untried { // all will be deferred without a connection
		batch = append(batch, r.site.takeOffersLocked(j.Shard)...)
	}
	cmd = storage.Attempt{Node: s.cfg.Node, Time: j.now(now)}
	for _, one := range batch {
		for _, to := range one.Message.Recipients {
			delete(s.offered, shardPlace{one.Shard, place{one.Message.Number, to.Number}})
			s.jobs--
		}
		if drop {
			continue
		}
		one.Begun, one.taken, one.unclaimed = cmd.Time, now, false
		one.Message.Recipients = slices.DeleteFunc(one.Message.Recipients, func(to storage.OutgoingRecipient) bool {
			_, inFlight := s.under[one.Shard][place{one.Message.Number, to.Number}] // claimed for us by a leader
			return inFlight
		})
		if one.Message.Recipients = s.noteLocked(one); len(one.Message.Recipients) > 0 {
			jobs, cmd.Messages = append(jobs, one), append(cmd.Messages, selection(&one.Message))
		}
	}
	return jobs, cmd
}

// takeOffersLocked removes as many of a shard's unclaimed jobs from the queue as one command claims.
func (at *site) takeOffersLocked(id covey.ShardID) (jobs []job) {
	n := 0
	take := func(j job) bool {
		if !j.unclaimed || j.Shard != id || n >= beginMost {
			return false
		}
		jobs, n = append(jobs, j), n+len(j.Message.Recipients)
		return true
	}
	at.fresh, at.retries = slices.DeleteFunc(at.fresh, take), slices.DeleteFunc(at.retries, take)
	return jobs
}

// places returns the selected recipients as a set.
func places(list []storage.Selection) map[place]bool {
	set := make(map[place]bool)
	for _, s := range list {
		for _, n := range s.Recipients {
			set[place{s.Message, n}] = true
		}
	}
	return set
}
