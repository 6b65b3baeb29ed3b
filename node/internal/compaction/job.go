package compaction

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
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
}

func newRunner(local Local, log *slog.Logger) *runner {
	return &runner{local: local, log: log, next: make(chan *job, 1), latest: &job{report: report{Job: admin.NodeCompaction{State: admin.CompactIdle}}}}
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
	j.ctx, j.cancel = context.WithCancel(context.Background())
	j.report.Job = admin.NodeCompaction{State: admin.CompactRunning, Erase: j.erase, Started: time.Now()}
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
	return r.latest.report
}

func (r *runner) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case j := <-r.next:
			detach := context.AfterFunc(ctx, j.cancel)
			result, err := r.work(j)
			r.finish(j, result, err)
			detach()
			j.cancel()
		}
	}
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
		if err := r.local.CheckSpace(); err != nil {
			return result, err
		}
		r.progress(j, "catch up", 0, 0)
		out.Skipped = r.local.awaitPurges(j.ctx, time.Now())
	}
	if err := j.ctx.Err(); err != nil {
		return result, err
	}
	log, err := r.local.Compact(j.ctx, storage.CompactOptions{
		Erase: j.erase, Progress: func(p storage.CompactProgress) { r.progress(j, string(p.Step), p.Done, p.Total) },
	})
	out.BytesBefore, out.BytesAfter, out.Compacted, out.Compressed = log.Before, log.After, log.Compacted, log.Compressed
	for _, s := range log.Skipped {
		out.Skipped = append(out.Skipped, fmt.Sprintf("segment %d: %s", s.Number, s.Reason))
	}
	if err != nil {
		return result, err
	}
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

// maxSkipped limits the size of a report. The node's log has every item.
const maxSkipped = 100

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
			byShard[id] = admin.DeletedTotal(total)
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
