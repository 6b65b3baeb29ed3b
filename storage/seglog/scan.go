package seglog

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"slices"

	"github.com/covey-mail/covey/internal/durable"
)

var errEnd = errors.New("end of records")

// A scanner reads a segment's records in order, through a sliding buffer.
type scanner struct {
	file   durable.File
	salt   uint64
	off    int64 // of the next record
	size   int64 // of the file
	buf    []byte
	bufOff int64
}

const scanWindow = 1 << 20

func newScanner(f durable.File, salt uint64, from int64) (*scanner, error) {
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	return &scanner{file: f, salt: salt, off: from, size: size}, nil
}

// window returns up to n bytes at off, fewer only at the end of the file. They
// are valid until the next call.
func (s *scanner) window(off int64, n int) ([]byte, error) {
	n = int(min(int64(n), max(s.size-off, 0)))
	if off < s.bufOff || off+int64(n) > s.bufOff+int64(len(s.buf)) {
		m := min(max(int64(n), scanWindow), s.size-off)
		if int64(cap(s.buf)) < m {
			s.buf = make([]byte, m)
		}
		s.buf, s.bufOff = s.buf[:m], off
		// An error in the bytes that are only read ahead, such as a corrupt block, does not count.
		got, err := s.file.ReadAt(s.buf, off)
		if s.buf = s.buf[:got]; got < n {
			return nil, shortRead(err)
		}
	}
	return s.buf[off-s.bufOff:][:n], nil
}

// head decodes the header of the next record without advancing. Its errors are errEnd, an
// errNoRecord, or an I/O error.
func (s *scanner) head() (record, error) {
	p, err := s.window(s.off, recordHeader)
	if err != nil {
		return record{}, err
	}
	if allZero(p) {
		return record{}, errEnd
	}
	r, err := parseRecord(p, s.salt, s.off)
	if err != nil {
		return record{}, err
	}
	if s.off+r.size() > s.size {
		return record{}, errShort
	}
	return r, nil
}

// next is like the head method, but also verifies the payload and advances past the record. It
// returns the payload only for small records other than entries and body copies. If the error is
// errPayloadChecksum, it still returns the record, but does not advance.
func (s *scanner) next() (record, []byte, error) {
	r, err := s.head()
	if err != nil {
		return record{}, nil, err
	}
	var payload []byte
	var sum uint32
	for at, left := s.off+recordHeader, int64(r.length); left > 0; {
		p, err := s.window(at, int(min(left, scanWindow)))
		if err != nil {
			return record{}, nil, err
		}
		if int64(len(p)) == int64(r.length) && r.kind != kindEntry && r.kind != kindBodyCopy {
			payload = p
		}
		sum = crc32.Update(sum, castagnoli, p)
		at, left = at+int64(len(p)), left-int64(len(p))
	}
	if payload != nil {
		payload = slices.Clone(payload) // the next read may move the window
	}
	filler, err := s.window(s.off+recordHeader+int64(r.length), int(r.size()-recordHeader-int64(r.length)))
	if err != nil {
		return record{}, nil, err
	}
	if sum != r.checksum || !allZero(filler) {
		return r, nil, errPayloadChecksum
	}
	s.off += r.size()
	return r, payload, nil
}

// syncedBeyond searches the file, from the offset at which a scan stopped, for records that state
// how much of the segment was durable. It returns the highest durable length that it finds, and
// whether the rest of the file is all zeros.
func (s *scanner) syncedBeyond(off int64) (furthest int64, zeros bool, err error) {
	zeros = true
	for at := off; at < s.size; {
		p, err := s.window(at, scanWindow)
		if err != nil {
			return 0, false, err
		}
		for i := 0; i < len(p); i += align {
			if allZero(p[i:min(i+align, len(p))]) {
				continue
			}
			zeros = false
			// A header that crosses the end of the window is checked in the next window, which
			// overlaps this one.
			if i+recordHeader > len(p) {
				continue
			}
			furthest = max(furthest, s.syncedOffset(p[i:i+recordHeader], at+int64(i)))
		}
		if at+int64(len(p)) >= s.size {
			break
		}
		at += int64(len(p)) - recordHeader
	}
	return furthest, zeros, nil
}

// syncedOffset returns the offset up to which the record at p proves the segment durable, or 0.
func (s *scanner) syncedOffset(p []byte, off int64) int64 {
	if binary.LittleEndian.Uint16(p[14:]) != recordMark {
		return 0
	}
	r, err := parseRecord(p, s.salt, off)
	if err != nil {
		return 0
	}
	switch r.kind {
	case kindBatch, kindTrailer:
		return min(int64(r.index), off)
	case kindFooter:
		return off
	}
	return 0
}

func allZero(p []byte) bool {
	for len(p) >= 8 {
		if binary.LittleEndian.Uint64(p) != 0 {
			return false
		}
		p = p[8:]
	}
	for _, c := range p {
		if c != 0 {
			return false
		}
	}
	return true
}

// isDiskError reports whether err is an I/O error, as opposed to invalid data.
func isDiskError(err error) bool {
	var bad errNoRecord
	return err != nil && !errors.Is(err, errEnd) && !errors.As(err, &bad) && !errors.Is(err, io.ErrUnexpectedEOF)
}
