package seglog

import "testing"

// Deleting mail needs a few small writes, whenever another program fills the disk.
func TestSmallWritesSucceedOnFullDisk(t *testing.T) {
	t.Parallel()
	const segmentSize, unlimited = 1 << 20, -1
	for _, test := range []struct {
		name    string
		free    int64 // at the start
		seal    bool
		written int // before the disk is filled
	}{
		{"after a seal", unlimited, true, 0},
		{"long after a seal", unlimited, true, segmentSize / 2},
		{"after a seal on a full disk", 0, true, 0},
		{"at the end of a segment", unlimited, false, segmentSize - 1000},
		{"in a segment that was created with little space", segmentSize / 4, false, segmentSize + 1000},
	} {
		t.Run(test.name, func(t *testing.T) {
			disk, cfg := memory()
			cfg.SegmentSize = segmentSize
			l := openTest(t, cfg)
			var last uint64
			write := func(size int) {
				t.Helper()
				last++
				mustWrite(t, l, func(b *Batch) { b.Append(1, entries(1, last, last, size)) })
			}
			write(100)
			disk.SetFree(test.free)
			if test.seal {
				if _, err := l.Seal(); err != nil {
					t.Fatal(err)
				}
			}
			if test.written > 0 {
				write(test.written / 2)
				write(test.written / 2)
			}
			for range 100 {
				disk.SetFree(0)
				write(100)
			}
			disk.Crash(0)
			if got, _ := openTest(t, cfg).Group(1).LastIndex(); got != last {
				t.Errorf("last index %d after a crash, want %d", got, last)
			}
		})
	}
}
