package snapshot

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/sqlitefile/pagesum"
)

// A Sink receives the contents of a stream, in the order in which its methods are listed. It must
// not retain the slices that it is passed. An error ends the stream.
type Sink interface {
	// Begin receives the header and may reject the snapshot.
	Begin(Header) error

	// Database receives the next bytes of the database, at least one.
	Database(p []byte) error

	// Piece receives the next piece, 1 to PieceSize bytes.
	Piece(c Condition, p []byte) error
}

// A Receiver reassembles a stream from chunks. It validates every length before it buffers
// anything, and holds one piece at a time. It is not safe for concurrent use.
type Receiver struct {
	sink    Sink
	err     error  // the first error; no input is accepted after it
	id      uint64 // snapshot ID from the first chunk
	n       uint64 // number of the next chunk
	head    Header
	started bool
	size    int64  // size of the stream, known after the header
	done    int64  // bytes received
	sum     uint32 // checksum of the database so far
	pieces  int64  // pieces received
	bytes   int64  // their total size
	buf     []byte // an incomplete header, piece or trailer
}

// NewReceiver returns a Receiver that passes the stream's contents to sink.
func NewReceiver(sink Sink) *Receiver { return &Receiver{sink: sink} }

// WriteChunk processes the next chunk. It returns covey.Corrupt for a chunk that is invalid, out of
// order, or from another snapshot.
func (r *Receiver) WriteChunk(b []byte) error {
	if r.err == nil {
		r.err = r.process(b)
	}
	return r.err
}

func (r *Receiver) process(b []byte) error {
	p, id, n, err := parseChunk(b)
	if err != nil {
		return err
	}
	if n == 0 && r.n == 0 {
		r.id = id
	}
	if id != r.id || n != r.n {
		return covey.Errorf(covey.Corrupt, "chunk %d of snapshot %x, want chunk %d of snapshot %x", n, id, r.n, r.id)
	}
	r.n++
	if !r.started {
		if len(p) < headerSize {
			return covey.Errorf(covey.Corrupt, "first chunk of %d bytes", len(p))
		}
		if err := r.begin(p[:headerSize]); err != nil {
			return err
		}
		p = p[headerSize:]
		r.done = headerSize
	}
	if want := min(payloadSize, r.size-int64(n)*payloadSize); int64(len(b)-chunkHeader) != want {
		return covey.Errorf(covey.Corrupt, "chunk %d of %d bytes, want %d", n, len(b)-chunkHeader, want)
	}
	return r.parts(p)
}

func (r *Receiver) begin(b []byte) error {
	h, err := parseHeader(b)
	if err != nil {
		return err
	}
	r.head, r.size, r.started = h, h.Size(), true
	return r.sink.Begin(h)
}

// parts processes the data that follows the header.
func (r *Receiver) parts(p []byte) error {
	r.done += int64(len(p))
	if left := headerSize + r.head.Database - (r.done - int64(len(p))); left > 0 && len(p) > 0 {
		part := p[:min(int64(len(p)), left)]
		r.sum = crc32.Update(r.sum, castagnoli, part)
		if err := r.sink.Database(part); err != nil {
			return err
		}
		p = p[len(part):]
	}
	for len(p) > 0 {
		n, err := r.piece(p)
		if err != nil {
			return err
		}
		p = p[n:]
	}
	return nil
}

// piece consumes the part of p that belongs to one piece or to the trailer, and returns its length.
func (r *Receiver) piece(p []byte) (int, error) {
	consumed := 0
	if n := pieceHeader - len(r.buf); n > 0 {
		consumed = min(n, len(p))
		r.buf = append(r.buf, p[:consumed]...)
		if len(r.buf) < pieceHeader {
			return consumed, nil
		}
		if r.pieces == r.head.Pieces {
			return consumed, r.end()
		}
		if err := r.beginPiece(); err != nil {
			return 0, err
		}
	}
	complete := pieceHeader + int(binary.LittleEndian.Uint32(r.buf[1:]))
	n := min(complete-len(r.buf), len(p)-consumed)
	r.buf = append(r.buf, p[consumed:consumed+n]...)
	consumed += n
	if len(r.buf) < complete {
		return consumed, nil
	}
	err := r.sink.Piece(Condition(r.buf[0]), r.buf[pieceHeader:])
	r.buf = r.buf[:0]
	return consumed, err
}

// beginPiece validates the piece header in buf.
func (r *Receiver) beginPiece() error {
	c, n := Condition(r.buf[0]), int64(binary.LittleEndian.Uint32(r.buf[1:]))
	if c != Intact && c != Corrupt || n == 0 || n > PieceSize || n > r.head.PieceBytes-r.bytes {
		return covey.Errorf(covey.Corrupt, "piece %d of type %d, %d bytes", r.pieces, c, n)
	}
	r.pieces++
	r.bytes += n
	return nil
}

// end validates the trailer in buf.
func (r *Receiver) end() error {
	if r.buf[0] != endMark || r.bytes != r.head.PieceBytes || r.done != r.size {
		return covey.Errorf(covey.Corrupt, "%d bytes of pieces, want %d", r.bytes, r.head.PieceBytes)
	}
	if sum := binary.LittleEndian.Uint32(r.buf[1:]); sum != r.sum {
		return covey.Errorf(covey.Corrupt, "database does not match its checksum")
	}
	return nil
}

// End returns the error that ended the stream, if any, or covey.Corrupt if the stream is
// incomplete.
func (r *Receiver) End() error {
	if r.err == nil && (!r.started || r.done != r.size) {
		r.err = covey.Errorf(covey.Corrupt, "snapshot is truncated after %d of %d bytes", r.done, r.size)
	}
	return r.err
}

// stageSlack is the disk space that a snapshot must leave free, on both the sender and the
// receiver.
const stageSlack = 64 << 20

// A Staging writes a received snapshot's database to a temporary file next to the database that it
// will replace. It is not safe for concurrent use.
type Staging struct {
	fs      durable.FS
	path    string // path of the database to be replaced
	file    durable.File
	written int64
	size    int64
}

// NewStaging returns the Staging for the database at path. It does no I/O.
func NewStaging(fsys durable.FS, path string) *Staging { return &Staging{fs: fsys, path: path} }

// Name returns the name of the staged database.
func (s *Staging) Name() string { return StagedName(s.path) }

// Begin creates the file. It returns covey.DiskFull if there is not enough space for everything
// that the header announces.
func (s *Staging) Begin(h Header) error {
	if free, err := durable.Free(filepath.Dir(s.path)); err == nil && free < h.Size()+stageSlack {
		return covey.Errorf(covey.DiskFull, "a snapshot needs %d bytes of free disk space, but only %d are available", h.Size()+stageSlack, free)
	}
	if err := DropStaged(s.fs, s.path); err != nil {
		return err
	}
	f, err := s.fs.Open(s.Name(), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	s.file, s.size = f, h.Database
	return err
}

// Write appends the next bytes of the database. It returns true once the database is complete and
// its pages have been verified. SQLite may then open the file.
func (s *Staging) Write(p []byte) (complete bool, err error) {
	if _, err := s.file.WriteAt(p, s.written); durable.IsFull(err) {
		return false, covey.Errorf(covey.DiskFull, "%w", err)
	} else if err != nil {
		return false, err
	}
	if s.written += int64(len(p)); s.written < s.size {
		return false, nil
	}
	pages := pagesum.Reader{File: s.file, Size: s.size}
	if err := pages.Verify(context.Background()); err != nil {
		return false, unmarked(err)
	}
	// Close before SQLite opens the file; closing later would release SQLite's lock.
	err = s.file.Close()
	s.file = nil
	return err == nil, err
}

// Sync must be called after SQLite has closed the staged database. It verifies that no write-ahead
// log remains and writes the file to stable storage.
func (s *Staging) Sync() error {
	if _, err := s.fs.Stat(s.Name() + "-wal"); !errors.Is(err, fs.ErrNotExist) {
		return covey.Errorf(covey.Internal, "SQLite left a write-ahead log next to %s (%v)", s.Name(), err)
	}
	f, err := s.fs.Open(s.Name(), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// Drop removes the staged database, which SQLite must not have open.
func (s *Staging) Drop() error {
	if s.file != nil {
		s.file.Close() // the file is about to be removed
		s.file = nil
	}
	return DropStaged(s.fs, s.path)
}
