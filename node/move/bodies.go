package move

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage"
)

const (
	bodyBatch    = 256     // bodies per query
	maxBatchSize = 1 << 20 // bytes of commands that are collected before they are proposed
)

// copyMissing copies those of the bodies that the destination does not have.
func (c *replicator) copyMissing(ctx context.Context, ids []covey.BodyID) error {
	if len(ids) == 0 {
		return nil
	}
	slices.Sort(ids)
	missing, err := c.cfg.Mail.MissingBodies(ctx, c.destination(), slices.Compact(ids))
	if err != nil {
		return err
	}
	return c.copyBodies(ctx, missing)
}

// copyBodies copies bodies in the given order. It skips those that have been deleted.
func (c *replicator) copyBodies(ctx context.Context, ids []covey.BodyID) error {
	for len(ids) > 0 {
		list, err := c.cfg.Mail.MovedBodies(ctx, c.source(), ids[:min(len(ids), pagesize.Of(bodyBatch))])
		if err != nil {
			return err
		}
		w := bodyWriter{replicator: c}
		n := 0
		err = c.cfg.Mail.Bodies(ctx, c.from, ids[:len(list)], func(id covey.BodyID, r io.Reader) error {
			body := list[n]
			if n++; body.ID == 0 {
				return nil
			}
			if err := w.copy(ctx, body, r); err != nil && !errors.Is(err, covey.NotFound) {
				return fmt.Errorf("copy message body %d: %w", id, err)
			}
			return nil
		})
		if err == nil {
			err = w.flush(ctx)
		}
		if err != nil {
			return err
		}
		ids = ids[len(list):]
	}
	return nil
}

// A bodyWriter collects the commands that store bodies, and proposes them in batches.
type bodyWriter struct {
	*replicator
	cmds []storage.Command
	size int
}

func (w *bodyWriter) copy(ctx context.Context, body storage.MovedBody, r io.Reader) error {
	cmd := storage.MoveBody{Account: w.account, Move: w.id, MovedBody: body}
	for {
		data, err := io.ReadAll(io.LimitReader(r, storage.ChunkSize))
		if err != nil {
			return err // any chunks expire
		}
		cmd.Body.Size += int64(len(data))
		w.progress.Bytes += int64(len(data))
		if cmd.Body.Chunks == 0 && len(data) < storage.ChunkSize {
			cmd.Body.Inline = data
			break
		}
		if len(data) == 0 {
			break
		}
		if cmd.Body.Chunks == 0 {
			if cmd.Body.Upload, err = w.cfg.Mail.NewDeliveryID(ctx, w.to); err != nil {
				return err
			}
		}
		if err := w.add(ctx, storage.Chunk{Upload: cmd.Body.Upload, N: cmd.Body.Chunks, Time: time.Now(), Data: data}); err != nil {
			return err
		}
		cmd.Body.Chunks++
	}
	w.progress.Messages++
	return w.add(ctx, cmd)
}

func (w *bodyWriter) add(ctx context.Context, cmd storage.Command) error {
	w.cmds, w.size = append(w.cmds, cmd), w.size+storage.PayloadSize(cmd)
	if w.size < pagesize.Bytes(maxBatchSize) && (w.limit.rate == 0 || int64(w.size) < w.limit.rate/4) {
		return nil
	}
	return w.flush(ctx)
}

func (w *bodyWriter) flush(ctx context.Context) error {
	if err := w.limit.wait(ctx, w.size); err != nil {
		return err
	}
	if err := w.applyAll(ctx, w.cmds); err != nil {
		return err
	}
	w.cmds, w.size = nil, 0
	w.report()
	return nil
}

// A rateLimit spaces out batches so that they average no more than a given rate.
type rateLimit struct {
	rate int64     // bytes per second; 0 means no limit
	last time.Time // when the previous batch was due
}

func (l *rateLimit) wait(ctx context.Context, bytes int) error {
	if l.rate == 0 {
		return nil
	}
	if now := time.Now(); now.Sub(l.last) > time.Second { // do not make up for a long pause
		l.last = now
	}
	l.last = l.last.Add(time.Duration(int64(bytes) * int64(time.Second) / l.rate))
	if !ctxtime.Sleep(ctx, time.Until(l.last)) {
		return ctx.Err()
	}
	return nil
}
