package lda

import (
	"bytes"
	"io"
)

// A bodyWriter writes a message in LMTP form: it normalizes line endings to CRLF and doubles
// leading dots. It drops NUL bytes, which no message may contain (RFC 5322 section 4). A bare CR
// becomes a space in the header, where a new line would create a new field, and a line ending in
// the body. CRs before an LF are part of the line ending.
type bodyWriter struct {
	w      io.Writer
	buf    []byte
	cr     int  // pending CRs
	inLine bool // the current line is not empty
	inBody bool // the header has ended
}

func newBodyWriter(w io.Writer) *bodyWriter {
	return &bodyWriter{w: w, buf: make([]byte, 0, readSize+readSize/8)}
}

func (b *bodyWriter) Write(p []byte) (int, error) {
	n := len(p)
	b.buf = b.buf[:0]
	for len(p) > 0 {
		i := bytes.IndexAny(p, "\r\n\x00")
		if i < 0 {
			i = len(p)
		}
		if i > 0 {
			b.put(p[:i])
			p = p[i:]
			continue
		}
		switch p[0] {
		case '\r':
			b.cr++
		case '\n':
			b.newline()
		}
		p = p[1:]
	}
	if _, err := b.w.Write(b.buf); err != nil {
		return 0, err
	}
	return n, nil
}

// put appends part of a line.
func (b *bodyWriter) put(p []byte) {
	switch {
	case b.cr > 0 && b.inBody:
		b.newline()
	case b.cr > 0:
		b.buf = append(b.buf, ' ')
		b.cr, b.inLine = 0, true
	}
	if !b.inLine && p[0] == '.' {
		b.buf = append(b.buf, '.')
	}
	b.buf = append(b.buf, p...)
	b.inLine = true
}

func (b *bodyWriter) newline() {
	b.buf = append(b.buf, '\r', '\n')
	b.inBody = b.inBody || !b.inLine
	b.cr, b.inLine = 0, false
}

// Close terminates the last line if necessary. It does not write the final dot.
func (b *bodyWriter) Close() error {
	if !b.inLine && b.cr == 0 {
		return nil
	}
	b.buf = b.buf[:0]
	b.newline()
	_, err := b.w.Write(b.buf)
	return err
}
