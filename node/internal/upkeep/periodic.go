package upkeep

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/contents"
	"github.com/covey-mail/covey/node/internal/differing"
	"github.com/covey-mail/covey/replica"
)

const (
	// The bounds of the interval at which the job looks for tasks that are due.
	minPollInterval = 100 * time.Millisecond
	maxPollInterval = 10 * time.Second
)

// A worker is the state of RunChecks.
type worker struct {
	*Service
	recompared map[covey.ShardID]contents.Generation // the databases that were compared while marked as differing
}

// RunChecks runs the periodic checks, one at a time, until ctx is canceled.
func (s *Service) RunChecks(ctx context.Context) {
	w := worker{s, map[covey.ShardID]contents.Generation{}}
	defer w.save(ctx)
	for range ctxtime.Every(ctx, min(max(s.cfg.Period/20, minPollInterval), maxPollInterval)) {
		for w.step(ctx) {
		}
	}
}

// step runs the task that is most overdue, and reports whether to look for another.
func (w worker) step(ctx context.Context) bool {
	groups := w.cfg.Host.Status()
	w.schedule.update(groups)
	task, ok := w.next(groups)
	began := time.Now()
	if ok {
		job.Do(ctx, func() { w.run(ctx, task) })
	}
	w.save(ctx)
	return ok && ctxtime.Sleep(ctx, time.Since(began)) // many may be overdue
}

func (w worker) next(groups []replica.Status) (taskID, bool) {
	marks := differing.Parse(w.cfg.Directory.Text(differing.Text))
	var runnable []taskID
	for _, g := range groups {
		if !running(g) { // status reports that already
			continue
		}
		runnable = append(runnable, taskID{g.Group, localCheck})
		task := taskID{g.Group, comparison}
		marked := marks[g.Group][w.cfg.Self.String()] != ""
		if marked && w.mayBeRepaired(g) {
			return task, true
		}
		if g.Leader == w.cfg.Self || w.schedule.failed(task) {
			runnable = append(runnable, task)
		}
	}
	return w.schedule.next(runnable)
}

// mayBeRepaired is true once for each database. Only another comparison removes the mark of a replica.
func (w worker) mayBeRepaired(g replica.Status) bool {
	generation := w.cfg.Databases.Generation(g.Group)
	if w.recompared[g.Group] == generation {
		return false
	}
	w.recompared[g.Group] = generation
	return true
}

func (w worker) run(ctx context.Context, task taskID) {
	began := time.Now()
	var err error
	if task.Kind == comparison {
		err = w.compareReplicas(ctx, task.Shard)
	} else {
		_, err = w.CheckThrottled(ctx, task.Shard)
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, errReplaced) {
		w.warn(task, began, fmt.Errorf("the periodic %s was skipped: %w", task.Kind, err))
	}
}

// compareReplicas returns an error if a replica was left out. Package contents records any difference.
func (w worker) compareReplicas(ctx context.Context, id covey.ShardID) error {
	g, err := w.group(id)
	if err != nil {
		return err
	}
	others := w.others(g.Voters, g.Learners)
	if len(others) > 0 {
		if _, err := w.compareWith(ctx, g, others); err != nil {
			return err
		}
	}
	w.schedule.finish(taskID{id, comparison})
	for _, node := range others {
		_, _ = w.send(ctx, node, actionCompared, id) // otherwise it compares again if it becomes the leader
	}
	return nil
}

// compareWith compares the replicas of a shard. It fails if this one or a required one has no digest,
// unless an older version is the reason.
func (s *Service) compareWith(ctx context.Context, g replica.Status, required []covey.NodeID) (admin.Comparison, error) {
	for _, node := range s.witnesses(g) {
		if !s.cfg.Connected(node) { // keeps the retries cheap
			return admin.Comparison{}, errDown(node)
		}
	}
	c, err := s.compare(ctx, g.Group)
	if err != nil {
		return c, err
	}
	for _, node := range append([]covey.NodeID{s.cfg.Self}, required...) {
		if r := resultOf(c, node); r.State == admin.ContentsNotCompared && !r.Skipped {
			return c, covey.Errorf(covey.Unavailable, "node %s has no digest: %s", node, r.Error)
		}
	}
	return c, nil
}

func resultOf(c admin.Comparison, node covey.NodeID) admin.ComparedReplica {
	i := slices.IndexFunc(c.Replicas, func(r admin.ComparedReplica) bool { return r.Node == node.String() })
	if i < 0 {
		return admin.ComparedReplica{State: admin.ContentsNotCompared, Error: "the replicas are changing"}
	}
	return c.Replicas[i]
}

// warn shows a problem in status until a retry of the task succeeds.
func (s *Service) warn(task taskID, began time.Time, problem error) {
	if !s.schedule.failed(task) {
		s.cfg.Logger.Warn("a database check did not pass; will retry", "shard", uint32(task.Shard), "err", problem)
	}
	s.schedule.retry(task, time.Since(began), problem)
}

func (w worker) save(ctx context.Context) {
	if !feature.ReplicaRepair.On(w.cfg.Directory.Level()) {
		return
	}
	if err := w.schedule.save(w.cfg.FS, w.cfg.Path); err != nil {
		job.Fail(ctx, err)
		w.cfg.Logger.Warn("cannot save the schedule of database checks", "err", err)
	}
}
