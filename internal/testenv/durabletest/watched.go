package durabletest

import (
	"os"

	"github.com/covey-mail/covey/internal/durable"
)

// Watched wraps a file system with hooks, so that a test can copy the files before each step or
// block a reader. Its fields must not change while it is in use.
type Watched struct {
	durable.FS
	Before func(op Op, name string) // optional; called before Rename, Remove, Allocate, Sync and SyncDir
	Read   func(name string)        // optional; called before each read
}

type watchedFile struct {
	durable.File
	w    *Watched
	name string
}

func (w *Watched) before(op Op, name string) {
	if w.Before != nil {
		w.Before(op, name)
	}
}

// Open implements durable.FS.
func (w *Watched) Open(name string, flag int, perm os.FileMode) (durable.File, error) {
	f, err := w.FS.Open(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return watchedFile{f, w, name}, nil
}

// Rename implements durable.FS.
func (w *Watched) Rename(oldname, newname string) error {
	w.before(Rename, oldname)
	return w.FS.Rename(oldname, newname)
}

// Remove implements durable.FS.
func (w *Watched) Remove(name string) error {
	w.before(Remove, name)
	return w.FS.Remove(name)
}

// SyncDir implements durable.FS.
func (w *Watched) SyncDir(name string) error {
	w.before(SyncDir, name)
	return w.FS.SyncDir(name)
}

func (f watchedFile) Sync() error {
	f.w.before(Sync, f.name)
	return f.File.Sync()
}

func (f watchedFile) Allocate(size int64) error {
	f.w.before(Allocate, f.name)
	return f.File.Allocate(size)
}

func (f watchedFile) ReadAt(p []byte, off int64) (int, error) {
	if f.w.Read != nil {
		f.w.Read(f.name)
	}
	return f.File.ReadAt(p, off)
}
