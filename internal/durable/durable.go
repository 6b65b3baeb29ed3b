// Package durable implements Covey's rules for stable storage. It defines a file system interface,
// so that tests can inject crashes and errors, and the sequences of write, fsync, rename and
// directory fsync that make a change survive a power failure.
//
// It knows no file formats. A caller that gets an error from Sync must stop writing to that file:
// the kernel may have dropped the dirty pages, and a second Sync would report success for data that
// is not on disk.
//
// Package durabletest provides an in-memory file system that loses unsynced data.
package durable

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/covey-mail/covey"
)

// An FS is a file system. It is safe for concurrent use. Its errors wrap those of package os, so
// checks such as errors.Is(err, fs.ErrNotExist) work.
type FS interface {
	// Open opens a file with the flags of os.OpenFile. A new file is durable only after SyncDir of
	// its directory.
	Open(name string, flag int, perm os.FileMode) (File, error)

	// Rename atomically replaces newname with oldname. The change is durable only after SyncDir;
	// until then a crash may leave either state.
	Rename(oldname, newname string) error

	// Remove unlinks a file. The change is durable only after SyncDir.
	Remove(name string) error

	// MkdirAll creates a directory and its parents. They are durable when it returns.
	MkdirAll(name string, perm os.FileMode) error

	// ReadDir lists a directory, sorted by name.
	ReadDir(name string) ([]os.DirEntry, error)

	// Stat describes a file.
	Stat(name string) (os.FileInfo, error)

	// SyncDir makes all earlier creations, renames and removals in a directory durable.
	SyncDir(name string) error
}

// A File is an open file. It is safe for concurrent use. Close does not wait for calls in progress,
// and later calls return fs.ErrClosed.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer

	// Truncate sets the size. Any added bytes read as zeros.
	Truncate(size int64) error

	// Sync writes the file's contents and size to stable storage. After an error, the state of
	// everything written since the last successful Sync is unknown, and the file must not be
	// written again.
	Sync() error

	// Size returns the current size.
	Size() (int64, error)

	// Allocate extends the file to at least size bytes and, where the system supports it, reserves
	// the disk blocks, so that later writes within that size cannot hit a full disk. New bytes read
	// as zeros. If the disk is full, the error satisfies IsFull and the size is unchanged.
	Allocate(size int64) error
}

// IsFull reports whether err indicates exhausted resources: a full disk, an exceeded quota, a short
// write, or no free file descriptor. These conditions are temporary, and the operation can safely
// be retried.
func IsFull(err error) bool {
	for _, full := range []error{syscall.ENOSPC, syscall.EDQUOT, io.ErrShortWrite, syscall.EMFILE, syscall.ENFILE} {
		if errors.Is(err, full) {
			return true
		}
	}
	return false
}

// tempSuffix marks a file that WriteFile has not finished.
const tempSuffix = ".tmp"

// WriteFile atomically replaces a file's contents with data. When it returns nil, the contents and
// name are durable. After an error or a crash, the file has either the old or the new contents.
// Only one caller may write a given file at a time.
func WriteFile(fsys FS, name string, data []byte, perm os.FileMode) error {
	temp := name + tempSuffix
	if err := writeTemp(fsys, temp, data, perm); err != nil {
		// A leftover file is harmless, because the next call truncates it, but it wastes space on a
		// full disk.
		return errors.Join(fmt.Errorf("write %s: %w", name, err), removeIfExists(fsys, temp))
	}
	if err := fsys.Rename(temp, name); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	// Without the sync, a crash could restore the old file after WriteFile has reported success.
	if err := fsys.SyncDir(filepath.Dir(name)); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

func writeTemp(fsys FS, name string, data []byte, perm os.FileMode) error {
	f, err := fsys.Open(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, perm)
	if err != nil {
		return err
	}
	if _, err := f.WriteAt(data, 0); err != nil {
		return errors.Join(err, f.Close())
	}
	if err := f.Sync(); err != nil {
		return errors.Join(err, f.Close())
	}
	return f.Close()
}

func removeIfExists(fsys FS, name string) error {
	if err := fsys.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// ReadFile returns a file's contents. If the file has more than max bytes, ReadFile returns
// covey.TooBig without reading it.
func ReadFile(fsys FS, name string, max int64) ([]byte, error) {
	f, err := fsys.Open(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	if size > max {
		return nil, covey.Errorf(covey.TooBig, "read %s: %d bytes, at most %d are allowed", name, size, max)
	}
	data := make([]byte, size)
	if n, err := f.ReadAt(data, 0); n < len(data) {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return data, nil
}
