package sqlitefile

import (
	"errors"
	"io/fs"
	"os"

	"zombiezen.com/go/sqlite"
	"zombiezen.com/go/sqlite/sqlitex"

	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/sqlitefile/pagesum"
)

// CreateChecksummed is like Create, but a new database has checksums. An existing one is left as it is.
func CreateChecksummed(fsys durable.FS, path string) error {
	info, err := fsys.Stat(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err == nil && info.Size() > 0 {
		return nil
	}
	// Use a temporary name, because a page that a crash has torn would count as damage.
	v := Vacuum{FS: fsys, Path: path}
	if err := writeEmptyDatabase(fsys, v.temp()); err != nil {
		return errors.Join(classifyFull(err), v.Discard())
	}
	return v.Replace()
}

func writeEmptyDatabase(fsys durable.FS, path string) error {
	f, err := fsys.Open(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if _, err := f.WriteAt(pagesum.EmptyDatabase(), 0); err != nil {
		return errors.Join(err, f.Close())
	}
	return errors.Join(f.Sync(), f.Close())
}

// Checksummed reports whether a database has checksums. It reads only page 1, which is usually cached.
func Checksummed(conn *sqlite.Conn) (bool, error) {
	var header [pagesum.HeaderSize]byte
	err := sqlitex.Execute(conn, "SELECT data FROM sqlite_dbpage WHERE pgno = 1", &sqlitex.ExecOptions{ResultFunc: func(row *sqlite.Stmt) error {
		row.ColumnBytes(0, header[:])
		return nil
	}})
	if err != nil {
		return false, Classify(err)
	}
	return pagesum.FormatOf(header[:]) == pagesum.Checksummed, nil
}
