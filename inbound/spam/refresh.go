package spam

import (
	"context"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/job"
)

const (
	// pollInterval is how often a node looks for new lessons in shards of which it has no replica.
	pollInterval = 10 * time.Second

	// listInterval is the time per shard after which all shards are listed although no node has
	// announced a change. An announcement may be lost.
	listInterval = 5 * time.Second

	// After a build, the next one waits for pauseFactor times as long as it took, within these
	// bounds.
	minPause, maxPause = 250 * time.Millisecond, time.Minute
	pauseFactor        = 10

	// outageGrace is how long the model is kept while a shard is unavailable. After that it is built
	// without the shard's lessons.
	outageGrace = 5 * time.Minute
)

// A Status describes the model that a node uses.
type Status struct {
	Active   bool      // there are enough lessons, so mail is scored
	Lessons  [2]int    // in the model, by class
	Built    time.Time // zero before the first build
	Accounts []AccountStatus
	Err      error // why the last update failed or was incomplete
}

// An AccountStatus describes one account's part in the model.
type AccountStatus struct {
	Account      covey.AccountID
	Stored, Used [2]int // lessons, by class
	Disputed     int    // see Teacher.Disputed
}

// A state is an immutable model and what it was built from.
type state struct {
	Status
	model   *Model // nil unless Active
	entries []entry
	stored  quota // by the accounts in entries
	senders reputations
}

// Status brings the model up to date and describes it.
func (s *Service) Status(ctx context.Context) Status {
	s.refresh(ctx)
	return s.state.Load().Status
}

// LastStatus describes the model as it is, without contacting any shard. It reports false if there has been
// no build yet, or if another filter replaces this one.
func (s *Service) LastStatus() (Status, bool) {
	st := s.state.Load().Status
	return st, !st.Built.IsZero() && !s.cfg.Replaced
}

// RunBuilder keeps the model up to date until ctx is canceled.
func (s *Service) RunBuilder(ctx context.Context) {
	timeout := time.AfterFunc(startupWait, s.markLoaded)
	defer timeout.Stop()
	poll := ctxtime.NewTicker(pollInterval)
	defer poll.Stop()
	for retry := minPause; ; {
		began := time.Now()
		if s.cfg.Supported() {
			job.Do(ctx, func() {
				s.refresh(ctx)
				job.Fail(ctx, s.state.Load().Err)
			})
		}
		if s.state.Load().Err != nil && s.cfg.Supported() {
			if !ctxtime.Sleep(ctx, retry) {
				return
			}
			select {
			case <-s.changed: // the other nodes may be able to list the shard that this one cannot
				s.announce()
			default:
			}
			retry = min(2*retry, pollInterval)
			continue
		}
		retry = minPause
		s.markLoaded()
		ctxtime.Sleep(ctx, s.pause(time.Since(began)))
		if !s.awaitChange(ctx, poll.C, began) {
			return
		}
	}
}

// awaitChange waits until lessons may have changed since they were listed. It returns false if ctx
// ends first. Changes on other nodes wait for the next poll, because listing queries every shard.
func (s *Service) awaitChange(ctx context.Context, poll <-chan time.Time, listed time.Time) bool {
	for {
		select {
		case <-ctx.Done():
			return false
		case <-s.changed:
			s.announce()
			return true
		case <-poll:
			_, shards := s.cfg.Directory.Cluster()
			if s.announced.Swap(false) || !s.announces() || s.state.Load().Built.IsZero() || time.Since(listed) >= time.Duration(shards)*listInterval {
				return true
			}
		}
	}
}

func (s *Service) announces() bool { return s.cfg.Announces != nil && s.cfg.Announces() }

func (s *Service) announce() {
	if s.announces() {
		s.cfg.Announce()
	}
}

// Announced notes that lessons have changed on another node. It does not block.
func (s *Service) Announced() { s.announced.Store(true) }

// pause limits the CPU that builds use. It considers the model's size as well, because a refresh
// may also be slow for waiting on an election.
func (s *Service) pause(took time.Duration) time.Duration {
	const perLesson = time.Millisecond // far more than a lesson costs
	n := s.state.Load().Lessons
	return min(max(pauseFactor*min(took, time.Duration(n[Good]+n[Spam])*perLesson), minPause), maxPause)
}

func (s *Service) shards() (ids []covey.ShardID) {
	_, n := s.cfg.Directory.Cluster()
	for id := range covey.ShardID(n) {
		ids = append(ids, id+1)
	}
	return ids
}

// refresh builds a new model if any lessons have changed.
func (s *Service) refresh(ctx context.Context) {
	s.buildMu.Lock()
	defer s.buildMu.Unlock()
	next := *s.state.Load()
	next.Err = nil
	var entries []entry
	for _, shard := range s.shards() {
		resp, err := s.call(ctx, request{Op: opList, Shard: shard})
		if entries = mostRecent(append(entries, resp.Entries...)); err != nil {
			next.Err = err
		}
	}
	if next.Err == nil {
		s.complete = time.Now()
	}
	keep := next.Err != nil && next.Active && time.Since(s.complete) < outageGrace
	if !keep && (next.Built.IsZero() || !slices.Equal(entries, next.entries)) {
		if built, err := s.build(ctx, entries); err != nil {
			next.Err = err
		} else {
			built.Err = next.Err
			next = built
			s.metrics.builds.Inc()
		}
	}
	if ctx.Err() == nil {
		if last := s.state.Swap(&next); last.Built != next.Built {
			signal(s.built)
		}
	}
}

func (s *Service) build(ctx context.Context, entries []entry) (state, error) {
	var teachers []*Teacher
	var allVotes []vote
	for _, e := range entries {
		resp, err := s.call(ctx, request{Op: opRead, Shard: e.Shard, Account: e.Account, Keys: []string{indexKey, votesKey}})
		if err != nil {
			return state{}, err
		}
		x, err := decodeIndex(resp.Values[0])
		if err != nil {
			s.log.Warn("ignoring an account's spam lessons; `covey spam reset` deletes them", "account", e.Account, "err", err)
			continue
		}
		teachers = append(teachers, &Teacher{Shard: e.Shard, Account: e.Account, Since: x.since, History: x.history})
		if v, err := decodeVotes(resp.Values[1]); err == nil {
			allVotes = append(allVotes, v...)
		}
	}
	model, err := Build(ctx, teachers, s.fetch)
	st := state{Status: Status{Active: model != nil, Lessons: totals(teachers), Built: time.Now()}, model: model, entries: entries, senders: tally(allVotes)}
	for _, t := range teachers {
		st.stored = st.stored.plus(t.History.kinds())
		st.Accounts = append(st.Accounts, AccountStatus{Account: t.Account, Stored: t.History.count(), Used: totals([]*Teacher{t}), Disputed: t.Disputed})
	}
	return st, err
}
