package storage

import (
	"cmp"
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

	// compressRetryDelay is how long to wait after compression has failed.
	compressRetryDelay = 10 * time.Minute
)

// A spaceFailure records when compression ran out of disk space.
type spaceFailure struct {
	at    time.Time
	retry int64 // the free space at which another attempt is worthwhile
}

// noteUncompressed adds a sealed segment to the survey's backlog, and selects it if it is due.
func (c *Compactor) noteUncompressed(v *survey, s seglog.SegmentInfo) {
	if s.Compressed || !v.compression {
		return
	}
	v.backlog += s.Size
	due := v.manual || v.short || c.hurry || c.copies[s.Number] || v.now.Sub(s.Modified) >= c.cfg.CompressAfter
	if due && len(v.compress) < maxCandidates && v.now.Sub(c.failed[s.Number]) >= compressRetryDelay {
		v.compress = append(v.compress, s.Number)
		v.waiting = cmp.Or(v.waiting, s.Size)
	}
}

// sealCopies seals the active segment if disk space is short and it has received copies, so that
// they can be compressed. A full node writes too little to ever fill that segment. It returns the
// size of the segment that it sealed.
func (c *Compactor) sealCopies(p policy) (int64, error) {
	const minSize = 16 << 10 // a smaller segment would be mostly overhead, and be compacted again
	s := c.cfg.Log.Newest()
	if !p.short || !p.compression || !c.copies[s.Number] || s.Size < minSize+4*s.Header {
		return 0, nil
	}
	_, err := c.cfg.Log.Seal()
	return s.Size, err
}

// queueCompression replaces the list of segments that are due for compression.
//
// Segments neither wait nor are followed by a rest if space is short, or if the backlog exceeds a
// quarter of the free space. The latter happens when a large import, a restore or a new replica
// fills a disk that was sized for compressed mail.
func (c *Compactor) queueCompression(v survey) {
	free, _ := c.cfg.Space()
	c.due, c.hurry = v.compress, v.short || v.backlog > free/4
	if v.now.Sub(c.noSpace.at) < compressRetryDelay && free < c.noSpace.retry {
		c.due = nil // each attempt would fill the disk, and make deletions fail
	}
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
	case errors.Is(err, covey.DiskFull):
		c.due, c.noSpace = nil, spaceFailure{at: c.cfg.Now(), retry: free + s.Size/8}
	case err != nil && ctx.Err() == nil:
		c.failed[number] = c.cfg.Now()
	}
	if err != nil {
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
