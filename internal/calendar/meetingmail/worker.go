// Package meetingmail connects calendars and mail on the leader of each shard. Its work is stored in the
// shard, so a new leader continues it. internal/calendar/DESIGN.md has the design.
package meetingmail

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/meeting"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/submission"
)

const (
	maxRunning    = 4 // accounts whose outboxes are sent at the same time
	markerPage    = 100
	maxRetryDelay = 30 * time.Second
)

// Config holds the dependencies of a Sender. All fields are required.
type Config struct {
	Local       func(covey.ShardID) (storage.Reader, error) // returns this node's replica of a shard
	Directory   *directory.Service
	Mailboxes   *mailbox.Service
	Collections *collection.Service
	Meetings    *meeting.Service

	// Send is submission.Service.SendCalendar. It must accept BatchSize recipients.
	Send func(context.Context, directory.Account, submission.CalendarMessage) []error

	Now    func() time.Time
	Logger *slog.Logger
}

// A Sender empties the outboxes of the shards that this node leads.
type Sender struct {
	cfg          Config
	sent, failed prometheus.Counter
	delayed      prometheus.Gauge

	mu  sync.Mutex // guards led
	led map[covey.ShardID]bool

	jobs map[owner]*job // used only by Run
}

// An owner identifies an outbox. While its account moves, it may be in two shards.
type owner struct {
	shard   covey.ShardID
	account covey.AccountID
}

// A job schedules the attempts for one outbox.
type job struct {
	outbox  *outbox
	running bool
	marker  uint64 // the version of the marker at the last attempt
	due     time.Time
	delay   time.Duration // 0 unless the last attempt failed
}

// NewSender returns a Sender that leads no shards yet.
func NewSender(cfg Config) *Sender {
	cfg.Logger = cfg.Logger.With("component", "meetings")
	return &Sender{
		cfg: cfg, led: map[covey.ShardID]bool{}, jobs: map[owner]*job{},
		sent:    prometheus.NewCounter(prometheus.CounterOpts{Name: "covey_meeting_sent_total", Help: "Recipients to whom this node sent a meeting message."}),
		failed:  prometheus.NewCounter(prometheus.CounterOpts{Name: "covey_meeting_unsent_total", Help: "Meeting changes that this node could not announce to everyone."}),
		delayed: prometheus.NewGauge(prometheus.GaugeOpts{Name: "covey_meeting_delayed_accounts", Help: "Accounts whose meeting messages this node is retrying."}),
	}
}

// Collectors returns the metrics.
func (s *Sender) Collectors() []prometheus.Collector {
	return []prometheus.Collector{s.sent, s.failed, s.delayed}
}

// Lead records whether this node leads a shard. A term of 0 means that it does not. Lead never blocks.
func (s *Sender) Lead(id covey.ShardID, term uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if term > 0 {
		s.led[id] = true
	} else {
		delete(s.led, id)
	}
}

func (s *Sender) ledShards() map[covey.ShardID]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.led)
}

// Run looks for work on each tick until ctx is done.
func (s *Sender) Run(ctx context.Context, tick <-chan time.Time) {
	type result struct {
		job *job
		err error
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	results := make(chan result, maxRunning)
	var waiting []*job
	for running := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
			waiting = s.dueJobs()
		case r := <-results:
			running--
			r.job.finish(r.err, s.cfg.Now())
		}
		for ; running < maxRunning && len(waiting) > 0; running++ {
			j := waiting[0]
			waiting = waiting[1:]
			j.running = true
			wg.Go(func() { results <- result{j, j.outbox.send(ctx)} })
		}
	}
}

func (j *job) finish(err error, now time.Time) {
	j.running = false
	if err == nil {
		j.delay = 0
	} else {
		j.delay = min(max(2*j.delay, time.Second), maxRetryDelay)
		j.outbox.log.Warn("meeting messages delayed", "err", err)
	}
	j.due = now.Add(j.delay)
}

// dueJobs returns the jobs to start, with those that have waited longest first.
func (s *Sender) dueJobs() (due []*job) {
	markers := s.markers()
	maps.DeleteFunc(s.jobs, func(o owner, j *job) bool { return markers[o] == 0 && !j.running })
	now := s.cfg.Now()
	delayed := 0
	for o, version := range markers {
		j := s.jobs[o]
		if j == nil {
			j = &job{outbox: s.newOutbox(o)}
			s.jobs[o] = j
		}
		if j.delay > 0 {
			delayed++
		}
		hasChanged := j.marker != version
		if !j.running && (hasChanged || !j.due.After(now)) {
			j.marker = version
			due = append(due, j)
		}
	}
	s.delayed.Set(float64(delayed))
	slices.SortFunc(due, func(a, b *job) int { return a.due.Compare(b.due) })
	return due
}

// markers returns the version of the marker of each outbox that is not empty. It skips a replica that cannot
// be read, which loses its leadership.
func (s *Sender) markers() map[owner]uint64 {
	markers := map[owner]uint64{}
	for shard := range s.ledShards() {
		r, err := s.cfg.Local(shard)
		if err != nil {
			continue
		}
		var last storage.Owed
		for more := true; more; {
			page, _ := r.Owed(last.Account, last.Key, pagesize.Of(markerPage))
			for _, last = range page {
				if last.Key == storage.OutboxMarker {
					markers[owner{shard, last.Account}] = last.Version
				}
			}
			more = len(page) > 0
		}
	}
	return markers
}
