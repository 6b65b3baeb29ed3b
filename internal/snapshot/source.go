package snapshot

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/sqlitefile/pagesum"
)

// A Source takes snapshots of a database file that SQLite has open exclusively in WAL mode. After a
// checkpoint, the file holds the whole state and does not change until the next checkpoint, so it
// can be copied while checkpoints are postponed. A Source is not safe for concurrent use.
type Source struct {
	fs   durable.FS
	path string

	// file is opened on first use. Closing it would release SQLite's locks on the same file,
	// so it stays open until SQLite has closed the database.
	file durable.File
	copy *FileCopy // the latest copy, or nil
}

// NewSource returns the Source for the database at path. It does no I/O.
func NewSource(fsys durable.FS, path string) *Source { return &Source{fs: fsys, path: path} }

// Copy starts copying the database to the named file. It returns the copy and the database's size.
// The caller must have just run a checkpoint, and no other copy may be in progress. The copy fails at
// the first damaged page.
func (s *Source) Copy(name string) (*FileCopy, int64, error) {
	pages, err := s.Pages()
	if err != nil {
		return nil, 0, err
	}
	s.copy, err = StartCopy(s.fs, pages, pages.Size, name)
	return s.copy, pages.Size, err
}

// Pages returns a reader that verifies the database file. It is valid until the next checkpoint.
func (s *Source) Pages() (pagesum.Reader, error) {
	// An open file stays readable after it has been deleted, but would be gone after a restart.
	if _, err := s.fs.Stat(s.path); errors.Is(err, fs.ErrNotExist) {
		return pagesum.Reader{}, damage.Mark(fmt.Errorf("the database %s is missing", s.path))
	}
	if s.file == nil {
		f, err := s.fs.Open(s.path, os.O_RDONLY, 0)
		if err != nil {
			return pagesum.Reader{}, err
		}
		s.file = f
	}
	size, err := s.file.Size()
	if err != nil {
		return pagesum.Reader{}, err
	}
	if size == 0 {
		return pagesum.Reader{}, damage.Mark(fmt.Errorf("the database %s is empty", s.path))
	}
	return pagesum.Reader{File: s.file, Size: size}, nil
}

// Copying reports whether the file is being read. While it is, SQLite must not checkpoint.
func (s *Source) Copying() bool { return s.copy != nil && s.copy.Copying() }

// Stop cancels a copy in progress.
func (s *Source) Stop() {
	if s.copy != nil {
		s.copy.Stop()
	}
}

// LogSize returns the size of the write-ahead log in bytes, or 0 if there is none.
func (s *Source) LogSize() int64 {
	st, err := s.fs.Stat(s.path + "-wal")
	if err != nil {
		return 0
	}
	return st.Size()
}

// SyncLog writes the write-ahead log to stable storage, to keep changes durable while checkpoints
// are postponed. Opening and closing the WAL file is safe, because SQLite holds no lock on it.
func (s *Source) SyncLog() error {
	f, err := s.fs.Open(s.path+"-wal", os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // nothing has been written since SQLite opened the database
	}
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close(), s.fs.SyncDir(filepath.Dir(s.path)))
}

// Close must be called after Stop, once SQLite has closed the database.
func (s *Source) Close() {
	if s.file != nil {
		s.file.Close() // read-only, so the error does not matter
		s.file = nil
	}
}

// A Stream splits a snapshot into chunks. It is not safe for concurrent use.
type Stream struct {
	id       uint64
	size     int64
	head     []byte
	database *FileCopy
	offsets  [3]int64    // offsets of the database, the pieces and the trailer
	pieces   io.ReaderAt // nil if there are none
}

// NewStream returns a stream that contains the database, whose copy may be unfinished, and then the
// pieces (external data such as message bodies), each with its header. The caller still owns both.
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

// readAt reads from the given offset, and stops at the end of the current section of the stream.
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

// part reads from one section of the stream into p, up to the given number of remaining bytes.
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
