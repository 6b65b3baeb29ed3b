package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// A listing prints a list of any length page by page, so that neither the node nor the command
// holds more than one page in memory. The whole list is buffered only if it must be sorted
// differently.
type listing[T any] struct {
	op      ops.Op[admin.Page, []T]
	name    func(T) string // returns the cursor for the next page
	heading string
	rows    func([]T) [][]string
	order   func(a, b T) int // nil keeps the node's order, by name
	skip    func(T) bool     // selects items to leave out; may be nil
}

// print prints all items whose names start with prefix.
func (l listing[T]) print(ctx context.Context, io stdio, f dataFlags, prefix string) error {
	const limit = 1000
	client, err := f.client()
	if err != nil {
		return err
	}
	defer client.Close()
	list, table := jsonList{out: io.out}, columns{out: io.out}
	var buffered []T
	for after, started, more := "", false, true; more; {
		page, err := l.op.Call(ctx, client, admin.Page{Prefix: prefix, After: after, Limit: limit})
		if err != nil {
			return err
		}
		if more = len(page) == limit; more {
			after = l.name(page[len(page)-1])
		}
		if l.skip != nil {
			page = slices.DeleteFunc(page, l.skip)
		}
		if l.order != nil {
			if buffered = append(buffered, page...); more {
				continue
			}
			slices.SortStableFunc(buffered, l.order)
			page = buffered
		}
		rows := l.rows(page)
		if !started {
			started, rows = true, append([][]string{strings.Fields(strings.ToUpper(l.heading))}, rows...)
		}
		if f.JSON {
			err = addAll(&list, page)
		} else {
			err = table.print(rows)
		}
		if err != nil {
			return err
		}
	}
	if f.JSON {
		return list.end()
	}
	return nil
}

// columns prints a table like stdio.table, but incrementally. Each column is as wide as its longest
// cell so far.
type columns struct {
	out    io.Writer
	widths []int
}

func (c *columns) print(rows [][]string) error {
	for _, r := range rows {
		c.widths = append(c.widths, make([]int, max(0, len(r)-len(c.widths)))...)
		for i, cell := range r {
			cell = oneLine(cell)
			r[i] = cell
			c.widths[i] = max(c.widths[i], utf8.RuneCountInString(cell))
		}
	}
	var page bytes.Buffer
	for _, r := range rows {
		for i, cell := range r[:len(r)-1] {
			fmt.Fprintf(&page, "%-*s  ", c.widths[i], cell)
		}
		fmt.Fprintln(&page, r[len(r)-1])
	}
	_, err := page.WriteTo(c.out)
	return err
}

// A jsonList writes a JSON array one element at a time, in the same format as stdio.json.
type jsonList struct {
	out     io.Writer
	started bool
}

func addAll[T any](l *jsonList, page []T) error {
	for _, item := range page {
		if err := l.add(item); err != nil {
			return err
		}
	}
	return nil
}

func (l *jsonList) add(v any) error {
	b, err := json.MarshalIndent(v, "  ", "  ")
	if err != nil {
		return err
	}
	separator := ",\n  "
	if !l.started {
		separator, l.started = "[\n  ", true
	}
	_, err = fmt.Fprintf(l.out, "%s%s", separator, b)
	return err
}

func (l *jsonList) end() error {
	last := "\n]\n"
	if !l.started {
		last = "[]\n"
	}
	_, err := fmt.Fprint(l.out, last)
	return err
}
