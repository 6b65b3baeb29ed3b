package snapshot

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/covey-mail/covey/internal/durable"
)

// A Source makes snapshots of a database file that SQLite has open exclusively in WAL mode. After a
// checkpoint, the file holds the whole state and does not change until the next one, so it can be
// copied while checkpoints are postponed. A Source is not safe for concurrent use.
type Source struct {
	fs   durable.FS
	path string

	// file is opened for the first copy. Closing it would release SQLite's locks on the same file,
	// so it stays open until SQLite has closed the database.
	file durable.File
	copy *FileCopy // the latest copy, or nil
}

// NewSource returns the Source for the database at path. It does no I/O.
func NewSource(fsys durable.FS, path string) *Source { return &Source{fs: fsys, path: path} }

// Copy starts copying the file to name, and also returns the file's size. The caller must have just
// made a checkpoint, and no other copy may be in progress.
func (s *Source) Copy(name string) (*FileCopy, int64, error) {
	if s.file == nil {
		f, err := s.fs.Open(s.path, os.O_RDONLY, 0)
		if err != nil {
			return nil, 0, err
		}
		s.file = f
	}
	size, err := s.file.Size()
	if err != nil {
		return nil, 0, err
	}
	s.copy, err = StartCopy(s.fs, s.file, size, name)
	return s.copy, size, err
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

// SyncLog writes the write-ahead log to stable storage, which substitutes for a checkpoint while
// those are postponed. SQLite holds no lock on that file, so it is safe to open and close it.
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
