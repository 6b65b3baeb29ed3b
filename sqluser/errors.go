package sqluser

import (
	"errors"
	"slices"
	"strings"
	"unicode"

	mysqldriver "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"
	"modernc.org/sqlite"
)

// isCharsetError reports whether the database could not convert a value to a column's character set.
func isCharsetError(err error) bool {
	// 1267, 1270, 1271: illegal mix of collations. 1300, 1366: invalid string. 3854, 3988: MySQL 8
	// cannot convert. 22P05: untranslatable_character. 22021: character_not_in_repertoire.
	return hasCode(err, []uint16{1267, 1270, 1271, 1300, 1366, 3854, 3988}, []string{"22P05", "22021"})
}

// isMissingTable reports whether a query names a table that does not exist.
func isMissingTable(err error) bool {
	if file := (*sqlite.Error)(nil); errors.As(err, &file) { // SQLite has no specific code for this
		return strings.Contains(file.Error(), "no such table")
	}
	return hasCode(err, []uint16{1146}, []string{"42P01"})
}

func hasCode(err error, mysqlCodes []uint16, postgresCodes []string) bool {
	var my *mysqldriver.MySQLError
	var pg *pgconn.PgError
	return errors.As(err, &my) && slices.Contains(mysqlCodes, my.Number) || errors.As(err, &pg) && slices.Contains(postgresCodes, pg.Code)
}

func isASCII(s string) bool {
	return !strings.ContainsFunc(s, func(c rune) bool { return c > unicode.MaxASCII })
}
