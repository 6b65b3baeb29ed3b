package outbound

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/recent"
	"github.com/covey-mail/covey/storage"
)

const (
	// mostJobs is how many recipients wait in memory or are sent to; the others wait in
	// their shards. A site gets at most siteJobs of them, and never more than an eighth of
	// what is free: those that are slow leave room for the others. Half is kept for sites
	// with fresh mail.
	mostJobs, siteJobs = 20_000, 1000
	// mostWorkers is how many connections there are at once, shared in the same way.
	mostWorkers = 1000
	// share is the part of what is free that one site may have.
	share = 8
	// idleTime is how long a connection waits for another message.
	idleTime = 2 * time.Second
	// lastTime is what transactions under way have to end when the node stops.
	lastTime = 5 * time.Second
	// mostKnown is of how many sites without mail, and of how many hosts, something is kept.
	mostKnown = 10_000
)

// A sender sends the mail that this node was given, each site by itself: one that is slow
// or dead takes nothing from the others but its share.
type sender struct {
	cfg     *Config
	records *records
	seats   seats
	work    sync.WaitGroup

	stopping context.Context    // when it ends, nothing more is begun
	sending  context.Context    // when it ends, transactions are broken off
	cut      context.CancelFunc // ends sending

	mu      sync.Mutex                            // guards what follows, and the sites
	sites   map[string]*site                      // that have workers: all that have mail
	known   *recent.Map[string, *site]            // others of which something is worth knowing
	plain   *recent.Map[string, time.Time]        // hosts whose TLS does not work, until when that is believed
	told    *recent.Map[string, time.Time]        // what was logged loudly, and when
	under   map[covey.ShardID]map[place]time.Time // who is being sent to, in the attempt that began then
	heard   map[covey.ShardID]time.Time           // when the shard's leader last asked
	jobs    int                                   // recipients in under and offered
	workers int

	offered     map[shardPlace]bool         // queued here, and not claimed yet
	claimFailed map[covey.ShardID]time.Time // when a claim last failed
}

func newSender(cfg *Config, r *records) *sender {
	return &sender{
		cfg: cfg, records: r, sites: make(map[string]*site), known: recent.New[string, *site](mostKnown),
		plain: recent.New[string, time.Time](mostKnown), told: recent.New[string, time.Time](mostKnown),
		under: make(map[covey.ShardID]map[place]time.Time), heard: make(map[covey.ShardID]time.Time),
		offered: make(map[shardPlace]bool), claimFailed: make(map[covey.ShardID]time.Time),
	}
}

func (s *sender) start(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopping = ctx
	s.sending, s.cut = context.WithCancel(context.WithoutCancel(ctx))
}

// kill breaks off all transactions.
func (s *sender) kill() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cut != nil {
		s.cut()
	}
}

// wait waits, after the end of start's ctx, until nothing is under way any more.
func (s *sender) wait() {
	s.mu.Lock() // whoever has it before may still take jobs, and begin work
	cut := s.cut
	s.mu.Unlock()
	t := time.AfterFunc(lastTime, cut)
	defer t.Stop()
	s.work.Wait()
	cut()
}

// readyLocked returns an error if this node takes no mail now.
func (s *sender) readyLocked() error {
	if s.stopping == nil || s.stopping.Err() != nil {
		return covey.Errorf(covey.Unavailable, "node %s takes no mail to send now", s.cfg.Node)
	}
	return nil
}

// room returns how much mail may come. covey.Unavailable: none, and another node is to send
// it.
func (s *sender) room(wishes []wish) ([]room, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.readyLocked(); err != nil {
		return nil, err
	}
	sends := slices.Contains(s.cfg.Senders(), s.cfg.Node)
	now := s.cfg.Now()
	given := make(map[string]int)
	free, workers := mostJobs-s.jobs, mostWorkers-s.workers
	rooms := make([]room, len(wishes))
	for i, w := range wishes {
		if !sends && !s.cfg.Local(w.Domain) {
			return nil, covey.Errorf(covey.Unavailable, "node %s sends no mail", s.cfg.Node)
		}
		key := s.key(w.Domain)
		at := s.findLocked(key)
		if pause := at.closed.Sub(now); pause > 0 && (at.open == 0 || !at.why.untried) {
			rooms[i].Pause = pause
			continue
		}
		kept, keptWorkers := 0, 0 // for fresh mail
		if w.Retry {
			kept, keptWorkers = mostJobs/2, mostWorkers/2
		}
		n := min(w.Recipients, siteJobs-at.waiting()-given[key], (free-kept)/share)
		if n <= 0 || at.workers == 0 && workers <= keptWorkers {
			rooms[i].Pause = busyPause
			continue
		}
		if n < w.Recipients {
			rooms[i].Pause = busyPause
		}
		if at.workers == 0 && given[key] == 0 {
			workers--
		}
		rooms[i].Recipients = n
		given[key] += n
		free -= n
	}
	return rooms, nil
}

// take takes jobs. It does not block. covey.Unavailable: it took none.
func (s *sender) take(jobs []job) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.readyLocked(); err != nil {
		return err
	}
	now := s.cfg.Now()
	for _, j := range jobs {
		j.taken = now
		s.heard[j.Shard] = now
		if j.Message.Recipients = s.noteLocked(j); len(j.Message.Recipients) > 0 {
			s.enterLocked(j)
		}
	}
	return nil
}

// noteLocked notes to whom a job is to be sent, and returns those who are not being sent
// the message already: two leaders may have had it sent, the earlier one just before it
// lost its office. The result of that attempt then counts for the new one.
func (s *sender) noteLocked(j job) (rest []storage.OutgoingRecipient) {
	at := s.under[j.Shard]
	if at == nil {
		at = make(map[place]time.Time)
		s.under[j.Shard] = at
	}
	for _, r := range j.Message.Recipients {
		p := place{j.Message.Number, r.Number}
		if _, twice := at[p]; !twice {
			rest = append(rest, r)
			s.jobs++
		}
		at[p] = j.Begun
	}
	return rest
}

// lost returns which of a shard's open attempts are not under way here. Its leader asks
// that, and the shard's mail goes on.
func (s *sender) lost(id covey.ShardID, open []attempted) (lost []attempted) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heard[id] = s.cfg.Now()
	for _, one := range open {
		if begun, ok := s.under[id][one.place]; !ok || begun.Unix() != one.Begun {
			lost = append(lost, one)
		}
	}
	return lost
}

// trusted reports whether a shard's leader was heard of lately. Else it may have taken this
// node for dead, and have the mail sent by another.
func (s *sender) trusted(id covey.ShardID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cfg.Now().Sub(s.heard[id]) < trustTime
}

// serve is a worker of a site: it sends one message after the other, over one connection as
// long as that lasts, until there is nothing to send for a while.
func (s *sender) serve(at *site) {
	r := &route{s: s, site: at}
	defer r.close()
	for {
		j, ok := s.next(r)
		if !ok {
			return
		}
		jobs := []job{j}
		if j.unclaimed {
			jobs = r.claim(j)
		}
		for _, j := range jobs {
			s.finish(j, r.send(j))
		}
	}
}

// next returns the next job for a worker; ok is false when the worker is to end. A worker with
// an idle connection waits for a while.
func (s *sender) next(r *route) (j job, ok bool) {
	at, connected, idles := r.site, r.usable(), r.idles()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !connected && at.workers > 1 && at.crowded(s.cfg.Now()) { // leave the queue to connected workers
		s.leaveLocked(at)
		return j, false
	}
	if at.waiting() > 0 {
		return at.nextLocked(), true
	}
	if idles && s.stopping.Err() == nil {
		wake := make(chan job, 1)
		at.idle = append(at.idle, wake)
		s.mu.Unlock()
		t := time.NewTimer(idleTime)
		select {
		case j, ok = <-wake:
		case <-t.C:
		case <-s.stopping.Done():
		}
		t.Stop()
		s.mu.Lock()
		if ok {
			return j, true
		}
		i := slices.Index(at.idle, wake)
		if i < 0 { // it came just now
			return <-wake, true
		}
		at.idle = slices.Delete(at.idle, i, i+1)
	}
	s.leaveLocked(at)
	return j, false
}

// finish has what became of a job written down.
func (s *sender) finish(j job, results []storage.AttemptResult) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range results {
		p := place{r.Message, r.Recipients[0]}
		s.records.add(attempt{j.Shard, s.under[j.Shard][p].Unix()}, r, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			delete(s.under[j.Shard], p)
			s.jobs--
		})
	}
}

// loudly logs an error that stays until somebody acts: once an hour, not for each message.
func (s *sender) loudly(text, about, why string) {
	s.mu.Lock()
	last, ok := s.told.Load(text + about)
	now := s.cfg.Now()
	again := !ok || now.Sub(last) >= time.Hour
	if again {
		s.told.Store(text+about, now)
	}
	s.mu.Unlock()
	if again {
		s.cfg.Logger.Error(text, "server", about, "err", why)
	}
}
