package damage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/covey-mail/covey/internal/durable"
)

// Suffix ends the name of a database that has been set aside.
const Suffix = ".damaged"

// SetAside renames a closed database, replacing any that was set aside before, and deletes its write-ahead
// log. It may be repeated after an error or a crash.
func SetAside(fsys durable.FS, path string) error {
	if err := fsys.Remove(path + "-wal"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("set the damaged database aside: %w", err)
	}
	if err := fsys.Rename(path, path+Suffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("set the damaged database aside: %w", err)
	}
	return fsys.SyncDir(filepath.Dir(path))
}
