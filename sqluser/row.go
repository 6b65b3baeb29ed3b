package sqluser

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"modernc.org/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/password"
)

// A row has texts by the names of their columns, in lower case. What is NULL is not there.
type row map[string]string

// An answer is what a query gave.
type answer struct {
	columns map[string]bool
	rows    []row
}

// Result codes of SQLite (sqlite3.h), without what the higher bits add.
const (
	sqliteReadOnly   = 8
	sqliteCannotOpen = 14
)

// A queryError is the fault of a query or of the database, and not of one row.
type queryError struct {
	name string // of the query
	err  error
}

func (e *queryError) Error() string {
	if errors.Is(e.err, context.DeadlineExceeded) {
		return fmt.Sprintf("the database does not answer within %v", answerTime)
	}
	var file *sqlite.Error
	if errors.As(e.err, &file) && (file.Code()&0xff == sqliteReadOnly || file.Code()&0xff == sqliteCannotOpen) {
		return fmt.Sprintf("query %s: %v: this node's user has to read the file, and one in WAL mode opens only where that user may write beside it: PRAGMA journal_mode = DELETE ends that", e.name, e.err)
	}
	return fmt.Sprintf("query %s: %v", e.name, e.err)
}

// Unwrap returns the driver's error.
func (e *queryError) Unwrap() error { return e.err }

// query runs a named query. More than most rows are an error. An address that the database's
// character set cannot represent matches no row.
func (d *database) query(ctx context.Context, name string, addr covey.Address, most int) (answer, error) {
	a, err := d.run(ctx, name, addr, most)
	// For an ASCII address the same error codes mean that the query itself is wrong. Reporting
	// "no such row" then would withdraw every account.
	if isCharsetError(err) && !isASCII(addr.Local+addr.Domain) {
		return answer{}, nil
	}
	return a, err
}

func (d *database) run(ctx context.Context, name string, addr covey.Address, most int) (answer, error) {
	a := answer{columns: make(map[string]bool)}
	s := d.statements[name]
	if s.sql == "" {
		return a, nil
	}
	args := make([]any, len(s.args))
	for i, p := range s.args {
		args[i] = p.value(addr)
	}
	rows, err := d.pool.QueryContext(ctx, s.sql, args...)
	if err != nil {
		return a, &queryError{name, err}
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return a, &queryError{name, err}
	}
	values, into := make([]any, len(columns)), make([]any, len(columns))
	for i, c := range columns {
		columns[i], into[i] = strings.ToLower(c), &values[i]
		a.columns[columns[i]] = true
	}
	for rows.Next() {
		if len(a.rows) == most {
			return a, covey.Errorf(covey.Limit, "query %s gives more than %d rows", name, most)
		}
		if err := rows.Scan(into...); err != nil {
			return a, &queryError{name, err}
		}
		r := make(row, len(columns))
		for i, v := range values {
			if v != nil {
				r[columns[i]] = text(v)
				if columns[i] != "password" { // columns of fixed length end with blanks, imported files with a line end
					r[columns[i]] = strings.TrimSpace(r[columns[i]])
				}
			}
		}
		a.rows = append(a.rows, r)
	}
	if err := rows.Err(); err != nil {
		return a, &queryError{name, err}
	}
	return a, nil
}

// needs returns what is wrong with a query that lacks a column.
func (a answer) needs(name, column string) error {
	if len(a.columns) == 0 || a.columns[column] {
		return nil
	}
	return &queryError{name, covey.Errorf(covey.Invalid, "no column is named %s: write SELECT … AS %s", column, column)}
}

// text returns a value as drivers give it as text.
func text(v any) string {
	switch v := v.(type) {
	case string:
		return v
	case []byte:
		return string(v)
	case time.Time:
		return v.Format(time.RFC3339)
	}
	return fmt.Sprint(v)
}

// yes returns the truth of a column, as databases write it. What is not there is otherwise.
func (r row) yes(column string, otherwise bool) (bool, error) {
	v, ok := r[column]
	if !ok {
		return otherwise, nil
	}
	switch strings.ToLower(strings.TrimSpace(v)) {
	case "1", "t", "true", "y", "yes", "on", "\x01":
		return true, nil
	case "0", "f", "false", "n", "no", "off", "", "\x00":
		return false, nil
	}
	if n, err := strconv.ParseFloat(v, 64); err == nil {
		return n != 0, nil
	}
	return false, covey.Errorf(covey.Invalid, "%s is %.40q: want true or false, or a number", column, v)
}

// isFor reports whether a row belongs to the address that was looked up. A database that compares
// loosely may return the rows of others.
func (r row) isFor(addr covey.Address) bool {
	for _, c := range []struct{ column, want string }{
		{"address", byAddress.value(addr).(string)}, {"local", addr.Local}, {"domain", addr.Domain},
	} {
		if is, ok := r[c.column]; ok && (covey.Address{Local: is}).Key().Local != c.want {
			return false
		}
	}
	return true
}

// active reports whether a row belongs to the address and is not switched off.
func (r row) active(addr covey.Address) (bool, error) {
	if !r.isFor(addr) {
		return false, nil
	}
	for _, column := range []string{"active", "domain_active"} {
		if on, err := r.yes(column, true); err != nil || !on {
			return false, err
		}
	}
	return true, nil
}

// quota returns the account's quota in bytes. One below zero is none, as those programs have it.
func (r row) quota() (int64, error) {
	v := r["quota"]
	if v == "" {
		return directory.DefaultQuota, nil
	}
	if n, err := strconv.ParseInt(v, 10, 64); err == nil {
		return max(n, 0), nil
	}
	n, err := strconv.ParseFloat(v, 64) // 1073741824.00
	if err != nil || math.IsNaN(n) || n >= math.MaxInt64 {
		return 0, covey.Errorf(covey.Invalid, "quota is %.40q: want a number of octets", v)
	}
	return int64(max(n, 0)), nil
}

// verifiableSecret is secret, but returns an error for a malformed hash.
func verifiableSecret(value, scheme string) (string, error) {
	s, err := secret(value, scheme)
	if _, _, clear := password.Split(s); err != nil || clear {
		return s, err
	}
	if err := password.Check(s); err != nil {
		return "", err
	}
	return s, nil
}

// secret returns what a password is verified against as the directory takes it. Blanks around
// it are part of one in clear alone, and a line end of none.
func secret(value, scheme string) (string, error) {
	s, err := scheming(strings.TrimSpace(value), scheme)
	if _, _, clear := password.Split(s); clear {
		return scheming(strings.TrimRight(value, "\r\n"), scheme)
	}
	return s, err
}

// scheming returns a password with {SCHEME} in front. Without one it is of the setting's scheme,
// or a hash that says itself what it is.
func scheming(value, scheme string) (string, error) {
	if value == "" {
		return "", nil
	}
	if named, _, _ := password.Split(value); named != "" && password.Knows(named) {
		return value, nil
	}
	if scheme != "" {
		s := "{" + scheme + "}" + value
		if _, _, clear := password.Split(s); clear || password.Check(s) == nil {
			return s, nil
		}
	}
	switch {
	case strings.HasPrefix(value, "$argon2id$"):
		return "{ARGON2ID}" + value, nil
	case strings.HasPrefix(value, "$argon2i$"):
		return "{ARGON2I}" + value, nil
	case strings.HasPrefix(value, "$"):
		return "{CRYPT}" + value, nil
	case strings.HasPrefix(value, "{"):
		return "", password.Check(value)
	case scheme != "":
		return "", password.Check("{" + scheme + "}" + value)
	}
	return "", covey.Errorf(covey.Invalid, `the password does not say how it was hashed: set scheme = "…" to what the other programs have as their default`)
}
