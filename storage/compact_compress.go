package storage

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage/seglog"
)

const (
	// After compressing a segment, Run rests restFactor times as long as that took. Compression
	// then takes an eighth of one core, which is enough for about a terabyte per day.
	restFactor = 7

	// compressRetryDelay is how long a segment is left alone after its compression failed.
	compressRetryDelay = 10 * time.Minute
)

// A compressFailure records when a segment could not be compressed.
type compressFailure struct {
	at   time.Time
	free int64 // disk space at that time
}

// noteUncompressed adds a sealed segment to the survey's backlog, and selects it if it is due.
func (c *Compactor) noteUncompressed(v *survey, s seglog.SegmentInfo) {
	if s.Compressed || !v.compression {
		return
	}
	v.backlog += s.Size
	due := v.manual || v.short || c.hurry || c.copies[s.Number] || v.now.Sub(s.Modified) >= c.cfg.CompressAfter
	if due && len(v.compress) < maxCandidates && !c.failedRecently(s, v.now) {
		v.compress = append(v.compress, s.Number)
	}
}

// failedRecently reports whether a segment could not be compressed, and neither much time nor much
// disk space has been gained since.
func (c *Compactor) failedRecently(s seglog.SegmentInfo, now time.Time) bool {
	f, ok := c.failed[s.Number]
	if !ok {
		return false
	}
	free, _ := c.cfg.Space()
	return now.Sub(f.at) < compressRetryDelay && free < f.free+s.Size/8
}

// queueCompression replaces the list of segments that are due for compression.
//
// Segments neither wait nor are followed by a rest if space is short, or if the backlog exceeds a
// quarter of the free space. The latter happens when a large import, a restore or a new replica
// fills a disk that was sized for compressed mail.
func (c *Compactor) queueCompression(v survey) {
	free, _ := c.cfg.Space()
	c.due, c.hurry = v.compress, v.short || v.backlog > free/4
}

// compressNext compresses the oldest segment that is due, if there is one.
func (c *Compactor) compressNext(ctx context.Context) error {
	if len(c.due) == 0 || !c.cfg.Compression() {
		c.due = nil
		return nil
	}
	number := c.due[0]
	c.due = c.due[1:]
	_, err := c.compress(ctx, number)
	return err
}

// compress compresses a segment, and reports whether it did. It is not an error if the segment has
// been removed or compressed meanwhile, or is the newest file of the log.
func (c *Compactor) compress(ctx context.Context, number uint64) (bool, error) {
	s, ok := c.cfg.Log.Segment(number)
	if !ok || s.Compressed {
		return false, nil
	}
	free, _ := c.cfg.Space()
	var err error
	if free < s.Size/4 { // even text would hardly fit, and the attempt would fill the disk
		err = covey.Errorf(covey.DiskFull, "only %d bytes are free", free)
	} else {
		err = c.cfg.Log.Compress(ctx, number)
	}
	switch {
	case errors.Is(err, covey.NotFound), errors.Is(err, covey.InUse):
		return false, nil
	case err != nil && ctx.Err() == nil:
		c.failed[number] = compressFailure{c.cfg.Now(), free}
		fallthrough
	case err != nil:
		return false, fmt.Errorf("compress segment %d: %w", number, err)
	}
	c.forget(number)
	c.metrics.Compressed.Inc()
	c.publish(c.Usage())
	return true, nil
}

// forget drops what is known about a segment that no longer awaits compression.
func (c *Compactor) forget(number uint64) {
	delete(c.copies, number)
	delete(c.failed, number)
}
