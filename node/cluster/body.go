package cluster

import (
	"context"
	"io"
	"slices"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// Body returns a reader for a message stored on another node, for a shard that has no local
// replica. It fetches one part (a storage chunk, not a MIME part) at a time and caches only the
// last, because messages can be large and many are sent concurrently. ctx applies to all reads.
func (l *Links) Body(ctx context.Context, from covey.NodeID, id covey.ShardID, body covey.BodyID) io.ReaderAt {
	return &remoteBody{fetch: func(n int) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, partTimeout)
		defer cancel()
		return l.Call(ctx, from, MethodPart, partRequest{id, body, n}.encode())
	}}
}

// A remoteBody is an io.ReaderAt over storage chunks, or parts, fetched from another node. It
// learns their lengths as they arrive.
type remoteBody struct {
	fetch func(n int) ([]byte, error)

	mu       sync.Mutex // guards the following
	ends     []int64    // end offsets of the parts seen so far
	complete bool       // the last part's end offset is known
	n        int        // number of the cached part
	part     []byte     // nil if none is cached
}

func (b *remoteBody) ReadAt(p []byte, at int64) (read int, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for read < len(p) {
		rest, err := b.from(at + int64(read))
		if err != nil {
			return read, err
		}
		read += copy(p[read:], rest)
	}
	return read, nil
}

// from returns the bytes from the given offset to the end of that part, or io.EOF if none remain.
func (b *remoteBody) from(at int64) ([]byte, error) {
	for {
		n, _ := slices.BinarySearch(b.ends, at+1)
		if n == len(b.ends) && b.complete {
			return nil, io.EOF
		}
		if err := b.load(n); err != nil {
			return nil, err
		}
		if n < len(b.ends) && at < b.ends[n] {
			return b.part[int64(len(b.part))-(b.ends[n]-at):], nil
		}
	}
}

// load caches part n, which must be a known part or the next one.
func (b *remoteBody) load(n int) error {
	if b.part != nil && b.n == n {
		return nil
	}
	if n >= storage.MaxChunks {
		return covey.Errorf(covey.Corrupt, "body has more than %d parts", storage.MaxChunks)
	}
	part, err := b.fetch(n)
	if covey.KindOf(err) == covey.NotFound && n > 0 && n == len(b.ends) {
		b.complete = true // the previous part was the last
		return nil
	}
	if err != nil {
		return err
	}
	start := int64(0)
	if n > 0 {
		start = b.ends[n-1]
	}
	switch end := start + int64(len(part)); {
	case n == len(b.ends):
		b.ends = append(b.ends, end)
	case end != b.ends[n]:
		return covey.Errorf(covey.Corrupt, "part %d of a body has changed its length", n)
	}
	b.n, b.part = n, part
	return nil
}
