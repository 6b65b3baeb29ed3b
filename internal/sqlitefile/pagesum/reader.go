package pagesum

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"syscall"

	"github.com/covey-mail/covey/internal/damage"
)

// StepSize is how many bytes to verify at a time.
const StepSize = 64 * PageSize

// lockPageOffset is the offset of the page that SQLite keeps for its locks, and never writes.
const lockPageOffset = 1 << 30

// A Reader verifies what it reads from a database file. Its findings are marked; see package damage. In
// a file without checksums, it finds only a damaged header, truncation and I/O errors.
//
// The file must not change, and its last checkpoint must have completed.
type Reader struct {
	File io.ReaderAt
	Size int64
}

// ReadAt implements io.ReaderAt. p must start at a page, and end at a page or at Size.
func (r Reader) ReadAt(p []byte, offset int64) (int, error) {
	format, err := r.checkHeader()
	if err != nil {
		return 0, err
	}
	if err := r.readFull(p, offset); err != nil {
		return 0, err
	}
	if format == Plain {
		return len(p), nil
	}
	for i := 0; i < len(p); i += PageSize {
		at := offset + int64(i)
		if at != lockPageOffset && !Valid((*[PageSize]byte)(p[i:]), at) {
			return 0, damaged("page %d of the database does not match its checksum", pageNumber(at))
		}
	}
	return len(p), nil
}

// Verify reads the whole file.
func (r Reader) Verify(ctx context.Context) error {
	buf := make([]byte, min(StepSize, r.Size))
	for offset := int64(0); ctx.Err() == nil; offset += StepSize {
		if _, err := r.ReadAt(buf[:min(StepSize, r.Size-offset)], offset); err != nil {
			return err
		}
		if offset+StepSize >= r.Size {
			return nil
		}
	}
	return ctx.Err()
}

func (r Reader) checkHeader() (Format, error) {
	first := new([PageSize]byte)
	if err := r.readFull(first[:], 0); err != nil {
		return Unknown, err
	}
	format := FormatOf(first[:])
	want := int64(binary.BigEndian.Uint32(first[pageCountOffset:])) * PageSize
	switch {
	case format == Unknown:
		return Unknown, damaged("the database's header is damaged")
	case format == Checksummed && !Valid(first, 0):
		return Unknown, damaged("page 1 of the database does not match its checksum")
	case r.Size < want || r.Size%PageSize != 0:
		return Unknown, damaged("the database has %d bytes instead of %d", r.Size, want)
	}
	return format, nil
}

func (r Reader) readFull(p []byte, offset int64) error {
	n, err := r.File.ReadAt(p, offset)
	switch {
	case n == len(p):
		return nil
	case errors.Is(err, io.EOF):
		return damaged("the database is truncated")
	case errors.Is(err, syscall.EIO):
		return damaged("the disk cannot read page %d of the database: %w", pageNumber(offset+int64(n)), err)
	}
	return err
}

func damaged(format string, args ...any) error { return damage.Mark(fmt.Errorf(format, args...)) }
