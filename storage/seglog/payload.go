package seglog

import (
	"context"
	"errors"
	"io/fs"

	"github.com/covey-mail/covey"
)

// PayloadBytes returns the total length of the entries and body copies in a sealed segment, whether
// or not they are still in use. It reads every record header. It also returns covey.Corrupt for
// corruption that reads would not notice, in the header or in one copy of the block table.
func (l *Log) PayloadBytes(ctx context.Context, number uint64) (int64, error) {
	s, err := l.segment(number)
	if err != nil {
		return 0, err
	}
	if err := l.checkLayout(s); err != nil {
		return 0, err
	}
	var total int64
	var p [recordHeader]byte
	for offset := s.start; ctx.Err() == nil; {
		if err := l.readAt(s, p[:], offset); err != nil {
			return 0, err
		}
		r, err := parseRecord(p[:], s.salt, offset)
		if err != nil {
			return 0, covey.Errorf(covey.Corrupt, "segment %d at %d: %w", number, offset, err)
		}
		switch r.kind {
		case kindFooter:
			return total, nil
		case kindEntry, kindBodyCopy:
			total += int64(r.length)
		}
		offset += r.size()
	}
	return 0, ctx.Err()
}

func (l *Log) checkLayout(s *segment) error {
	for {
		f, err := l.open(s)
		if err == nil {
			_, err = readHeader(f, s)
		}
		if c, ok := f.(*compressedFile); ok && err == nil {
			err = errors.Join(c.checkCopies()...)
		}
		if !errors.Is(err, fs.ErrClosed) { // see open
			return err
		}
	}
}

// Newest describes the segment with the highest number. The result is zero if there is none.
func (l *Log) Newest() SegmentInfo {
	l.mu.RLock()
	var number uint64
	if n := len(l.segments); n > 0 {
		number = l.segments[n-1].number
	}
	l.mu.RUnlock()
	info, _ := l.Segment(number)
	return info
}
