package clamd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/message/unwrap"
	"github.com/covey-mail/covey/internal/virus"
	"github.com/covey-mail/covey/webmail/display"
)

const (
	// The parts of a message may add up to maxExpansion times its size, plus expansionAllowance bytes.
	// A file counts again for each container and attached message around it.
	maxExpansion       = 4
	expansionAllowance = 256 << 20

	partMemory = 96 // bytes for a part in a slice that has grown by doubling
)

var errTooNested = fmt.Errorf("%w: too much data in nested parts", virus.ErrOverLimit)

// A part locates something that webmail can show or offer for download. It does not point into the
// MIME tree, which can take megabytes, so that the tree is freed before the wait for clamd.
type part struct {
	offset, size int64
	encoding     string
	level        int // for an attached message, how deeply it is nested, from 1; otherwise 0
}

// scanParts gives clamd each part of the message as webmail decodes it, because clamd's own MIME
// parser decodes some forms differently or not at all. A part that exceeds a limit of clamd does not
// end the scan, since with Config.Pass it would hide a virus in a later one.
func (s *scan) scanParts(ctx context.Context, size int64) error {
	parts, src, err := s.listParts(ctx, size)
	if err != nil {
		return err
	}
	if err := s.envelope.Reserve(int64(len(parts)) * partMemory); err != nil {
		return localError{err}
	}
	var overLimit error
	budget := maxExpansion*size + s.c.allowance
	for _, p := range parts {
		budget -= p.size
		if budget < 0 {
			return errTooNested
		}
		leaf := display.Leaf{Part: &message.Part{HeaderOffset: p.offset, BodySize: p.size, Encoding: p.encoding}}
		content, err := leaf.Open(src)
		if err != nil {
			return err
		}
		switch err := s.c.cfg.Client.Scan(ctx, content); {
		case errors.Is(err, virus.ErrOverLimit):
			overLimit = err
		case errors.Is(err, covey.Limit): // from package unwrap
			return errTooNested
		case err != nil:
			return err
		}
	}
	return overLimit
}

// listParts returns the parts in the order in which to scan them, and the source of their content.
func (s *scan) listParts(ctx context.Context, size int64) ([]part, message.Source, error) {
	spooled := spoolReader{ctx, &s.message}
	src := message.Source{Open: func() (io.ReaderAt, error) { return spooled, nil }}
	sum, err := message.Parse(io.NewSectionReader(spooled, 0, size))
	if err != nil {
		return nil, src, err
	}
	// The memory for these trees is not known in advance, and reserving the worst case would defer
	// ordinary signed mail. They are built one at a time instead.
	if sum.Flags&message.Truncated != 0 || unwrap.Size(sum.Root) > 0 {
		select {
		case s.c.unwrapping <- struct{}{}:
			defer func() { <-s.c.unwrapping }()
		case <-ctx.Done():
			return nil, src, context.Cause(ctx)
		}
	}
	sum, src, err = unwrap.ForDisplay(sum, src)
	if err != nil {
		return nil, src, err
	}
	// A container is decoded again for each backward seek, and the parts of one level do not overlap.
	parts := appendParts(nil, sum.Root, 1)
	slices.SortStableFunc(parts, func(a, b part) int { return cmp.Compare(a.level, b.level) })
	return parts, src, nil
}

// appendParts appends the leaves and attached messages in p that are not empty.
func appendParts(parts []part, p *message.Part, level int) []part {
	for _, child := range p.Parts {
		parts = appendParts(parts, child, level)
	}
	if len(p.Parts) > 0 || p.BodySize == 0 {
		return parts
	}
	found := part{offset: p.BodyOffset(), size: p.BodySize, encoding: p.Encoding}
	if p.Message != nil {
		found.level = level
		parts = appendParts(parts, p.Message.Root, level+1)
	}
	return append(parts, found)
}

// A spoolReader reads a spooled message until ctx ends, which applies Timeout to decoding too.
type spoolReader struct {
	ctx     context.Context
	message io.ReaderAt
}

func (r spoolReader) ReadAt(p []byte, off int64) (int, error) {
	if r.ctx.Err() != nil {
		return 0, context.Cause(r.ctx)
	}
	n, err := r.message.ReadAt(p, off)
	if err != nil && err != io.EOF {
		return n, localError{err}
	}
	return n, err
}
