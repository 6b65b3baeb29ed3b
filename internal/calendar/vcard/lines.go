package vcard

import (
	"bufio"
	"io"
	"strings"
)

// A lineReader reads the lines of vCards, and unfolds them.
type lineReader struct {
	r         *bufio.Reader
	limit     int    // bytes kept per line
	lookahead string // a line that has been read but not yet returned
	gap       bool   // an empty line preceded the lookahead line
	joined    string // what followed END:VCARD on the same line
	inCard    bool
	indent    string // indentation of the last BEGIN line; a pasted card has it on every line
}

// next returns the next property, or io.EOF. A malformed line has no name, and is its own value.
func (l *lineReader) next() (Property, error) {
	if err := l.read(); err != nil {
		return Property{}, err
	}
	line := []byte(l.lookahead)
	head := parseProperty(l.lookahead)
	printable, binary := head.isPrintable(), head.isBinary()
	var raw strings.Builder
	for {
		last := l.lookahead
		if raw.Len() < l.limit {
			raw.WriteString(last + "\r\n")
		}
		l.lookahead = ""
		if err := l.read(); err == io.EOF {
			break
		} else if err != nil {
			return Property{}, err
		}
		more, folded := continuation(l.lookahead)
		if printable && !l.gap && endsInSoftBreak(last, l.lookahead) {
			more = "\n" + l.lookahead // the quoted-printable decoder joins the lines
		} else if binary && !l.gap && !strings.ContainsAny(l.lookahead, ": \t") {
			more = l.lookahead // some phones do not indent base64
		} else if !folded {
			break
		}
		line = append(line, more[:min(len(more), l.limit-len(line))]...)
	}
	p := parseProperty(string(line))
	if p.Name == "" {
		p = Property{Value: string(line)}
	}
	p.raw = raw.String()
	p.Truncated = len(line) == l.limit
	return p, nil
}

// read fills lookahead with the next non-empty line, unless it is already filled.
func (l *lineReader) read() (err error) {
	for l.gap = false; l.lookahead == ""; {
		line := l.joined
		if l.joined = ""; line == "" {
			if line, err = readLine(l.r, l.limit); err != nil {
				return err
			}
		}
		line = strings.TrimPrefix(line, bom)
		if trimmed := strings.TrimLeft(line, " \t"); !l.inCard && isLine(line, beginLine) {
			l.inCard, l.indent = true, line[:len(line)-len(trimmed)]
		}
		line = strings.TrimPrefix(line, l.indent)
		if n := len(endLine); len(line) >= n && strings.EqualFold(line[:n], endLine) { // files may have been concatenated
			line, l.joined, l.inCard = endLine, strings.TrimSpace(line[n:]), false
		}
		l.lookahead, l.gap = line, l.gap || line == ""
	}
	return nil
}

// readLine returns the first limit bytes of the next line.
func readLine(r *bufio.Reader, limit int) (string, error) {
	var line []byte
	for {
		c, err := r.ReadByte()
		switch {
		case err == io.EOF && len(line) > 0:
			return string(line), nil
		case err != nil:
			return "", err
		case c == '\n' || c == '\r':
			return string(line), finishLineEnd(r, c)
		case len(line) < limit:
			line = append(line, c)
		}
	}
}

// finishLineEnd reads the rest of a line ending that begins with c. Lines end with LF, CR, CR LF,
// or CR CR LF, which results from converting a file to CR LF twice.
func finishLineEnd(r *bufio.Reader, c byte) error {
	if c != '\r' {
		return nil
	}
	next, err := r.Peek(2)
	if err != nil && err != io.EOF {
		return err
	}
	for _, rest := range []string{"\n", "\r\n"} {
		if strings.HasPrefix(string(next), rest) {
			_, _ = r.Discard(len(rest)) // cannot fail: the bytes are buffered
		}
	}
	return nil
}
