package main

import (
	"slices"
	"testing"
)

func TestGCPercent(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	for _, c := range []struct {
		name            string
		allocated, live uint64
		want            int
	}{
		{"nothing known yet", 0, 0, gcDefault},
		{"quiet", 2 * mib, 40 * mib, gcDefault},
		{"busy", 25 * mib, 10 * mib, 250},
		{"busier than there is room for", 1000 * mib, 16 * mib, 200},
		{"a large heap", 1000 * mib, 1000 * mib, gcDefault},
		{"a tiny heap", 1000 * mib, 1, 800},
	} {
		if got := gcPercent(c.allocated, c.live); got != c.want {
			t.Errorf("%s: %d per cent, want %d", c.name, got, c.want)
		}
	}
}

func TestCollectorSeesAllocations(t *testing.T) {
	c := newGCTuner()
	kept := make([]byte, 1<<20)
	if got, _ := c.sample(); got < uint64(len(kept)) {
		t.Errorf("saw %d bytes allocated, %d were", got, len(kept))
	}
	if got, _ := c.sample(); got >= uint64(len(kept)) {
		t.Errorf("saw %d bytes allocated again", got)
	}
	kept[0] = 1
}

func TestMemoryIsGivenBackOnce(t *testing.T) {
	t.Parallel()
	c := newGCTuner()
	var at []int
	for i := range 10 * gcIdleIntervals {
		allocated := uint64(gcIdleBytes - 1)
		if i == 5*gcIdleIntervals {
			allocated = gcIdleBytes
		}
		if c.shouldRelease(allocated) {
			at = append(at, i)
		}
	}
	if want := []int{gcIdleIntervals - 1, 6 * gcIdleIntervals}; !slices.Equal(at, want) {
		t.Errorf("given back at looks %v, want %v", at, want)
	}
}
