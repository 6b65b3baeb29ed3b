package sqlitefile

import (
	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey/internal/damage"
)

// Classify marks an error of SQLite that means a damaged file, and returns any other error unchanged.
func Classify(err error) error {
	code := sqlite.ErrCode(err)
	if code.ToPrimary() == sqlite.ResultCorrupt || code == sqlite.ResultNotADB || code == sqlite.ResultIOErrRead {
		return damage.Mark(err)
	}
	return err
}
