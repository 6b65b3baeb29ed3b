package backups

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/node/admin"
)

// The schedule reads a sample of the packs after its runs, sized to cover them all in verifyPeriod.
const (
	verifyPeriod   = 30 * 24 * time.Hour
	minVerifyBytes = 16 << 20
)

const (
	verifications record[[]admin.BackupVerification] = "backup.verified" // the last of each destination, newest first
	lastSample    record[sample]                     = "backup.sample"

	maxVerifications = 8
)

// A sample is the position of the scheduled verification.
type sample struct {
	Next     uint64    `json:"next"`
	Finished time.Time `json:"finished"`
}

// Verification describes the result of backup.Repository.Verify. The caller sets the times.
func Verification(destination, repository string, opts backup.VerifyOptions, r *backup.Report) admin.BackupVerification {
	v := admin.BackupVerification{
		Destination: destination, Repository: repository, Partial: opts.Quick || opts.Sample != nil, Damaged: len(r.Problems), Unmarked: r.Unmarked,
	}
	if len(r.Problems) > 0 {
		p := r.Problems[max(0, slices.IndexFunc(r.Problems, func(p backup.Problem) bool { return !p.Redundant }))]
		v.Example, v.Redundant = p.Object+" is "+p.Reason, p.Redundant
	}
	return v
}

// Damage describes the damage that a run has noticed as a failed verification. It returns nil if
// there is none.
func Damage(destination, repository string, r *backup.RunResult) *admin.BackupVerification {
	if r.Damaged == 0 {
		return nil
	}
	return &admin.BackupVerification{Destination: destination, Repository: repository, Started: r.Started, Finished: r.Finished, Partial: true, Damaged: r.Damaged}
}

func sameDestination(a, b string) bool { return path.Clean(a) == path.Clean(b) }

// recordVerification stores a verification, unless it passed and cannot have seen the damage that
// an earlier one found.
func (s *Service) recordVerification(ctx context.Context, v admin.BackupVerification) error {
	if err := s.cfg.Directory.Confirm(ctx); err != nil {
		return err
	}
	s.recording.Lock()
	defer s.recording.Unlock()
	v.Node, v.Example = s.cfg.Hostname, errorText(v.Example)
	return verifications.update(ctx, s, func(stored []admin.BackupVerification) []admin.BackupVerification {
		list := []admin.BackupVerification{v}
		for _, old := range stored {
			if !sameDestination(old.Destination, v.Destination) {
				list = append(list, old)
			} else if v.Damaged == 0 && old.Damaged > 0 && old.Repository == v.Repository && (v.Partial && old.Unmarked || s.overlaps(v, old)) {
				return stored
			}
		}
		return list[:min(len(list), maxVerifications)]
	})
}

// overlaps reports whether v began before old had finished. A time in the future comes from a wrong
// clock, and must not make a warning permanent.
func (s *Service) overlaps(v, old admin.BackupVerification) bool {
	return v.Started.Before(old.Finished) && !old.Finished.After(s.cfg.Now())
}

func (s *Service) verifications() []admin.BackupVerification {
	if list := verifications.load(s); list != nil {
		return *list
	}
	return nil
}

// lastVerification returns the last verification of the setting's repository or of the one that has
// the last good run, or nil. If there is one of each, it prefers one that failed.
func (s *Service) lastVerification(set *setting, good *admin.BackupOutcome) (last *admin.BackupVerification) {
	for _, v := range s.verifications() {
		inUse := good != nil && sameDestination(v.Destination, good.Destination) && (good.Repository == "" || good.Repository == v.Repository)
		if set != nil && sameDestination(v.Destination, set.Destination) {
			inUse = v.Repository == set.Repository
		}
		if inUse && (last == nil || last.Damaged == 0 && v.Damaged > 0) {
			last = &v
		}
	}
	return last
}

// verify checks the next sample of the repository, if that is due.
func (j *job) verify(ctx context.Context, repo *backup.Repository, latest string) error {
	s, started := j.s, j.s.cfg.Now()
	if started.Before(j.verifyAt) {
		return nil
	}
	opts := backup.VerifyOptions{Sample: &backup.Sample{MinBytes: minVerifyBytes}, Latest: latest, LowMemory: true}
	if last := lastSample.load(s); last != nil {
		// After a long pause, catching up all at once would delay the next runs.
		elapsed := min(started.Sub(last.Finished), max(j.set.interval(), 24*time.Hour))
		opts.Sample.From, opts.Sample.Fraction = last.Next, float64(elapsed)/float64(verifyPeriod)
	}
	report, err := repo.Verify(ctx, opts)
	if errors.Is(err, covey.Conflict) {
		return nil // a manual prune; retried after the next run
	} else if err != nil {
		return err
	}
	v := Verification(j.set.Destination, j.set.Repository, opts, report)
	v.Started, v.Finished = started, s.cfg.Now()
	j.verifyAt = v.Finished.Add(restFactor * v.Finished.Sub(started))
	if v.Damaged > 0 {
		s.log.Error("backup verification failed", "destination", v.Destination, "damaged", v.Damaged, "example", v.Example)
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	if err := s.recordVerification(ctx, v); err != nil {
		return fmt.Errorf("record the result: %w", err)
	}
	return lastSample.store(ctx, s, &sample{report.Next, v.Finished})
}
