package vcard

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/charset"
)

const (
	maxColumns  = 1000
	maxRow      = 1 << 20 // bytes kept per row
	maxPreamble = 20      // rows before the header, such as a title or Excel's "sep=;"
)

// findDelimiter returns the delimiter that yields the best header row for the start of a file.
func findDelimiter(start []byte) (delimiter byte, ok bool) {
	best := 0
	for _, d := range []byte(",;\t|") {
		rows := rowReader{r: bufio.NewReader(bytes.NewReader(start)), delimiter: d}
		if h, _ := rows.header(); h.score() > best {
			delimiter, best = d, h.score()
		}
	}
	return delimiter, best > 0
}

func readCSV(r *bufio.Reader, delimiter byte, report *Report, yield func(Card) error) error {
	rows := rowReader{r: r, delimiter: delimiter}
	h, err := rows.header()
	for err == nil {
		var row []string
		row, err = rows.next()
		empty := !slices.ContainsFunc(row, func(s string) bool { return s != "" })
		if !empty && !slices.Equal(row, h.names) { // the header is repeated in concatenated files
			err = yield(h.card(row))
		}
	}
	report.AssumedCharset = rows.assumed
	if err == io.EOF {
		return nil
	}
	return err
}

// A rowReader reads CSV (RFC 4180). Unlike encoding/csv it bounds the size of a row, accepts CR as a
// line end, and tolerates a stray quote without silently merging the rows that follow.
type rowReader struct {
	r         *bufio.Reader
	delimiter byte
	line      int  // line ends read
	assumed   bool // see Report.AssumedCharset
}

// header reads up to the header row. If there is none, the header's score is 0.
func (r *rowReader) header() (header, error) {
	var best header
	for range maxPreamble {
		row, err := r.next()
		if err != nil {
			return header{}, err
		}
		if best = newHeader(row); best.score() > 0 {
			break
		}
	}
	return best, nil
}

// next returns the fields of a row, trimmed and in UTF-8, or io.EOF.
func (r *rowReader) next() (row []string, err error) {
	if _, err := r.r.Peek(1); err != nil {
		return nil, err
	}
	for size, last := 0, false; !last; {
		var field []byte
		limit := min(maxLine, maxRow-size)
		if field, last, err = r.field(limit); err != nil {
			return nil, err
		}
		r.assumed = r.assumed || len(field) < limit && !utf8.Valid(field) // truncation may split a character
		if size += len(field); len(row) < maxColumns {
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
