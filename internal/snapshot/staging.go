package snapshot

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
)

// stageSlack is the disk space that a snapshot must leave free, on both the sender and the
// receiver.
const stageSlack = 64 << 20

// A Staging assembles a snapshot's database next to the database that it will replace. It is not
// safe for concurrent use.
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

// Write appends the next bytes of the database. It returns true after the last ones, when SQLite
// may open the file.
func (s *Staging) Write(p []byte) (complete bool, err error) {
	if _, err := s.file.WriteAt(p, s.written); durable.IsFull(err) {
		return false, covey.Errorf(covey.DiskFull, "%w", err)
	} else if err != nil {
		return false, err
	}
	if s.written += int64(len(p)); s.written < s.size {
		return false, nil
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
