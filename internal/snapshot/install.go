package snapshot

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey/internal/durable"
)

// Suffixes of files next to a database. Copies and staged files are deleted after a crash. A file
// with installSuffix is a complete, durable database that must replace the old one. Once its name
// is on stable storage it is the current state, and the next process to open the database completes
// the install.
const (
	copySuffix    = ".copy" // followed by a number; read by another node
	stagedSuffix  = ".restore"
	installSuffix = ".install"
)

// sidecars lists the suffixes of SQLite's auxiliary files. Stale ones would corrupt a new database.
var sidecars = []string{"-wal", "-shm", "-journal"}

// CopyName returns the file name of the nth copy of the database at path.
func CopyName(path string, n uint64) string { return path + copySuffix + strconv.FormatUint(n, 10) }

// StagedName returns the file name under which a snapshot for path is assembled.
func StagedName(path string) string { return path + stagedSuffix }

// Commit makes the staged snapshot for path the current state: once it returns nil, Recover will
// move it to path even after a crash. The staged file must be closed and on stable storage. After
// an error the outcome is unknown, and neither database may be written to again.
func Commit(fsys durable.FS, path string) error {
	if err := fsys.Rename(path+stagedSuffix, path+installSuffix); err != nil {
		return fmt.Errorf("install %s: %w", path, err)
	}
	if err := fsys.SyncDir(filepath.Dir(path)); err != nil {
		return fmt.Errorf("install %s: %w", path, err)
	}
	return nil
}

// Finish replaces the database at path, which must be closed, with the committed snapshot. It does
// nothing if there is none.
func Finish(fsys durable.FS, path string) error {
	_, err := fsys.Stat(path + installSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = finish(fsys, path)
	}
	if err != nil {
		return fmt.Errorf("finish installing %s: %w", path, err)
	}
	return nil
}

func finish(fsys durable.FS, path string) error {
	// The old write-ahead log must be gone before the new database appears.
	if err := removeAll(fsys, path, sidecars); err != nil {
		return err
	}
	if err := fsys.SyncDir(filepath.Dir(path)); err != nil {
		return err
	}
	if err := fsys.Rename(path+installSuffix, path); err != nil {
		return err
	}
	return fsys.SyncDir(filepath.Dir(path))
}

// DropStaged removes the staged files for path.
func DropStaged(fsys durable.FS, path string) error {
	return removeAll(fsys, path+stagedSuffix, append([]string{""}, sidecars...))
}

func removeAll(fsys durable.FS, path string, suffixes []string) error {
	var errs []error
	for _, s := range suffixes {
		if err := fsys.Remove(path + s); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// Recover must be called before the database at path is opened. It finishes an interrupted install
// and removes leftover snapshot files. entries is the result of ReadDir for path's directory, which
// callers that open many databases can reuse; if it is nil, Recover reads the directory.
func Recover(fsys durable.FS, path string, entries []os.DirEntry) error {
	if err := Finish(fsys, path); err != nil {
		return err
	}
	if entries == nil {
		var err error
		if entries, err = fsys.ReadDir(filepath.Dir(path)); err != nil {
			return err
		}
	}
	base := filepath.Base(path)
	first, _ := slices.BinarySearchFunc(entries, base, func(f os.DirEntry, name string) int { return strings.Compare(f.Name(), name) })
	for _, f := range entries[first:] {
		rest, ours := strings.CutPrefix(f.Name(), base)
		if !ours {
			break
		}
		if strings.HasPrefix(rest, copySuffix) || strings.HasPrefix(rest, stagedSuffix) {
			err := fsys.Remove(filepath.Join(filepath.Dir(path), f.Name()))
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return nil
}
