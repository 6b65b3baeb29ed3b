package compaction

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	nodejob "github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
)

// A runner runs the jobs of one node, one at a time.
type runner struct {
	local Local
	log   *slog.Logger
	next  chan *job // holds the latest job until run takes it; sent to only with mu held

	mu     sync.Mutex // guards latest and the report of every job
	latest *job
}

type job struct {
	ctx    context.Context
	cancel context.CancelFunc
	erase  bool
	report report

	before   uint64 // set if the job continues an Erasure
	installs uint64 // Local.Installs when the replicas had caught up; guarded by runner.mu
}

func newRunner(local Local, log *slog.Logger) *runner {
	r := &runner{local: local, log: log, next: make(chan *job, 1), latest: &job{report: report{Job: admin.NodeCompaction{State: admin.CompactIdle}}}}
	if e := local.Unfinished; e != (Erasure{}) {
		r.submit(&job{erase: true, before: e.Before}, e.Started)
	}
	return r
}

// start replaces a running job instead of joining it, because that job may already have passed
// mail that was purged since it began. The new job erases if the old one did, so it also serves
// whoever is waiting for the old one.
func (r *runner) start(req request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	j := &job{erase: req.Erase}
	if old := r.latest; old.report.Job.State == admin.CompactRunning {
		j.erase = j.erase || old.erase
		old.cancel()
	}
	r.submit(j, time.Now())
}

// submit makes j the latest job. The caller holds r.mu, unless r is not shared yet.
func (r *runner) submit(j *job, started time.Time) {
	j.ctx, j.cancel = context.WithCancel(context.Background())
	j.report.Job = admin.NodeCompaction{State: admin.CompactRunning, Erase: j.erase, Started: started}
	r.latest = j
	select {
	case <-r.next:
	default:
	}
	r.next <- j
}

// stop interrupts the running job, whose state changes when it has returned.
func (r *runner) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.latest.report.Job.State == admin.CompactRunning {
		r.latest.cancel()
	}
}

func (r *runner) report() report {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := r.latest.report
	// A snapshot has the free pages of its sender's database, which may not have been erased yet.
	if r.latest.erase && out.Job.State == admin.CompactDone && r.local.Installs() != r.latest.installs {
		out.Job.State = admin.CompactIncomplete
		out.Job.Skipped = []string{"a shard has been copied to this node since the erasure began, possibly before its source was erased"}
	}
	return out
}

func (r *runner) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case j := <-r.next:
			detach := context.AfterFunc(ctx, j.cancel)
			nodejob.Do(ctx, func() {
				result, err := r.work(j)
				nodejob.Fail(ctx, err)
				if j.erase && ctx.Err() == nil { // otherwise the node is stopping, and continues later
					r.save(Erasure{})
				}
				r.finish(j, result, err)
			})
			detach()
			j.cancel()
		}
	}
}

func (r *runner) save(e Erasure) {
	if err := r.local.Save(e); err != nil {
		r.log.Warn("cannot save the state of the erasure", "err", err)
	}
}

// prepareErasure checks the disk space and waits for the purges. It returns the replicas that are behind.
func (r *runner) prepareErasure(j *job) (behind []string, err error) {
	if err := r.local.CheckSpace(); err != nil || j.before > 0 {
		return nil, err
	}
	r.progress(j, "catch up", 0, 0)
	behind = r.local.awaitPurges(j.ctx, time.Now())
	r.mu.Lock()
	defer r.mu.Unlock()
	j.installs = r.local.Installs()
	return behind, nil
}

// pack converts and packs the shards, unless the job had passed that step before a restart.
func (r *runner) pack(j *job) (skipped []string) {
	if j.before > 0 {
		return nil
	}
	if j.erase { // packing can take long, and a restart must not end the erasure
		r.save(Erasure{Started: j.report.Job.Started})
	}
	return r.local.Pack(j.ctx, func(done, total int) { r.progress(j, "pack", done, total) })
}

func (r *runner) progress(j *job, step string, done, total int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	j.report.Job.Step, j.report.Job.Done, j.report.Job.Total = step, done, total
}

// work returns the outcome of a job as far as it got.
func (r *runner) work(j *job) (result report, err error) {
	out := &result.Job
	if j.erase {
		if out.Skipped, err = r.prepareErasure(j); err != nil {
			return result, err
		}
		// Count first, because a message that leaves the queue during the job may stay in the log.
		r.local.addUnfiled(&result)
	}
	notPacked := r.pack(j) // first, because it leaves dead space
	if err := j.ctx.Err(); err != nil {
		return result, err
	}
	log, err := r.local.Compact(j.ctx, storage.CompactOptions{
		Erase: j.erase, Before: j.before, Progress: func(p storage.CompactProgress) { r.progress(j, string(p.Step), p.Done, p.Total) },
		Sealed: func(before uint64) {
			if len(out.Skipped) == 0 { // otherwise the operator must repeat the erasure anyway
				r.save(Erasure{Started: j.report.Job.Started, Before: before})
			} else {
				r.save(Erasure{})
			}
		},
	})
	out.BytesBefore, out.BytesAfter, out.Compacted, out.Compressed = log.Before, log.After, log.Compacted, log.Compressed
	out.Skipped = slices.Concat(out.Skipped, notPacked, r.groupSkipped(log.Skipped))
	if err != nil {
		return result, err
	}
	// This follows the compaction, which may free the space for it.
	notConverted := r.local.AddChecksums(j.ctx, func(done, total int) { r.progress(j, "checksums", done, total) })
	if err := j.ctx.Err(); err != nil {
		return result, err
	}
	out.Skipped = append(out.Skipped, notConverted...)
	if j.erase {
		skipped, err := r.local.EraseFiles(j.ctx, func(done, total int) { r.progress(j, "erase files", done, total) })
		out.Skipped = append(out.Skipped, skipped...)
		if err != nil {
			return result, err
		}
	}
	result.Recoverable, result.RemovedAccounts, err = r.local.countRecoverable()
	return result, err
}

// These limit the size of a report. The node's log has every item.
const (
	maxSkipped       = 100
	maxNamedSegments = 20 // per reason
)

// groupSkipped returns one item for each reason, and logs the segments that it does not name.
func (r *runner) groupSkipped(segments []storage.SkippedSegment) (items []string) {
	var reasons []string
	numbers := make(map[string][]string)
	for _, s := range segments {
		if n := len(numbers[s.Reason]); n == 0 {
			reasons = append(reasons, s.Reason)
		} else if n >= maxNamedSegments {
			r.log.Warn("compaction skipped an item", "item", fmt.Sprintf("segment %d: %s", s.Number, s.Reason))
		}
		numbers[s.Reason] = append(numbers[s.Reason], fmt.Sprint(s.Number))
	}
	for _, reason := range reasons {
		list := numbers[reason]
		name := "segments " + strings.Join(list[:min(len(list), maxNamedSegments)], ", ")
		if len(list) == 1 {
			name = "segment " + list[0]
		} else if more := len(list) - maxNamedSegments; more > 0 {
			name += fmt.Sprintf(" and %d more", more)
		}
		items = append(items, name+": "+reason)
	}
	return items
}

func (r *runner) finish(j *job, result report, err error) {
	out := &result.Job
	switch {
	case j.ctx.Err() != nil: // a step may have been cut short without an error
		out.State = admin.CompactStopped
	case err != nil:
		out.State, out.Error = admin.CompactFailed, err.Error()
	case len(out.Skipped) > 0:
		out.State = admin.CompactIncomplete
	default:
		out.State = admin.CompactDone
	}
	if out.State == admin.CompactStopped {
		out.Skipped = nil
	}
	for _, item := range out.Skipped {
		r.log.Warn("compaction skipped an item", "item", item)
	}
	if more := len(out.Skipped) - maxSkipped; more > 0 {
		out.Skipped = append(out.Skipped[:maxSkipped], fmt.Sprintf("%d more, which are listed in the node's log messages", more))
	}
	r.log.Info("compaction ended", "state", out.State, "erase", j.erase, "before", out.BytesBefore, "after", out.BytesAfter, "err", out.Error)
	r.mu.Lock()
	defer r.mu.Unlock()
	out.Erase, out.Started, out.Finished = j.erase, j.report.Job.Started, time.Now()
	j.report = result
}

func (l Local) countRecoverable() (byShard map[covey.ShardID]admin.DeletedTotal, removedAccounts int64, err error) {
	byShard = make(map[covey.ShardID]admin.DeletedTotal)
	for id, shard := range l.Shards() {
		if total, err := shard.RetainedTotal(0); err == nil { // another replica counts a shard that has failed or left
			byShard[id] = admin.DeletedTotal{Messages: total.Messages, Folders: total.Folders, Bytes: total.Bytes}
		}
	}
	const pageSize = 1000
	var after directory.Retained
	for {
		page, err := l.Directory.RetainedAccounts(after, pageSize)
		if err != nil || len(page) == 0 {
			return byShard, removedAccounts, err
		}
		after, removedAccounts = page[len(page)-1], removedAccounts+int64(len(page))
	}
}
