package search

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/covey-mail/covey"
)

func TestSlotsAreShared(t *testing.T) {
	s := NewLimiter(3)
	var inShard [2]atomic.Int32
	var inNode, turns atomic.Int32
	var wg sync.WaitGroup
	for i := range 20 {
		wg.Go(func() {
			shard := i % 2
			c := s.Slot(t.Context(), covey.ShardID(shard))
			if err := c.Acquire(); err != nil {
				t.Error(err)
			}
			for range 5 {
				if n, all := inShard[shard].Add(1), inNode.Add(1); n > maxPerShard || all > 3 {
					t.Errorf("%d scans of a shard at once, %d in all", n, all)
				}
				inShard[shard].Add(-1)
				inNode.Add(-1)
				turns.Add(1)
				c.since = c.since.Add(-timeSlice) // use up the time slice
				if err := c.Yield(); err != nil {
					t.Error(err)
				}
			}
			c.Release()
		})
	}
	wg.Wait()
	if turns.Load() != 100 || len(s.node)+len(s.shards[0])+len(s.shards[1]) != 0 {
		t.Errorf("%d turns; %d, %d and %d not released", turns.Load(), len(s.node), len(s.shards[0]), len(s.shards[1]))
	}
}

func TestSlotEndsWithContextOrLimit(t *testing.T) {
	s := NewLimiter(1)
	first := s.Slot(t.Context(), 1)
	if err := first.Acquire(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	waiting := make(chan error)
	go func() {
		c := s.Slot(ctx, 1)
		err := c.Acquire()
		c.Release()
		waiting <- err
	}()
	cancel()
	if err := <-waiting; !errors.Is(err, context.Canceled) {
		t.Errorf("while it waited: %v", err)
	}
	first.Limit = time.Nanosecond
	if err := first.Yield(); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("too much work: %v", err)
	}
	first.Release()
	first.Release()
	if len(s.node)+len(s.shards[1]) != 0 {
		t.Error("a turn was not released")
	}
}

// Progress is reported between time slices, while the slot is released.
func TestProgressBetweenSlices(t *testing.T) {
	l, tick, calls := NewLimiter(1), make(chan time.Time, 1), 0
	slot := l.Slot(t.Context(), 1)
	slot.Tick, slot.Progress = tick, func() error {
		if calls++; len(l.node) != 0 {
			t.Error("the slot is held during Progress")
		}
		return nil
	}
	if err := slot.Acquire(); err != nil {
		t.Fatal(err)
	}
	defer slot.Release()
	slot.since = slot.since.Add(-timeSlice)
	tick <- time.Time{}
	if err := slot.Yield(); err != nil || calls != 1 {
		t.Errorf("%d calls, error %v", calls, err)
	}
}
