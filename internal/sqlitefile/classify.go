package sqlitefile

import (
	"fmt"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey/internal/damage"
)

// The result codes of a failed read. They are extended codes that SQLite does not know, so it only
// fails the statement. After any SQLITE_IOERR it would roll back the open transaction, and after a
// plain SQLITE_CORRUPT it would reject that transaction's writes and its commit.
const (
	resultBadPage    = int32(sqlite.ResultCorrupt) | 100<<8
	resultBadFrame   = int32(sqlite.ResultCorrupt) | 101<<8
	resultTruncated  = int32(sqlite.ResultCorrupt) | 102<<8
	resultUnreadable = int32(sqlite.ResultCorrupt) | 103<<8
)

// Classify explains and marks an error of SQLite that means that the database is damaged; see package
// damage. It returns any other error, and nil, unchanged. sqlite.ErrCode works on the result.
func Classify(err error) error {
	cause := damageCause(sqlite.ErrCode(err))
	if cause == "" || damage.Is(err) {
		return err
	}
	return damage.Mark(fmt.Errorf("%s: %w", cause, err))
}

func damageCause(code sqlite.ResultCode) string {
	switch int32(code) {
	case resultBadPage:
		return "a database page does not match its checksum"
	case resultBadFrame:
		return "a page in the database's write-ahead log does not match its checksum"
	case resultTruncated:
		return "the database is truncated"
	case resultUnreadable:
		return "the disk reported an I/O error while reading the database"
	}
	switch code.ToPrimary() {
	case sqlite.ResultCorrupt:
		return "the database is damaged"
	case sqlite.ResultNotADB:
		return "the database's header is damaged"
	}
	return ""
}
