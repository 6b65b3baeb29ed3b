package transfer

import (
	"context"
	"io"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
)

// Bodies calls fn with the content of each body, in the given order. The reader is valid only
// during the call, and need not be read to the end. Reading fails with covey.NotFound if the body
// has been deleted, and with covey.Corrupt if no replica has an intact copy. Any other error means
// that the shard could not be reached.
func (c *Client) Bodies(ctx context.Context, shard covey.ShardID, ids []covey.BodyID, fn func(id covey.BodyID, r io.Reader) error) error {
	f := bodyFetcher{c: c, shard: shard, ids: ids}
	for i, id := range ids {
		if err := fn(id, f.open(ctx, i)); err != nil {
			return err
		}
	}
	return nil
}

// A bodyFetcher reads bodies on demand. Each request also fetches the bodies that follow in the
// list, as many as fit in the response.
type bodyFetcher struct {
	c     *Client
	shard covey.ShardID
	ids   []covey.BodyID

	first   int   // index in ids of fetched[0]
	offset  int64 // where fetched[0] starts in its body
	fetched []fetchedPart
}

type fetchedPart struct {
	data []byte
	end  error // io.EOF or a failure; nil if the body continues
}

// part returns data of body i, starting at the given offset.
func (f *bodyFetcher) part(ctx context.Context, i int, offset int64) fetchedPart {
	if n := i - f.first; n < len(f.fetched) && (n == 0 && offset == f.offset || n > 0 && offset == 0) {
		return f.fetched[n]
	}
	req := bodiesRequest{IDs: f.ids[i:min(i+pagesize.Of(pageMessages), len(f.ids))], Offset: offset}
	parts, data, err := query[[]bodyPart](ctx, f.c, f.shard, opBodies, req)
	if err != nil {
		return fetchedPart{end: err}
	}
	f.first, f.offset, f.fetched = i, offset, f.fetched[:0]
	for _, p := range parts {
		if p.Length < 0 || p.Length > len(data) || p.Length == 0 && !p.Complete {
			break
		}
		part := fetchedPart{data: data[:p.Length], end: p.Failure.err()}
		if p.Complete && part.end == nil {
			part.end = io.EOF
		}
		f.fetched, data = append(f.fetched, part), data[p.Length:]
	}
	if len(f.fetched) == 0 {
		return fetchedPart{end: covey.Errorf(covey.Internal, "shard %d: malformed response for body %d", f.shard, f.ids[i])}
	}
	return f.fetched[0]
}

func (f *bodyFetcher) open(ctx context.Context, i int) io.Reader {
	return &bodyReader{ctx: ctx, f: f, index: i}
}

type bodyReader struct {
	ctx    context.Context
	f      *bodyFetcher
	index  int
	offset int64 // of the data that follows part
	part   fetchedPart
}

func (r *bodyReader) Read(p []byte) (int, error) {
	if len(r.part.data) == 0 && r.part.end == nil {
		r.part = r.f.part(r.ctx, r.index, r.offset)
		r.offset += int64(len(r.part.data))
	}
	if len(r.part.data) == 0 {
		return 0, r.part.end
	}
	n := copy(p, r.part.data)
	r.part.data = r.part.data[n:]
	return n, nil
}
