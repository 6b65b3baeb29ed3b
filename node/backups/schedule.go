package backups

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey/directory"
	nodejob "github.com/covey-mail/covey/internal/job"
)

const (
	// turnDelay separates the attempts of different nodes at the same run.
	turnDelay = 2 * time.Second

	// After a failure, a node's retry delay doubles within this range.
	minRetry = 5 * time.Second
	maxRetry = 15 * time.Minute

	// A job fails if it makes no progress for its interval, limited to this range. Taking over an
	// abandoned lock must fit into the minimum.
	minStall = 30 * time.Second
	maxStall = 5 * time.Minute

	// stopTimeout limits the wait for a canceled run, which may be stuck on a network file system.
	stopTimeout = 5 * time.Second
	// writeTimeout limits a write to the directory.
	writeTimeout = 10 * time.Second
)

// A scheduler decides when this node makes a run. It is used by one goroutine.
type scheduler struct {
	*Service
	job *job // the run in progress, or nil

	dueSince   time.Time     // since when a run has been due without any node making it
	retryDelay time.Duration // 0 unless the last attempt failed
	retryAt    time.Time
	failedWith time.Time // Since of the setting that the last attempt used
	failedFor  string    // the ID of the latest request at the last attempt
	rest       rest
}

// Run makes scheduled backups until ctx is done. It checks the schedule on each tick.
func (s *Service) Run(ctx context.Context, tick <-chan time.Time) {
	sc := scheduler{Service: s}
	for {
		select {
		case <-tick:
			nodejob.Do(ctx, func() { sc.step(ctx) })
			continue
		case <-ctx.Done():
		}
		if sc.job != nil {
			select {
			case <-sc.job.done:
			case <-time.After(stopTimeout):
				s.log.Warn("abandoning a backup that does not stop", "destination", sc.job.set.Destination)
			}
		}
		return
	}
}

func (s *scheduler) step(ctx context.Context) {
	set, _ := s.setting() // Status reports an unreadable setting
	if set == nil && s.job == nil {
		return
	}
	writeCtx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	// The operator may also rotate the secret by editing the secret files.
	if len(s.cfg.Secrets()) > 1 && s.cfg.Leads() {
		_ = s.Reseal(writeCtx) // retried on the next tick
	}
	if s.job != nil && s.supervise(writeCtx, set) {
		return
	}
	s.releaseClaim(writeCtx) // the run has ended, or the node was restarted
	if s.myTurn(set) && s.cfg.Directory.Confirm(writeCtx) == nil {
		// A node that has just started may have caught up during Confirm.
		if set, _ = s.setting(); s.myTurn(set) {
			s.job = s.start(ctx, set, s.rest)
		}
	}
}

// supervise keeps the claim of the job alive, or cancels the job if it has stalled or the setting
// no longer asks for it. It reports whether the job is still running.
func (s *scheduler) supervise(ctx context.Context, set *setting) bool {
	j, now := s.job, s.cfg.Now()
	select {
	case <-j.done:
	default:
		if j.active.Swap(false) {
			j.lastActive = now
		}
		idle := now.Sub(j.lastActive)
		if !s.active(set) || set.Repository != j.set.Repository || set.Keep != j.set.Keep {
			j.cancel(nil)
		} else if idle >= j.set.stallTimeout() {
			j.cancel(errStalled)
		}
		// A claim hides missed runs, so only a job that is making progress may have one.
		if idle >= min(j.set.grace(), j.set.stallTimeout()) {
			s.releaseClaim(ctx)
		} else if c := s.liveClaim(); j.locked.Load() && (c == nil || now.Sub(c.Renewed) > renewInterval) {
			_ = s.claim(ctx) // retried on the next tick
		}
		return true
	}
	s.job, s.dueSince, s.rest = nil, time.Time{}, j.rest
	if j.err == nil || errors.Is(j.err, context.Canceled) {
		s.retryDelay, s.retryAt = 0, time.Time{}
	} else {
		nodejob.Fail(ctx, j.err)
		s.retryDelay = min(max(2*s.retryDelay, minRetry), max(j.set.interval(), minRetry), maxRetry)
		s.retryAt, s.failedWith, s.failedFor = now.Add(s.retryDelay), j.set.Since, j.request
	}
	return false
}

func (s *setting) stallTimeout() time.Duration { return min(max(s.interval(), minStall), maxStall) }

// releaseClaim withdraws this node's claim, if it has one.
func (s *Service) releaseClaim(ctx context.Context) {
	if c := running.load(s); c != nil && c.Node == s.cfg.Node {
		_ = running.store(ctx, s, nil) // retried on the next tick
	}
}

func (s *Service) claim(ctx context.Context) error {
	return running.store(ctx, s, &claim{s.cfg.Node, s.cfg.Hostname, s.cfg.Now()})
}

// myTurn reports whether a run is due and this node should attempt it now.
func (s *scheduler) myTurn(set *setting) bool {
	now := s.cfg.Now()
	if !s.active(set) || now.Before(s.nextRun(set)) && s.pendingRequest() == nil || s.liveClaim() != nil {
		s.dueSince = time.Time{}
		return false
	}
	if s.dueSince.IsZero() {
		s.dueSince = now
	}
	if now.Before(s.retryAt) && set.Since.Equal(s.failedWith) && s.lastRequest().ID == s.failedFor {
		return false
	}
	home, _ := s.homeNode(set)
	if home == s.cfg.Node {
		return true
	}
	others := slices.DeleteFunc(s.cfg.Directory.Nodes(), func(n directory.Node) bool { return n.ID == home || s.cfg.Dead(n.ID) })
	rank := slices.IndexFunc(others, func(n directory.Node) bool { return n.ID == s.cfg.Node })
	return rank >= 0 && now.Sub(s.dueSince) >= time.Duration(rank+1)*turnDelay
}

// worthReporting reports whether a failed attempt belongs in the cluster's status. It does not if
// it only shows that the directory is on another node, or that another run is in progress.
func (s *Service) worthReporting(set *setting, err error) bool {
	if Locked(err) {
		return s.liveClaim() == nil && s.missedRuns(set) > 0
	}
	home, _ := s.homeNode(set)
	return !errors.As(err, new(openError)) || IsS3(set.Destination) || home == s.cfg.Node
}
