package snapshot

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/covey-mail/covey"
)

// A Stream splits a snapshot into chunks. It is not safe for concurrent use.
type Stream struct {
	id       uint64
	size     int64
	head     []byte
	database *FileCopy
	offsets  [3]int64    // offsets of the database, the pieces and the trailer
	pieces   io.ReaderAt // nil if there are none
}

// NewStream returns the stream for a database that is being copied, followed by the pieces with
// their headers. It takes ownership of neither.
func NewStream(h Header, database *FileCopy, pieces io.ReaderAt) *Stream {
	var id [8]byte
	rand.Read(id[:]) // never fails
	s := &Stream{
		id: binary.LittleEndian.Uint64(id[:]), size: h.Size(), head: h.encode(), database: database, pieces: pieces,
	}
	s.offsets = [3]int64{headerSize, headerSize + h.Database, s.size - endSize}
	return s
}

// ReadChunk returns chunk n. See Snapshot.ReadChunk.
func (s *Stream) ReadChunk(n uint64) ([]byte, error) {
	if n > uint64(s.size)/payloadSize || int64(n)*payloadSize >= s.size {
		return nil, io.EOF
	}
	from := int64(n) * payloadSize
	b := make([]byte, chunkHeader+min(payloadSize, s.size-from))
	for p := b[chunkHeader:]; len(p) > 0; {
		k, err := s.readAt(p, from)
		if err != nil {
			return nil, fmt.Errorf("snapshot chunk %d: %w", n, err)
		}
		p, from = p[k:], from+int64(k)
	}
	fillChunkHeader(b, s.id, n)
	return b, nil
}

// readAt reads at off, up to the end of the section of the stream that contains it.
func (s *Stream) readAt(p []byte, off int64) (int, error) {
	switch {
	case off < s.offsets[0]:
		return copy(p, s.head[off:]), nil
	case off < s.offsets[1]:
		return s.part(s.database, p, off-s.offsets[0], s.offsets[1]-off)
	case off < s.offsets[2]:
		return s.part(s.pieces, p, off-s.offsets[1], s.offsets[2]-off)
	}
	sum, err := s.database.Checksum()
	if err != nil {
		return 0, err
	}
	return copy(p, appendEnd(nil, sum)[off-s.offsets[2]:]), nil
}

// part fills p from a section that has left bytes remaining.
func (s *Stream) part(r io.ReaderAt, p []byte, off, left int64) (int, error) {
	p = p[:min(int64(len(p)), left)]
	n, err := r.ReadAt(p, off)
	if n == len(p) {
		return n, nil
	}
	if err == nil || errors.Is(err, io.EOF) {
		err = covey.Errorf(covey.Internal, "%d bytes are missing", left-int64(n))
	}
	return 0, err
}
