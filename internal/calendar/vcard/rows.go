package vcard

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/transform"

	"github.com/covey-mail/covey/internal/calendar/csvlayout"
	"github.com/covey-mail/covey/internal/charset"
)

// MaxColumns is the number of columns that are read from a CSV file.
const MaxColumns = 1000

const (
	maxField  = 64 << 10 // bytes kept per field
	maxRow    = 1 << 20  // bytes kept per row
	maxSample = 1000     // rows used to detect the layout
)

// findLayout returns the delimiter that yields the best layout for the start of a file. The layout
// is nil if the file is not a list of contacts.
func findLayout(start []byte) (delimiter byte, best *csvlayout.Layout) {
	for _, d := range []byte(",;\t|") {
		rows := rowReader{r: bufio.NewReader(bytes.NewReader(start)), delimiter: d}
		layout := csvlayout.Detect(rows.sample())
		if layout != nil && (best == nil || layout.Better(best)) {
			delimiter, best = d, layout
		}
	}
	return delimiter, best
}

// Rows calls yield for each row of a CSV file that is neither empty nor a header. It reports whether
// it had to assume a charset.
func (f *File) Rows(yield func(*csvlayout.Layout, []string) error) (assumed bool, err error) {
	r, start := f.Reader, f.start
	if name := csvlayout.Charset(start); name != "" {
		start = []byte(charset.Text(string(start), name))
		r = bufio.NewReader(transform.NewReader(r, charset.NewDecoder(name)))
	}
	delimiter, layout := findLayout(start)
	if layout == nil {
		return false, ErrUnknownFormat
	}
	rows := rowReader{r: r, delimiter: delimiter}
	for n := 0; err == nil; n++ {
		var row []string
		row, err = rows.next()
		empty := !slices.ContainsFunc(row, func(s string) bool { return s != "" })
		if n >= layout.FirstRow && !empty && !slices.Equal(row, layout.Header) { // the header is repeated in concatenated files
			err = yield(layout, row)
		}
	}
	if err == io.EOF {
		err = nil
	}
	return rows.assumed, err
}

// A rowReader reads CSV (RFC 4180). Unlike encoding/csv it bounds the size of a row, accepts CR as a
// line end, and tolerates a stray quote without silently merging the rows that follow.
type rowReader struct {
	r         *bufio.Reader
	delimiter byte
	line      int  // line ends read
	assumed   bool // see Report.AssumedCharset
}

// sample returns the first rows. It stops at an error, which is reported when the file is read.
func (r *rowReader) sample() (rows [][]string) {
	for range maxSample {
		row, err := r.next()
		if err != nil {
			break
		}
		rows = append(rows, row)
	}
	return rows
}

// next returns the fields of a row, trimmed and in UTF-8, or io.EOF.
func (r *rowReader) next() (row []string, err error) {
	if _, err := r.r.Peek(1); err != nil {
		return nil, err
	}
	for size, last := 0, false; !last; {
		var field []byte
		limit := min(maxField, maxRow-size)
		if field, last, err = r.field(limit); err != nil {
			return nil, err
		}
		r.assumed = r.assumed || len(field) < limit && !utf8.Valid(field) // truncation may split a character
		if size += len(field); len(row) < MaxColumns {
			row = append(row, strings.TrimSpace(charset.Text(string(bytes.TrimPrefix(field, []byte(bom))), "")))
		}
	}
	return row, nil
}

// field reads a field, keeps at most limit bytes of it, and reports whether it ends its row.
func (r *rowReader) field(limit int) (field []byte, last bool, err error) {
	first := r.line
	blank, quoted, closed := true, false, false // only spaces so far; inside quotes; just after the closing quote
	for {
		c, err := r.r.ReadByte()
		switch {
		case err == io.EOF && quoted:
			return nil, false, unclosedQuote(first)
		case err == io.EOF:
			return field, true, nil
		case err != nil:
			return nil, false, err
		case c == '\r' || c == '\n':
			r.line++
			if err := finishLineEnd(r.r, c); err != nil || !quoted {
				return field, true, err
			}
			c = '\n'
		case c == r.delimiter && !quoted:
			return field, false, nil
		case c == '"' && (blank || quoted):
			blank, quoted, closed = false, blank, quoted
			continue
		case c == '"' && closed: // a doubled quote
			quoted = true
		case closed && c != ' ' && r.line > first: // the "closing" quote really opened a field in a later row
			return nil, false, unclosedQuote(first)
		}
		blank, closed = blank && c == ' ', false
		if len(field) < limit {
			field = append(field, c)
		}
	}
}

func unclosedQuote(line int) error {
	return FormatError(fmt.Sprintf("Line %d of the file has a quotation mark that is not closed.", line+1))
}
