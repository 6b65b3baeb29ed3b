package process

import (
	"bytes"
	"slices"
	"sync"
)

const chunkSize = 64 << 10 // bytes

// A tail keeps the most recent data written to it. It uses fixed-size chunks, because growing a
// single buffer to tens of MiB would stall the benchmarks that run in the same process. It is safe
// for concurrent use.
type tail struct {
	maxChunks int // at least 1

	mu     sync.Mutex
	chunks [][]byte // all but the last are full
}

func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for rest := p; len(rest) > 0; {
		if n := len(t.chunks); n == 0 || len(t.chunks[n-1]) == chunkSize {
			t.grow()
		}
		last := &t.chunks[len(t.chunks)-1]
		n := min(chunkSize-len(*last), len(rest))
		*last, rest = append(*last, rest[:n]...), rest[n:]
	}
	return len(p), nil
}

// grow appends an empty chunk, reusing the oldest one if the limit has been reached.
func (t *tail) grow() {
	var chunk []byte
	if len(t.chunks) == t.maxChunks {
		chunk = t.chunks[0][:0]
		t.chunks = slices.Delete(t.chunks, 0, 1)
	} else {
		chunk = make([]byte, 0, chunkSize)
	}
	t.chunks = append(t.chunks, chunk)
}

// String returns the retained data.
func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(bytes.Join(t.chunks, nil))
}
