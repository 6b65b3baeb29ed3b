package upkeep

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/bits"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/replica"
)

const (
	// minGap keeps a task from running just after it has finished, or on a database that is new.
	minGap = time.Hour

	// Retries back off until they would take 1/retryFactor of the time if every task failed.
	retryFactor   = 100
	minRetryDelay = time.Minute

	maxScheduleFile = 8 << 20 // bytes
	maxWarnings     = 3
	maxText         = 400 // characters of a warning
)

// A kind is what a task does. The values are stored, and shown in warnings.
type kind string

const (
	localCheck kind = "check"
	comparison kind = "comparison"
)

type taskID struct {
	Shard covey.ShardID `json:"shard"`
	Kind  kind          `json:"kind"`
}

type task struct {
	taskID
	Due     time.Time `json:"due"`
	Warning string    `json:"warning,omitempty"`

	backoff time.Duration
}

// A schedule holds when each task is due. Every task has a fixed slot in the period, by the wall clock,
// so a restart neither postpones nor repeats it. The file is for the slots that pass while the node is down.
type schedule struct {
	self   covey.NodeID
	period time.Duration

	mu      sync.Mutex // guards the fields below
	tasks   map[taskID]task
	changed bool // since the last save
}

// slotAfter returns the first slot of a task after t. Multiples of the golden ratio spread any number of
// tasks evenly. The replicas of a shard check at different times, but agree on the time of the comparison.
func (s *schedule) slotAfter(id taskID, t time.Time) time.Time {
	const goldenRatio = 0x9e3779b97f4a7c15 // as a fraction of 2⁶⁴
	n := uint64(id.Shard)
	if id.Kind == localCheck {
		n += uint64(s.self)
	}
	offset, _ := bits.Mul64(n*goldenRatio, uint64(s.period))
	slot := t.Truncate(s.period).Add(time.Duration(offset))
	if !slot.After(t) {
		return slot.Add(s.period)
	}
	return slot
}

func (s *schedule) nextSlot(id taskID) time.Time {
	return s.slotAfter(id, time.Now().Add(min(minGap, s.period/20)))
}

// update adds and removes tasks to match the node's replicas.
func (s *schedule) update(groups []replica.Status) {
	s.mu.Lock()
	defer s.mu.Unlock()
	tasks := make(map[taskID]task, len(s.tasks))
	for _, g := range groups {
		for _, id := range []taskID{{g.Group, localCheck}, {g.Group, comparison}} {
			t, known := s.tasks[id]
			latest := s.nextSlot(id)
			if !known || t.Due.After(latest) { // the period is shorter now, or the clock was wrong
				t.taskID = id
				t.Due = latest
				s.changed = true
			}
			tasks[id] = t
		}
	}
	s.tasks = tasks
}

// next returns the most overdue of the given tasks.
func (s *schedule) next(ids []taskID) (id taskID, due bool) {
	if len(ids) == 0 {
		return id, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	id = slices.MinFunc(ids, func(a, b taskID) int { return s.tasks[a].Due.Compare(s.tasks[b].Due) })
	return id, !s.tasks[id].Due.After(time.Now())
}

func (s *schedule) finish(id taskID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tasks[id] = task{taskID: id, Due: s.nextSlot(id)}
	s.changed = true
}

func (s *schedule) retry(id taskID, cost time.Duration, problem error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	limit := retryFactor * cost * time.Duration(len(s.tasks))
	backoff := max(minRetryDelay, min(2*s.tasks[id].backoff, limit))
	s.tasks[id] = task{id, time.Now().Add(backoff), textclean.Line(problem.Error(), maxText), backoff}
	s.changed = true
}

func (s *schedule) failed(id taskID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tasks[id].Warning != ""
}

func (s *schedule) warnings() (lines []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.tasks {
		if t.Warning != "" {
			lines = append(lines, name(t.Shard)+": "+t.Warning)
		}
	}
	slices.Sort(lines)
	if more := len(lines) - maxWarnings; more > 1 {
		return append(lines[:maxWarnings], fmt.Sprintf("%d more database checks were skipped or have failed", more))
	}
	return lines
}

func name(id covey.ShardID) string {
	if id == covey.DirectoryShard {
		return "directory"
	}
	return fmt.Sprintf("shard %d", id)
}

// load must precede any other use. After an error, the schedule is empty.
func (s *schedule) load(fsys durable.FS, path string) error {
	s.tasks = map[taskID]task{}
	b, err := durable.ReadFile(fsys, path, maxScheduleFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return s.decode(b)
}

func (s *schedule) decode(b []byte) error {
	var list []task
	if err := json.Unmarshal(b, &list); err != nil {
		return err
	}
	for _, t := range list {
		s.tasks[t.taskID] = t
	}
	return nil
}

// save writes the schedule if it has changed. Calls must not overlap.
func (s *schedule) save(fsys durable.FS, path string) error {
	list := s.takeChanged()
	if list == nil {
		return nil
	}
	b, err := json.Marshal(list)
	if err != nil {
		return err
	}
	return durable.WriteFile(fsys, path, b, 0o600)
}

// takeChanged returns all tasks, or nil if none has changed since the last call.
func (s *schedule) takeChanged() []task {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.changed {
		return nil
	}
	s.changed = false
	return slices.Collect(maps.Values(s.tasks))
}
