package backups

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/transfer"
)

// restFactor is how many times its own duration must pass before the next prune or verification.
// Both read the whole repository's metadata, which can take far longer than an incremental run.
const restFactor = 10

// maxLoggedLost limits the unreadable messages that each run logs.
const maxLoggedLost = 20

// A job is one attempt at a scheduled run, followed by a verification and a prune.
type job struct {
	s       *Service
	set     *setting
	request string // the ID of the latest request when it started
	cancel  context.CancelCauseFunc
	locked  atomic.Bool   // the run has made progress, so it holds the repository's lock
	active  atomic.Bool   // the store or the cluster has responded since the scheduler last checked
	done    chan struct{} // closed when the job has ended

	lastActive time.Time // used only by the scheduler

	// Valid once done is closed.
	phase string // what the job did last
	err   error
	rest
}

// A rest holds the earliest times for the next prune and the next verification.
type rest struct{ pruneAt, verifyAt time.Time }

// errStalled is the cause with which a job without progress is canceled.
var errStalled = errors.New("no progress")

// An openError means that this node could not open the repository.
type openError struct{ error }

func (e openError) Unwrap() error { return e.error }

func (s *Service) start(ctx context.Context, set *setting, r rest) *job {
	runCtx, cancel := context.WithCancelCause(ctx)
	j := &job{s: s, set: set, request: s.lastRequest().ID, cancel: cancel, done: make(chan struct{}), lastActive: s.cfg.Now(), rest: r}
	go func() {
		defer close(j.done)
		defer cancel(nil)
		started := s.cfg.Now()
		if j.err = withSandboxHint(j.run(runCtx), set.Destination); j.err == nil {
			return
		}
		report, stalled := s.worthReporting(set, j.err), errors.Is(context.Cause(runCtx), errStalled)
		if stalled {
			j.err = fmt.Errorf("%w for %v while %s; check that %s and the cluster respond", errStalled, set.stallTimeout(), j.phase, set.Destination)
		}
		switch {
		case runCtx.Err() != nil && !stalled:
			j.err = runCtx.Err()
			s.log.Info("backup canceled", "destination", set.Destination)
		case report:
			s.log.Error("backup failed", "destination", set.Destination, "err", j.err)
			j.report(ctx, admin.BackupOutcome{Destination: set.Destination, Started: started, Finished: s.cfg.Now(), Error: j.err.Error()})
		default:
			s.log.Debug("backup skipped", "destination", set.Destination, "err", j.err)
		}
	}()
	return j
}

func (j *job) progressed() { j.active.Store(true) }

// transfer is Config.Transfer, and counts each response as progress.
func (j *job) transfer(ctx context.Context, shard covey.ShardID, request []byte) ([]byte, error) {
	response, err := j.s.cfg.Transfer(ctx, shard, request)
	if err == nil {
		j.progressed()
	}
	return response, err
}

func (j *job) run(ctx context.Context) error {
	s := j.s
	j.phase = "opening the repository"
	secrets, err := j.set.unseal(s.cfg.Secrets())
	if err != nil {
		return err
	}
	repo, store, err := s.openStored(ctx, j.set.BackupTarget, secrets, j.progressed)
	defer CloseStore(store)
	if err != nil {
		return openError{err}
	}
	if s.cfg.Reserve != nil {
		j.phase = "waiting for memory"
		reserved, err := s.cfg.Reserve(ctx)
		if err != nil {
			return fmt.Errorf("reserve memory: %w", err)
		}
		defer reserved.Release()
	}
	j.phase = "preparing the run"
	source := backup.Cluster{Mail: transfer.NewClient(j.transfer), Directory: s.cfg.Dump}
	result, err := repo.Run(ctx, source, backup.RunOptions{LowMemory: true, Holder: j.s.cfg.Hostname, Progress: func(p backup.Progress) {
		j.phase = p.Phase
		j.locked.Store(true)
		j.progressed()
	}})
	if errors.Is(err, covey.DiskFull) {
		// Otherwise no run would ever complete again, even after the old ones have expired.
		id, _ := s.cfg.Directory.Cluster()
		err = errors.Join(err, j.prune(ctx, repo, id))
	}
	if err != nil {
		return err
	}
	info := result.Info
	s.log.Info("backup completed", "run", info.ID, "destination", j.set.Destination, "messages", info.Messages, "written", info.Written,
		"unreadable", info.Unreadable, "took", info.Finished.Sub(info.Started).Round(time.Millisecond))
	for _, w := range result.Warnings {
		s.log.Warn("backup warning", "run", info.ID, "warning", w)
	}
	for _, l := range result.Lost[:min(len(result.Lost), maxLoggedLost)] {
		if l.AllChanges {
			s.log.Error("changed flags and deletions not backed up", "run", info.ID, "account", l.Account, "folder", l.Folder, "err", l.Reason)
			continue
		}
		s.log.Error("message not backed up", "run", info.ID, "account", l.Account, "folder", l.Folder, "uid", l.UID, "what", l.What(), "err", l.Reason)
	}
	outcome := Outcome(j.set.Destination, info)
	if outcome.Versioning = VersioningWarning(ctx, store); outcome.Versioning != "" {
		s.log.Warn("backup warning", "run", info.ID, "warning", outcome.Versioning)
	}
	if outcome.Split = (*admin.BackupSplit)(result.Split); outcome.Split != nil {
		s.log.Warn("backup warning", "run", info.ID, "warning", outcome.Split.Advice())
	}
	outcome.Finished, outcome.Repository = s.cfg.Now(), j.set.Repository
	j.report(ctx, outcome)
	if damage := Damage(j.set.Destination, j.set.Repository, result); damage != nil {
		j.report(ctx, admin.BackupOutcome{Verification: damage})
	}
	writeCtx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	if err := lastScheduled.store(writeCtx, s, &scheduledRun{j.set.Repository, s.cfg.Node, s.cfg.Hostname, outcome.Finished, j.request}); err != nil {
		return fmt.Errorf("record run %s: %w", info.ID, err)
	}
	// Verifying first lets the prune spare the newest intact run.
	j.phase = "verifying the repository"
	var verifyErr error
	if result.Damaged == 0 { // otherwise the result is known, and a pass would hide a missing run
		verifyErr = j.verify(ctx, repo, info.ID)
	}
	if ctx.Err() == nil {
		j.phase = "pruning old runs"
		if err := j.prune(ctx, repo, info.Cluster); err != nil {
			return fmt.Errorf("run %s completed, but old runs were not pruned: %w", info.ID, err)
		}
	}
	if verifyErr != nil {
		return fmt.Errorf("run %s completed, but the repository was not verified: %w", info.ID, verifyErr)
	}
	return nil
}

func (j *job) prune(ctx context.Context, repo *backup.Repository, cluster covey.ClusterID) error {
	started := j.s.cfg.Now()
	keep, err := backup.ParseRetention(j.set.Keep)
	if err != nil || started.Before(j.pruneAt) {
		return err
	}
	result, err := repo.Prune(ctx, backup.PruneOptions{Cluster: cluster, Keep: keep, LowMemory: true, Holder: j.s.cfg.Hostname})
	if Locked(err) {
		return nil // after the next run
	} else if err != nil {
		return err
	}
	if result.Spared != "" {
		j.s.log.Warn("keeping an expired backup run, because all later runs are damaged or incomplete", "run", result.Spared)
	}
	now := j.s.cfg.Now()
	j.pruneAt = now.Add(restFactor * now.Sub(started))
	if len(result.Removed) > 0 || result.Freed > 0 {
		j.s.log.Info("backups pruned", "removed", len(result.Removed), "kept", result.Kept, "freed", result.Freed)
	}
	return nil
}

func (j *job) report(ctx context.Context, o admin.BackupOutcome) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	o.Scheduled = true
	if err := j.s.Report(ctx, o); err != nil {
		j.s.log.Warn("cannot record the outcome of a backup", "err", err)
	}
}

// Outcome describes a completed run.
func Outcome(destination string, info backup.Info) admin.BackupOutcome {
	o := admin.BackupOutcome{Run: info.ID, Destination: destination, Started: info.Started, Finished: info.Finished, Messages: info.Messages}
	if info.Unreadable > 0 {
		o.Error = fmt.Sprintf("run %s lacks messages, folders or whole accounts that the cluster could not read (read errors: %d): run `covey check`; if no replica has them, restore them from an earlier run with `covey restore --account ADDRESS --at TIME`", info.ID, info.Unreadable)
	}
	return o
}
