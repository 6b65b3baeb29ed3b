// Package inspecttest has the tests that every inspect.Database and inspect.Definition must pass.
package inspecttest

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"zombiezen.com/go/sqlite"
	"zombiezen.com/go/sqlite/sqlitex"

	"github.com/covey-mail/covey/internal/inspect"
)

// Fits implements inspect.Request.Fits for a disk that is never full.
func Fits(int64) bool { return true }

// Reserve reserves a copy, which is closed when the test ends.
func Reserve(t testing.TB, db inspect.Database, marker []byte) *inspect.Copy {
	t.Helper()
	c, err := db.Reserve(context.Background(), inspect.Request{Marker: marker, Fits: Fits})
	must(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// Digest checks the current state of db, and returns its digest.
func Digest(t testing.TB, db inspect.Database) inspect.Digest {
	t.Helper()
	c := Reserve(t, db, nil)
	defer c.Close()
	found, err := db.Check(c)
	must(t, errors.Join(append(found, err)...))
	d, err := db.Digest(c)
	must(t, err)
	return d
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A Schema describes how a digest covers a database. Columns are named "table.column".
type Schema struct {
	SQL      string               // creates the tables
	Excluded map[string]string    // the reason for each column that is left out
	Values   map[string][2]string // two SQL values for each column that cannot hold arbitrary ones
}

// Covers puts one row in each table, and checks that changing a column changes the digest unless the
// column is excluded.
func Covers(t *testing.T, def inspect.Definition, schema Schema) {
	conn, err := sqlite.OpenConn(filepath.Join(t.TempDir(), "db"), sqlite.OpenReadWrite, sqlite.OpenCreate)
	must(t, err)
	defer conn.Close()
	exec := func(format string, args ...any) {
		must(t, sqlitex.ExecuteScript(conn, fmt.Sprintf(format, args...), nil))
	}
	must(t, sqlitex.ExecuteTransient(conn, "BEGIN", nil))
	exec("PRAGMA ignore_check_constraints = ON; %s", schema.SQL)

	values := map[string][2]string{}
	rows := map[string][]string{}
	const columns = `SELECT t.name, c.name, c.type FROM sqlite_schema AS t, pragma_table_info(t.name) AS c
		WHERE t.type = 'table' ORDER BY c.cid`
	must(t, sqlitex.ExecuteTransient(conn, columns, &sqlitex.ExecOptions{ResultFunc: func(q *sqlite.Stmt) error {
		table := q.ColumnText(0)
		name := table + "." + q.ColumnText(1)
		pair, ok := schema.Values[name]
		if !ok {
			pair = map[string][2]string{"INTEGER": {"2", "3"}, "TEXT": {"'a'", "'b'"}, "BLOB": {"x'0001'", "x'0002'"}}[q.ColumnText(2)]
		}
		values[name] = pair
		rows[table] = append(rows[table], pair[0])
		return nil
	}}))
	for table, row := range rows {
		exec("DELETE FROM %s; INSERT INTO %[1]s VALUES (%s)", table, strings.Join(row, ", "))
	}
	before, err := sums(conn, def)
	must(t, err)
	for name, pair := range values {
		table, column, _ := strings.Cut(name, ".")
		exec("UPDATE %s SET %s = %s", table, column, pair[1])
		after, err := sums(conn, def)
		covered := err != nil || !slices.Equal(before, after)
		switch reason := schema.Excluded[name]; {
		case !covered && reason == "":
			t.Errorf("%s is neither covered by the digest nor excluded with a reason", name)
		case covered && reason != "":
			t.Errorf("%s changes the digest, but is excluded: %s", name, reason)
		}
		exec("UPDATE %s SET %s = %s", table, column, pair[0])
	}
	for name := range schema.Excluded {
		if _, ok := values[name]; !ok {
			t.Errorf("%s is excluded, but does not exist", name)
		}
	}
}

func sums(conn *sqlite.Conn, def inspect.Definition) (list []string, err error) {
	for _, part := range def.Parts {
		sum, err := part.Sum(conn)
		if err != nil {
			return nil, err
		}
		list = append(list, sum)
	}
	return list, nil
}
