package vcard

import (
	"bufio"
	"io"
	"strings"
)

const beginLine, endLine = "BEGIN:VCARD", "END:VCARD"

// A lineReader reads the lines of vCards, and unfolds them.
type lineReader struct {
	r         *bufio.Reader
	lookahead string // a line that has been read but not yet returned
	gap       bool   // an empty line preceded the lookahead line
	joined    string // what followed END:VCARD on the same line
	inCard    bool
	indent    string // indentation of the last BEGIN line; a pasted card has it on every line
}

// next returns the next unfolded line, or io.EOF.
func (l *lineReader) next() (string, error) {
	if err := l.read(); err != nil {
		return "", err
	}
	line := []byte(l.lookahead)
	head, _, _ := strings.Cut(l.lookahead, ":")
	printable := strings.Contains(strings.ToUpper(head), "QUOTED-PRINTABLE")
	for {
		softBreak := printable && strings.HasSuffix(strings.TrimRight(l.lookahead, " \t"), "=")
		l.lookahead = ""
		if err := l.read(); err == io.EOF {
			return string(line), nil
		} else if err != nil {
			return "", err
		}
		var more string
		switch {
		case softBreak && !l.gap && !isLine(l.lookahead, endLine): // phones end a value with "=" if its text ends with a line break
			more = "\n" + l.lookahead // the quoted-printable decoder joins the lines
		case l.lookahead[0] == ' ' || l.lookahead[0] == '\t':
			more = l.lookahead[1:]
		default:
			return string(line), nil
		}
		line = append(line, more[:min(len(more), maxLine-len(line))]...)
	}
}

func isLine(line, want string) bool { return strings.EqualFold(strings.TrimSpace(line), want) }

// read fills lookahead with the next non-empty line, unless it is already filled.
func (l *lineReader) read() (err error) {
	for l.gap = false; l.lookahead == ""; {
		line := l.joined
		if l.joined = ""; line == "" {
			if line, err = readLine(l.r); err != nil {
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

// readLine returns the first maxLine bytes of the next line.
func readLine(r *bufio.Reader) (string, error) {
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
		case len(line) < maxLine:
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
