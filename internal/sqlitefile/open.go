// Package sqlitefile opens SQLite databases by path, on the operating system's file system or on
// one that a test has registered with SQLite (package sqlitedisk). The caller is responsible for
// pragmas and schema.
//
// If a database has checksums (package pagesum), a wrapper around the VFS sets them on every write and
// verifies them on every read, also in the write-ahead log. Only one connection may use that log at a
// time. Other programs can read such a database, but any page that they write or checkpoint counts as
// damaged. A database without checksums is written exactly as plain SQLite writes it.
package sqlitefile

import (
	"net/url"
	"os"
	"path/filepath"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey/internal/durable"
)

// Create creates an empty database with mode 0600 if there is none at path. Left to SQLite, the
// database and its auxiliary files would be world-readable. The new file is durable only after an
// fsync of its directory.
func Create(fsys durable.FS, path string) error {
	f, err := fsys.Open(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	return f.Close()
}

// Open opens an existing database. vfs names the SQLite VFS; empty means the operating system's.
func Open(path, vfs string) (*sqlite.Conn, error) {
	name, err := uri(path, vfs, url.Values{})
	if err != nil {
		return nil, err
	}
	return sqlite.OpenConn(name, sqlite.OpenReadWrite, sqlite.OpenURI)
}

// OpenImmutable opens a database that is never written to, read-only, so that SQLite needs neither
// locks nor a write-ahead log.
func OpenImmutable(path, vfs string) (*sqlite.Conn, error) {
	name, err := uri(path, vfs, url.Values{"immutable": {"1"}})
	if err != nil {
		return nil, err
	}
	return sqlite.OpenConn(name, sqlite.OpenReadOnly, sqlite.OpenURI)
}

// uri returns the URI for a path, which may contain any byte but NUL.
func uri(path, vfs string, params url.Values) (string, error) {
	name, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	wrapper, err := wrapVFS(vfs)
	if err != nil {
		return "", err
	}
	params.Set("vfs", wrapper)
	u := url.URL{Scheme: "file", Path: name, RawQuery: params.Encode()}
	return u.String(), nil
}

// Abandon closes a connection without SQLite's usual final checkpoint. Use it after a disk error.
// After a failed fsync, the write-ahead log may not be on disk even if a later fsync succeeds, so a
// crash during a checkpoint could leave a half-updated database with no log to repair it.
func Abandon(conn *sqlite.Conn) error {
	// SQLite checks for an interrupt before it writes a page. The send below wakes the goroutine
	// that raises the interrupt, and Close waits for that goroutine.
	interrupt := make(chan struct{})
	conn.SetInterrupt(interrupt)
	interrupt <- struct{}{}
	return conn.Close()
}
