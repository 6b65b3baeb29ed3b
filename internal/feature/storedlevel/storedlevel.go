// Package storedlevel keeps a version from using a directory database whose cluster level is too high
// for it. It reads databases of later formats too, so those must keep the columns meta.level,
// node.level and node.version.
package storedlevel

import (
	"zombiezen.com/go/sqlite"
	"zombiezen.com/go/sqlite/sqlitex"

	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/snapshot"
	"github.com/covey-mail/covey/internal/sqlitefile"
)

// Check returns feature.ErrTooNew if the database has a level above the supported one. It returns nil for
// an empty or unreadable database, which the code that loads it can explain better.
func Check(conn *sqlite.Conn, supported uint32) error {
	const query = "SELECT level, (SELECT version FROM node WHERE node.level >= meta.level ORDER BY node.level LIMIT 1) FROM meta"
	var tooNew error
	_ = sqlitex.ExecuteTransient(conn, query, &sqlitex.ExecOptions{ResultFunc: func(row *sqlite.Stmt) error {
		tooNew = feature.CheckSupport(supported, uint32(row.ColumnInt64(0)), row.ColumnText(1))
		return nil
	}})
	return tooNew
}

// CheckFile is Check for a database that is not open, and may be missing. Call it before reading any other
// data of the node, because a newer format can look like corruption. vfs is SQLite's name for fs.
func CheckFile(fs durable.FS, vfs, path string, supported uint32) error {
	// While a snapshot is half installed, the database and its write-ahead log may not belong together.
	if snapshot.Finish(fs, path) != nil {
		return nil
	}
	conn, err := sqlitefile.Open(path, vfs)
	if err != nil {
		return nil
	}
	defer sqlitefile.Abandon(conn)
	// In this mode, the write-ahead log needs no shared memory file.
	if sqlitex.ExecuteTransient(conn, "PRAGMA locking_mode=EXCLUSIVE", nil) != nil {
		return nil
	}
	return Check(conn, supported)
}
