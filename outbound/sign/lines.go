package sign

import (
	"bytes"
	"io"
)

// withCRLF reads r with CR LF in place of each bare LF. A bare CR is kept.
func withCRLF(r io.Reader) io.Reader { return &encodeReader{src: r, enc: &lineEnds{bareCR: '\r'}} }

// withoutBare is withCRLF, but a bare CR becomes a space. As a line end it could start a header
// field or a MIME part that the author did not write.
func withoutBare(r io.Reader) io.Reader { return &encodeReader{src: r, enc: &lineEnds{bareCR: ' '}} }

// lineEnds is an encoder that turns a bare LF into CR LF, and a bare CR into bareCR.
type lineEnds struct {
	bareCR byte
	cr     bool // the last byte was a CR, and is not written yet
}

func (e *lineEnds) encode(dst, src []byte) []byte {
	for _, c := range src {
		if e.cr && c != '\n' {
			dst = append(dst, e.bareCR)
		}
		if e.cr = c == '\r'; c == '\n' {
			dst = append(dst, "\r\n"...)
		} else if !e.cr {
			dst = append(dst, c)
		}
	}
	return dst
}

func (e *lineEnds) end(dst []byte) []byte {
	if e.cr {
		dst = append(dst, e.bareCR)
	}
	return dst
}

// A folder is an encoder that folds the lines of a header field that are longer than maxLine
// (RFC 5322 section 2.2.3). It holds one line, so the field can have any size. Its input has no bare CR.
type folder struct {
	line   []byte
	folded bool // line is the rest of one that was folded
}

func (f *folder) encode(dst, src []byte) []byte {
	for _, c := range src {
		switch c {
		case '\r':
		case '\n':
			dst = append(f.end(dst), "\r\n"...)
		default:
			if f.line = append(f.line, c); len(f.line) > maxLine {
				dst = f.fold(dst)
			}
		}
	}
	return dst
}

// fold writes the start of a line that has become too long.
func (f *folder) fold(dst []byte) []byte {
	indent := len(f.line) - len(bytes.TrimLeft(f.line, " \t"))
	if indent > 1 { // unfolding may treat it as one space, and no line may be only white space
		f.line = f.line[:copy(f.line, f.line[indent-1:])]
		return dst
	}
	at := foldPoint(f.line)
	dst = f.flush(dst, f.line[:at])
	rest := f.line[at:]
	if f.line = f.line[:0]; !isSpace(rest[0]) {
		f.line = append(f.line, ' ')
	}
	f.line, f.folded = append(f.line, rest...), true
	return dst
}

func (f *folder) flush(dst, line []byte) []byte {
	if f.folded {
		dst = append(dst, "\r\n"...)
	}
	return append(dst, line...)
}

func (f *folder) end(dst []byte) []byte {
	if !f.folded || len(bytes.TrimLeft(f.line, " \t")) > 0 {
		dst = f.flush(dst, f.line)
	}
	f.line, f.folded = f.line[:0], false
	return dst
}

// foldPoint returns where a line of maxLine+1 bytes is best folded: at white space, which changes
// nothing; else after a separator, where most fields allow white space; else inside a word. It
// never separates a backslash from what it escapes, which could end a quoted string or a comment.
func foldPoint(line []byte) int {
	for i := maxLine; i > 1; i-- {
		if isSpace(line[i]) && line[i-1] != '\\' {
			return i
		}
	}
	if i := bytes.LastIndexAny(line[:maxLine], ">,;"); i > 1 {
		return i + 1
	}
	backslashes := maxLine - len(bytes.TrimRight(line[:maxLine], `\`))
	return maxLine - backslashes%2
}

func isSpace(c byte) bool { return c == ' ' || c == '\t' }
