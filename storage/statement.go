package storage

import (
	"zombiezen.com/go/sqlite"
)

// A statement is a prepared statement whose parameters are bound from left to right. Once its
// database has failed, it does nothing and returns no rows.
//
// In a WHERE or LIMIT clause, a parameter is always wrapped in an expression: ?+0 for a number, or
// concatenation with the empty string for text. The planner inspects the value of a bare parameter:
// always in LIMIT, and in WHERE because the modernc build of SQLite enables SQLITE_ENABLE_STAT4.
// SQLite then reparses the statement on every execution, which takes 40 µs instead of 1 µs.
type statement struct {
	d *database
	s *sqlite.Stmt // nil after an error
	n int          // number of parameters bound so far
}

// query prepares a read statement. The caller must read all its rows or call end.
func (d *database) query(sql string) statement {
	if d.err != nil {
		return statement{d: d}
	}
	s, err := d.conn.Prepare(sql)
	d.fail(err)
	if err != nil {
		s = nil
	}
	return statement{d: d, s: s}
}

// change prepares a write statement, beginning a transaction if none is open.
func (d *database) change(sql string) statement {
	d.wrote = true
	if !d.writing && d.err == nil {
		d.writing = true
		d.query("BEGIN IMMEDIATE").run()
	}
	return d.query(sql)
}

func (q statement) int(v int64) statement {
	q.n++
	if q.s != nil {
		q.s.BindInt64(q.n, v)
	}
	return q
}

// intOrNull binds v, or NULL if v is 0.
func (q statement) intOrNull(v uint64) statement {
	if v == 0 {
		return q.blob(nil)
	}
	return q.int(int64(v))
}

func (q statement) text(v string) statement {
	q.n++
	if q.s != nil {
		q.s.BindText(q.n, v)
	}
	return q
}

// blob binds v, or NULL if v is empty.
func (q statement) blob(v []byte) statement {
	q.n++
	switch {
	case q.s == nil:
	case len(v) == 0:
		q.s.BindNull(q.n)
	default:
		q.s.BindBytes(q.n, v)
	}
	return q
}

// row binds each column of another statement's current row, which must have no text.
func (q statement) row(from statement) statement {
	for col := range from.s.ColumnCount() {
		if from.s.ColumnType(col) == sqlite.TypeInteger {
			q = q.int(from.intAt(col))
		} else {
			q = q.blob(from.blobAt(col))
		}
	}
	return q
}

// next advances to the next row. It returns false at the end and after an error.
func (q statement) next() bool {
	if q.s == nil || q.d.err != nil {
		return false
	}
	row, err := q.s.Step()
	if err != nil {
		q.d.fail(err)
		return false
	}
	return row
}

// run executes the statement and ignores any rows.
func (q statement) run() {
	q.next()
	q.end()
}

// count executes the statement and returns the number of rows that it changed, or 0 after an error.
func (q statement) count() int {
	if q.run(); q.d.err != nil {
		return 0
	}
	return q.d.conn.Changes()
}

// insert executes the statement and returns the ID of the new row, or 0 after an error.
func (q statement) insert() int64 {
	if q.count() == 0 {
		return 0
	}
	return q.d.conn.LastInsertRowID()
}

// end resets the statement for reuse without reading its remaining rows.
func (q statement) end() {
	if q.s != nil {
		q.s.Reset() // ignore the error, which statement.next has already recorded
	}
}

// scalar returns the integer in the statement's only row, or 0 if there is no row.
func (q statement) scalar() int64 {
	var v int64
	if q.next() {
		v = q.intAt(0)
	}
	q.end()
	return v
}

func (q statement) intAt(col int) int64 { return q.s.ColumnInt64(col) }

func (q statement) textAt(col int) string { return q.s.ColumnText(col) }

// blobAt returns a copy of a column's bytes, or nil for NULL.
func (q statement) blobAt(col int) []byte {
	n := q.s.ColumnLen(col)
	if n == 0 {
		return nil
	}
	b := make([]byte, n)
	q.s.ColumnBytes(col, b)
	return b
}
