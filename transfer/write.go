package transfer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage"
)

// Apply proposes commands to a shard in order, without waiting for each one, and returns their
// results. A command that the shard rejects has Result.Err set, and later ones are still applied.
// If Apply returns an error, any of the commands may have been applied.
func (c *Client) Apply(ctx context.Context, shard covey.ShardID, cmds ...storage.Command) ([]*storage.Result, error) {
	return c.applyAll(ctx, shard, cmds, notApplied)
}

// ApplyIdempotent is like Apply for commands that are safe to repeat. It also retries when their
// outcome is unknown, as after a change of leader.
func (c *Client) ApplyIdempotent(ctx context.Context, shard covey.ShardID, cmds ...storage.Command) ([]*storage.Result, error) {
	return c.applyAll(ctx, shard, cmds, transient)
}

func (c *Client) applyAll(ctx context.Context, shard covey.ShardID, cmds []storage.Command, retryable func(error) bool) ([]*storage.Result, error) {
	all := make([]*storage.Result, 0, len(cmds))
	for len(all) < len(cmds) {
		f, err := fenceOf(ctx, shard)
		if err != nil {
			return nil, err
		}
		request, n, err := encodeCommands(cmds[len(all):], f, cmp.Or(c.BatchBytes, 2*pageBytes))
		if err != nil {
			return nil, err
		}
		err = c.retry(ctx, retryable, func() error {
			if _, err := fenceOf(ctx, shard); err != nil { // the lock may be lost between attempts
				return err
			}
			results, err := c.applyOnce(ctx, shard, request, n)
			all = append(all, results...)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// encodeCommands returns a request with the first n commands, as many as fit.
func encodeCommands(cmds []storage.Command, f fence, limit int) (request []byte, n int, err error) {
	size, replacements := 0, 0
	for n < min(len(cmds), pagesize.Of(pageCommands)) && size < limit {
		cmd, entry := unwrap(cmds[n])
		if size += storage.PayloadSize(cmd) + 256; entry != 0 {
			replacements++
		}
		n++
	}
	// The fields precede the commands, but depend on their lengths. Leaving space for them saves a copy.
	req := applyRequest{Fence: f}
	if replacements > 0 {
		req.Replaces = make(map[int]uint64, replacements)
	}
	space := 5*n + 12*replacements + 512
	data := make([]byte, space, space+size+1024)
	for _, cmd := range cmds[:n] {
		if len(data)-space >= limit { // PayloadSize does not cover records
			break
		}
		cmd, entry := unwrap(cmd)
		if entry != 0 {
			req.Replaces[len(req.Lengths)] = entry
		}
		start := len(data)
		data = storage.AppendEncoded(data, cmd)
		req.Lengths = append(req.Lengths, len(data)-start)
	}
	fields, err := encode([]byte{byte(opApply)}, req, nil)
	if err != nil {
		return nil, 0, err
	}
	request = data[space-len(fields):]
	copy(request, fields)
	return request, len(req.Lengths), nil
}

// applyOnce sends a request with n commands. It returns either a definite result for each, or an error.
func (c *Client) applyOnce(ctx context.Context, shard covey.ShardID, request []byte, n int) ([]*storage.Result, error) {
	response, err := c.call(ctx, shard, request)
	if err != nil {
		return nil, err
	}
	list, _, err := decode[[]applyResult](response)
	if err != nil || len(list) != n {
		return nil, covey.Errorf(covey.Internal, "shard %d: malformed response to %d commands", shard, n)
	}
	results := make([]*storage.Result, n)
	for i := range list {
		results[i] = &list[i].Result
		if results[i].Err = list[i].Failure.err(); transient(results[i].Err) {
			return nil, covey.Errorf(covey.Unknown, "%v", results[i].Err)
		}
	}
	return results, nil
}

// NewDeliveryID returns an ID that is unique across the cluster, for a command in the given shard.
func (c *Client) NewDeliveryID(ctx context.Context, shard covey.ShardID) (covey.DeliveryID, error) {
	id, _, err := query[covey.DeliveryID](ctx, c, shard, opUploadID, shard)
	return id, err
}

// An Upload is a message that is ready to be stored by a command.
type Upload struct {
	Body             storage.Body
	Summary, Heading []byte
}

// A ReadError is an error from reading or parsing a message, as opposed to storing it.
type ReadError struct{ Err error }

// Error implements error.
func (e *ReadError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *ReadError) Unwrap() error { return e.Err }

// Upload reads and parses a message. If the message is too large for one command, Upload sends it
// to the shard in chunks, which expire unless a command refers to them. If the message cannot be
// read, the error is a *ReadError.
func (c *Client) Upload(ctx context.Context, shard covey.ShardID, r io.Reader) (Upload, error) {
	s := scratches.Get().(*scratch)
	defer scratches.Put(s)
	w := chunkWriter{ctx: ctx, c: c, shard: shard, buf: s.buf[:0]}
	summary, err := s.parser.Parse(io.TeeReader(r, &w))
	switch {
	case w.err != nil:
		err = w.err
	case err != nil:
		err = &ReadError{err}
	case w.body.Chunks == 0 && len(w.buf) <= storage.ChunkSize:
		w.body = storage.Body{Inline: bytes.Clone(w.buf), Size: int64(len(w.buf))}
	default:
		err = w.send()
	}
	s.buf = w.buf
	if err != nil {
		c.abort(ctx, shard, w.body)
		return Upload{}, err
	}
	return Upload{Body: w.body, Summary: summary.Encode(), Heading: summary.Heading.Encode()}, nil
}

// abort deletes the chunks of a body. If that fails, they expire later.
func (c *Client) abort(ctx context.Context, shard covey.ShardID, body storage.Body) {
	if body.Chunks > 0 {
		_, _ = c.applyAll(ctx, shard, []storage.Command{storage.Abort{Upload: body.Upload}}, func(error) bool { return false })
	}
}

// scratch holds the state that is reused between uploads.
type scratch struct {
	parser message.Parser
	buf    []byte
}

var scratches = sync.Pool{New: func() any { return new(scratch) }}

// A chunkWriter collects a message, and sends it in chunks each time it has a full page.
type chunkWriter struct {
	ctx   context.Context
	c     *Client
	shard covey.ShardID
	buf   []byte
	body  storage.Body // the chunks sent so far
	err   error
}

func (w *chunkWriter) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		if len(w.buf) == pageBytes {
			if w.err = w.send(); w.err != nil {
				return 0, w.err
			}
		}
		n := min(len(rest), pageBytes-len(w.buf))
		w.buf, rest = append(w.buf, rest[:n]...), rest[n:]
	}
	return len(p), nil
}

func (w *chunkWriter) send() (err error) {
	if w.body.Chunks == 0 {
		if w.body.Upload, err = w.c.NewDeliveryID(w.ctx, w.shard); err != nil {
			return err
		}
	}
	var cmds []storage.Command
	for at := 0; at < len(w.buf); at += storage.ChunkSize {
		data := w.buf[at:min(at+storage.ChunkSize, len(w.buf))]
		cmds = append(cmds, storage.Chunk{Upload: w.body.Upload, N: w.body.Chunks, Time: time.Now(), Data: data})
		w.body.Chunks++
	}
	results, err := w.c.ApplyIdempotent(w.ctx, w.shard, cmds...)
	for _, r := range results {
		err = errors.Join(err, r.Err)
	}
	w.body.Size, w.buf = w.body.Size+int64(len(w.buf)), w.buf[:0]
	return err
}
