package main

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/covey-mail/covey/internal/ctxtime"
)

// By default the garbage collector runs whenever the heap has doubled. A node has a small live
// heap, so under load it would collect many times per second and spend a tenth of its CPU time on
// that. Instead, the heap may grow by the amount allocated in gcInterval, up to gcMaxGrowth.
//
// An idle node returns to the default and releases unused memory to the operating system. Thousands
// of idle sessions then use only their live size, not twice that.
const (
	gcInterval      = time.Second
	gcMaxGrowth     = 32 << 20
	gcDefault       = 100     // the runtime's default GOGC
	gcIdleBytes     = 1 << 20 // the node is idle if it allocates fewer bytes per interval
	gcIdleIntervals = 20      // consecutive idle intervals before memory is released
)

// limitHeap limits the Go runtime to 5/8 of the node's memory, unless GOMEMLIMIT is set. The rest
// is for SQLite's pages, the binary and the kernel's socket buffers. It returns a function that
// restores the previous limit.
func limitHeap(env environ, memory int64) (undo func()) {
	if env.get("GOMEMLIMIT") != "" || memory <= 0 {
		return func() {}
	}
	before := debug.SetMemoryLimit(memory / 8 * 5)
	return func() { debug.SetMemoryLimit(before) }
}

// A gcTuner adjusts the garbage collector to the allocation rate.
type gcTuner struct {
	samples   []metrics.Sample
	allocated uint64 // total at the last sample
	percent   int    // current GC percentage
	idle      int    // consecutive idle intervals
}

func newGCTuner() *gcTuner {
	c := &gcTuner{percent: gcDefault, samples: []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}}
	c.sample()
	return c
}

// run tunes the collector until ctx is canceled, and then restores its setting. It does nothing if
// the operator has set GOGC.
func (c *gcTuner) run(ctx context.Context, env environ) {
	if env.get("GOGC") != "" {
		return
	}
	before := debug.SetGCPercent(gcDefault)
	defer debug.SetGCPercent(before)
	for range ctxtime.Every(ctx, gcInterval) {
		allocated, live := c.sample()
		if c.shouldRelease(allocated) {
			debug.FreeOSMemory()
		}
		// SetGCPercent briefly stops the world, so skip small changes.
		if p := gcPercent(allocated, live); p > c.percent+c.percent/4 || p < c.percent-c.percent/4 {
			c.percent = p
			debug.SetGCPercent(p)
		}
	}
}

// sample returns the bytes allocated since the previous sample, and the live heap after the last
// collection.
func (c *gcTuner) sample() (allocated, live uint64) {
	metrics.Read(c.samples)
	total := c.samples[0].Value.Uint64()
	allocated, c.allocated = total-c.allocated, total
	return allocated, c.samples[1].Value.Uint64()
}

// shouldRelease reports whether the node has just been idle long enough to release memory. It
// returns true once per idle period.
func (c *gcTuner) shouldRelease(allocated uint64) bool {
	if allocated >= gcIdleBytes {
		c.idle = 0
		return false
	}
	c.idle++
	return c.idle == gcIdleIntervals
}

// gcPercent returns the allowed heap growth, as a percentage of the live heap.
func gcPercent(allocated, live uint64) int {
	const minHeap = 4 << 20 // the runtime's minimum heap size
	growth := min(allocated, gcMaxGrowth)
	return max(gcDefault, int(100*growth/max(live, minHeap)))
}
