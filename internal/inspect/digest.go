package inspect

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"zombiezen.com/go/sqlite"
	"zombiezen.com/go/sqlite/sqlitex"
)

// A Digest summarizes the replicated state of a database. Nodes exchange it as JSON.
type Digest struct {
	Version int               `json:"version"` // of the Definition
	Index   uint64            `json:"index"`   // of the last command applied
	History uint64            `json:"history"` // the running hash
	Parts   map[string]string `json:"parts"`   // the sum of each part, by name
}

// Sum combines the parts. It leaves out the index and the history, so it stays the same until the
// contents change.
func (d Digest) Sum() string {
	h := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(d.Parts)) {
		fmt.Fprintf(h, "%s=%s\n", name, d.Parts[name])
	}
	return fmt.Sprintf("%x", h.Sum(nil)[:16])
}

// A Definition describes the logical state of a database as sets of rows. A new layout changes only
// how those rows are read. If the rows themselves change, Version must change too.
type Definition struct {
	Version int
	Parts   []Part
}

// A Part is one kind of logical row.
type Part struct {
	Name string
	Read func(*sqlite.Conn, *Rows) error
}

// Sum reads the rows of the part and returns their sum.
func (p Part) Sum(conn *sqlite.Conn) (string, error) {
	var rows Rows
	err := p.Read(conn, &rows)
	return fmt.Sprintf("%016x%016x", rows.sum[0], rows.sum[1]), err
}

// Select returns a part that consists of the rows of a query.
func Select(name, sql string) Part { return Decoded(name, sql, nil) }

// Decoded is like Select, but passes the last column through canonical, which removes what is local
// to the node from an encoded value.
func Decoded(name, sql string, canonical func([]byte) ([]byte, error)) Part {
	return Part{name, func(conn *sqlite.Conn, rows *Rows) error {
		return sqlitex.ExecuteTransient(conn, sql, &sqlitex.ExecOptions{ResultFunc: func(q *sqlite.Stmt) error {
			return rows.scan(q, canonical)
		}})
	}}
}

// Digest computes the digest of a copy.
func (def Definition) Digest(c *Copy) (Digest, error) {
	d := Digest{Version: def.Version, Parts: map[string]string{}}
	err := c.Read(func(_ context.Context, conn *sqlite.Conn) error {
		for _, part := range def.Parts {
			sum, err := part.Sum(conn)
			if err != nil {
				return fmt.Errorf("read %s: %w", part.Name, err)
			}
			d.Parts[part.Name] = sum
		}
		return sqlitex.ExecuteTransient(conn, "SELECT applied, hash FROM meta", &sqlitex.ExecOptions{ResultFunc: func(q *sqlite.Stmt) error {
			d.Index = uint64(q.ColumnInt64(0))
			d.History = uint64(q.ColumnInt64(1))
			return nil
		}})
	})
	return d, err
}

// Rows adds up the hashes of rows. The sum does not depend on their order, so each table is read in
// the order in which it is stored, without sorting. Unlike with XOR, duplicates do not cancel out.
//
// NULL, 0 and the empty string are the same value, as they are to the state machines: a column that
// a migration added is NULL where a new database has 0.
type Rows struct {
	sum    [2]uint64
	row    []byte // the values so far
	column []byte // buffer for scan
}

// Tags of the values in a row.
const (
	tagZero = iota
	tagInt
	tagBytes
)

// Int adds a number to the current row.
func (r *Rows) Int(v int64) {
	if v == 0 {
		r.row = append(r.row, tagZero)
		return
	}
	r.row = binary.AppendVarint(append(r.row, tagInt), v)
}

// Bytes adds a text or a blob to the current row.
func (r *Rows) Bytes(v []byte) {
	if len(v) == 0 {
		r.row = append(r.row, tagZero)
		return
	}
	r.row = binary.AppendUvarint(append(r.row, tagBytes), uint64(len(v)))
	r.row = append(r.row, v...)
}

// End ends the current row.
func (r *Rows) End() {
	hash := sha256.Sum256(r.row)
	r.sum[0] += binary.LittleEndian.Uint64(hash[:])
	r.sum[1] += binary.LittleEndian.Uint64(hash[8:])
	r.row = r.row[:0]
}

// scan adds the current row of q; see Decoded.
func (r *Rows) scan(q *sqlite.Stmt, canonical func([]byte) ([]byte, error)) error {
	columns := q.ColumnCount()
	for i := range columns {
		if q.ColumnType(i) == sqlite.TypeInteger {
			r.Int(q.ColumnInt64(i))
			continue
		}
		size := q.ColumnLen(i)
		r.column = slices.Grow(r.column[:0], size)[:size]
		q.ColumnBytes(i, r.column)
		if canonical == nil || i < columns-1 {
			r.Bytes(r.column)
			continue
		}
		value, err := canonical(r.column)
		if err != nil {
			return err
		}
		r.Bytes(value)
	}
	r.End()
	return nil
}
