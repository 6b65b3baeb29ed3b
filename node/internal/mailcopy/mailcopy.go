// Package mailcopy copies the mail of someone who leaves into a colleague's mailbox, and removes the
// account once the copy is verified.
//
// A request is a directory.MailCopy. The directory's leader runs the requests one at a time, so a new
// leader continues them. The stored progress is only for display: what is left to copy is found by
// comparing the contents of the two mailboxes (package copier), and a copy is verified when a
// copier.Verifier finds nothing missing.
//
// Mail can arrive until the moment of removal. The account is therefore only retained at first, even if
// the cluster keeps no removed accounts, and is compared once more. It cannot be purged until then, and
// if the copy fails, it stays until an administrator purges it.
//
// The package checks no caller; package control does.
package mailcopy

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	nodejob "github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/internal/service/copier"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

const (
	pollInterval = time.Second
	saveInterval = 2 * time.Second // of the progress
	retryDelay   = 5 * time.Second

	// reportTTL is the least time for which the result is kept, even if the account is purged earlier.
	reportTTL = time.Hour
)

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Directory *directory.Service
	Mail      *transfer.Client
	Leads     func() bool // whether this node leads the directory

	// Authorize returns Denied if the administrator who requested a copy may no longer do so.
	Authorize func(_ context.Context, c directory.MailCopy, from, to directory.Account) error

	// ReviewScheduled moves the scheduled messages of a shard's removed accounts to their Drafts.
	ReviewScheduled func(context.Context, covey.ShardID) error

	// Retain removes the source of a verified copy, but keeps its mail.
	Retain func(context.Context, directory.Account, directory.MailCopy) error

	Explain func(error) string // returns the text of an error that any administrator may see
	Logger  *slog.Logger
}

// A Service runs the copies.
type Service struct {
	cfg  Config
	wake chan struct{}
	jobs map[covey.AccountID]*job // the delayed ones, by source; used only by Run
}

// New returns a Service. It does no I/O.
func New(cfg Config) *Service { return &Service{cfg: cfg, wake: make(chan struct{}, 1)} }

// Wake makes Run look for requests now. It never blocks.
func (s *Service) Wake() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Run runs the copies whenever this node leads the directory, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
		case <-time.After(pollInterval):
		}
		if !s.cfg.Leads() {
			s.jobs = nil
			continue
		}
		err := nodejob.Try(ctx, func(ctx context.Context) error { return s.runAll(ctx, time.Now()) })
		if err != nil && ctx.Err() == nil {
			s.cfg.Logger.Warn("cannot process the copies of mail; will retry", "err", err)
		}
	}
}

// runAll makes one attempt at each copy that is due, and forgets the copies of purged accounts.
func (s *Service) runAll(ctx context.Context, now time.Time) error {
	list, err := s.cfg.Directory.MailCopies()
	delayed := make(map[covey.AccountID]*job)
	for _, c := range list {
		if !c.Running() {
			if now.Sub(c.Updated) > reportTTL && s.purged(ctx, c.From) {
				err = errors.Join(err, s.cfg.Directory.DeleteMailCopy(ctx, c))
			}
			continue
		}
		j := s.jobs[c.From]
		if j == nil || !j.Requested.Equal(c.Requested) {
			j = &job{cfg: &s.cfg, MailCopy: c}
		}
		if now.Before(j.retry) || !j.attempt(ctx) {
			delayed[c.From] = j
		}
	}
	s.jobs = delayed
	return err
}

func (s *Service) purged(ctx context.Context, id covey.AccountID) bool {
	if _, err := s.cfg.Directory.ByID(ctx, id); !errors.Is(err, covey.NotFound) {
		return false
	}
	_, err := s.cfg.Directory.RetainedByID(id)
	return errors.Is(err, covey.NotFound)
}

// A job is a copy that this node is running.
type job struct {
	cfg *Config
	directory.MailCopy

	from     directory.Retained // Removed is zero while the account exists
	to       directory.Account
	verifier *copier.Verifier
	saved    time.Time // when the progress was last stored
	retry    time.Time
}

// attempt runs the copy and records the outcome. It reports whether the copy has ended.
func (j *job) attempt(ctx context.Context) bool {
	err := j.run(ctx)
	log := j.cfg.Logger.With("account", j.Folder, "to", j.to.Address.String())
	switch kind := covey.KindOf(err); {
	case ctx.Err() != nil, errors.Is(err, directory.ErrCopyEnded):
		return true
	case err == nil:
		if j.State, j.Done = directory.CopyVerified, j.Messages; !j.from.Removed.IsZero() {
			j.State = directory.CopyRemoved
		}
		log.Info("copied and verified the mail of an account", "messages", j.Messages, "removed", j.State == directory.CopyRemoved)
	case kind == covey.Denied, kind == covey.OverQuota, kind == covey.Limit, kind == covey.Invalid, kind == covey.TooBig, kind == covey.Corrupt:
		j.State, j.Problem = directory.CopyFailed, j.cfg.Explain(err)
		log.Warn("cannot copy the mail of an account", "err", err)
	default:
		if j.State, j.Problem = directory.CopyWaiting, covey.BoundOf(err, "a mailbox is unavailable"); kind == covey.DiskFull {
			j.Problem = "the server is out of disk space"
		}
		nodejob.Fail(ctx, err)
		log.Warn("the copy of an account's mail is delayed; will retry", "err", err)
	}
	j.retry = time.Now().Add(retryDelay)
	return j.save(ctx) == nil && !j.Running()
}

func (j *job) run(ctx context.Context) error {
	j.State, j.Problem = directory.CopyComparing, ""
	if err := j.confirm(ctx); err != nil && !errors.Is(err, errMoved) {
		return err
	}
	if !j.from.Removed.IsZero() {
		return j.copyRest(ctx)
	}
	if err := j.copyNew(ctx); err != nil {
		return err
	}
	if j.Remove {
		return j.remove(ctx)
	}
	return j.confirm(ctx)
}

// remove removes the source of a verified copy, and copies the mail that has arrived meanwhile.
func (j *job) remove(ctx context.Context) error {
	if err := j.checkSourceIdle(ctx); err != nil {
		return err
	}
	if err := j.checkQueues(ctx); err != nil {
		return err
	}
	if err := j.confirm(ctx); err != nil {
		return err
	}
	if j.from.Removed.IsZero() { // or else a former leader has just removed it
		if err := j.cfg.Retain(ctx, j.from.Account, j.MailCopy); err != nil {
			return err
		}
	}
	if err := j.confirm(ctx); err != nil {
		return err
	}
	return j.copyRest(ctx)
}

// copyRest finishes the copy of a removed source, including its scheduled messages.
func (j *job) copyRest(ctx context.Context) error {
	if err := j.checkSourceIdle(ctx); err != nil {
		return err
	}
	if err := j.cfg.ReviewScheduled(ctx, j.from.Shard); err != nil {
		return err
	}
	if err := j.copyNew(ctx); err != nil {
		return err
	}
	return j.confirm(ctx)
}

// checkSourceIdle returns an error while a restore or import writes to the source, which would go on
// after the last comparison. One that has stalled loses its lock, and cannot resume.
func (j *job) checkSourceIdle(ctx context.Context) error {
	return j.cfg.Mail.Exclusive(ctx, mailOf(j.from.Account), func(context.Context) error { return nil })
}

// checkQueues returns an error while accepted mail for the source waits in another shard. It would
// otherwise be delivered after the last comparison.
func (j *job) checkQueues(ctx context.Context) error {
	for shard := covey.ShardID(1); shard <= j.cfg.Directory.Shards(); shard++ {
		err := j.cfg.Mail.Queue(ctx, shard, func(q *storage.Queued) error {
			for _, r := range q.Rest {
				if r.Account == j.From {
					return covey.Errorf(covey.Unavailable, "%w", covey.Bound("mail for the account is still queued"))
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (j *job) save(ctx context.Context) error {
	const timeout = 10 * time.Second // a leader without a quorum would wait forever
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	j.saved = time.Now()
	return j.cfg.Directory.UpdateMailCopy(ctx, j.MailCopy)
}

// errMoved means that what was read may have come from a shard that no longer has the account.
var errMoved = covey.Errorf(covey.Unavailable, "%w", covey.Bound("one of the accounts has moved to another shard"))

// confirm stores the progress, and checks with a current directory that the copy is still wanted.
func (j *job) confirm(ctx context.Context) error {
	if !j.cfg.Leads() {
		return directory.ErrCopyEnded
	}
	if err := j.save(ctx); err != nil {
		return err
	}
	from, to, err := j.cfg.Directory.CopyAccounts(j.MailCopy)
	if err != nil {
		return err
	}
	moved := from.Shard != j.from.Shard || to.Shard != j.to.Shard
	j.from, j.to = from, to
	if moved {
		j.verifier = j.newVerifier()
	}
	if from.Removed.IsZero() { // afterwards, stopping would only leave mail behind
		if err := j.cfg.Authorize(ctx, j.MailCopy, from.Account, to); err != nil {
			return err
		}
	}
	switch {
	case j.Remove && !from.Disabled && from.Removed.IsZero():
		return covey.Errorf(covey.Denied, "the account was enabled again, so it was not removed")
	case moved:
		return errMoved
	}
	return nil
}

// advance counts messages, and calls confirm from time to time.
func (j *job) advance(ctx context.Context, n int) error {
	if j.Done += int64(n); time.Since(j.saved) < saveInterval {
		return nil
	}
	return j.confirm(ctx)
}
