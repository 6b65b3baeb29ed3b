package unwrap

import (
	"errors"
	"io"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
)

const (
	windowSize = 1 << 40 // range of offsets for each container; far larger than any message

	// maxSkipped limits the bytes that are decoded just to seek to an offset. Without it, HTML that
	// refers to images in reverse order would cause a container to be decoded once per image.
	maxSkipped = 1 << 30
)

// ErrOutOfOrder is returned by a Source from All after too many reads that go backward in a container.
var ErrOutOfOrder = covey.Errorf(covey.Limit, "unwrap: too many reads out of order")

// A space is an io.ReaderAt over a virtual address space. The stored message comes first, followed
// by a fixed range of offsets (a window) for the decoded content of each container.
type space struct {
	stored  io.ReaderAt
	prefix  int64 // bytes before the message, not included in part offsets
	windows []*window
	skipped int64
	err     error // the first error from reading the stored message; not set for a malformed container
}

// A window reads a stream forward, and reopens it to seek backward.
type window struct {
	open func() io.Reader
	r    io.Reader // nil if it is not open
	at   int64
}

// add creates a window and returns its offset.
func (s *space) add(open func() io.Reader) int64 {
	s.windows = append(s.windows, &window{open: open})
	return int64(len(s.windows)) * windowSize
}

// content returns the body of a part without its transfer encoding.
func (s *space) content(p *message.Part) io.Reader {
	body := io.NewSectionReader(s, s.prefix+p.BodyOffset(), p.BodySize)
	if decoded, known := message.NewTransferReader(body, p.Encoding); known {
		return decoded
	}
	return body
}

// ReadAt implements io.ReaderAt. It is not safe for concurrent use.
func (s *space) ReadAt(b []byte, off int64) (int, error) {
	i := (off - s.prefix) / windowSize
	if i <= 0 || i > int64(len(s.windows)) {
		n, err := s.stored.ReadAt(b, off)
		if err != nil && !errors.Is(err, io.EOF) && s.err == nil {
			s.err = err
		}
		return n, err
	}
	w, off := s.windows[i-1], (off-s.prefix)%windowSize
	if w.r == nil || off < w.at {
		w.r, w.at = w.open(), 0
	}
	if s.skipped += off - w.at; s.skipped > maxSkipped {
		return 0, ErrOutOfOrder
	}
	skipped, err := io.CopyN(io.Discard, w.r, off-w.at)
	if w.at += skipped; err != nil {
		return 0, err
	}
	n, err := io.ReadFull(w.r, b)
	if w.at += int64(n); errors.Is(err, io.ErrUnexpectedEOF) {
		err = io.EOF
	}
	return n, err
}
