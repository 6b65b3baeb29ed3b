package sign

import (
	"bytes"
	"encoding/base64"
	"io"
)

// An encoder transforms a stream of bytes incrementally.
type encoder interface {
	// encode appends the encoding of src to dst. It may hold back bytes until more input arrives.
	encode(dst, src []byte) []byte
	// end appends any remaining output at the end of the input.
	end(dst []byte) []byte
}

// An encodeReader reads the encoded form of src.
type encodeReader struct {
	src io.Reader
	enc encoder
	in  [4096]byte
	out []byte // encoded and not yet read
	buf []byte // backing array of out
	err error
}

// newEncodeReader returns a reader that encodes src as base64 or quoted-printable.
func newEncodeReader(src io.Reader, encoding string) io.Reader {
	if encoding == "base64" {
		return &encodeReader{src: src, enc: new(base64Encoder)}
	}
	return &encodeReader{src: src, enc: new(qpEncoder)}
}

func (r *encodeReader) Read(p []byte) (int, error) {
	for len(r.out) == 0 && r.err == nil {
		n, err := r.src.Read(r.in[:])
		r.buf = r.enc.encode(r.buf[:0], r.in[:n])
		if err == io.EOF {
			r.buf = r.enc.end(r.buf)
		}
		r.out, r.err = r.buf, err
	}
	if len(r.out) == 0 && len(p) > 0 {
		return 0, r.err
	}
	n := copy(p, r.out)
	r.out = r.out[n:]
	return n, nil
}

// base64Line is the number of bytes that encode to a 76-character line (RFC 2045 section 6.8).
const base64Line = 57

// A base64Encoder encodes base64. It writes no CRLF after the last line.
type base64Encoder struct {
	rest    []byte // pending input, at most one line
	started bool   // a line has been written
}

func (e *base64Encoder) encode(dst, src []byte) []byte {
	for len(e.rest)+len(src) > base64Line {
		n := base64Line - len(e.rest)
		dst = e.line(dst, append(e.rest, src[:n]...))
		src = src[n:]
	}
	e.rest = append(e.rest, src...)
	return dst
}

func (e *base64Encoder) line(dst, b []byte) []byte {
	if e.started {
		dst = append(dst, "\r\n"...)
	}
	e.started, e.rest = true, b[:0]
	return base64.StdEncoding.AppendEncode(dst, b)
}

func (e *base64Encoder) end(dst []byte) []byte {
	if len(e.rest) == 0 {
		return dst
	}
	return e.line(dst, e.rest)
}

// qpLine leaves space in a 76-character line for the soft line break and for escaping the first and
// last bytes, which takes two more characters each.
const qpLine = 72

const upperHex = "0123456789ABCDEF"

// A qpEncoder encodes quoted-printable (RFC 2045 section 6.7). CRLF remains a line ending; a bare
// CR or LF is escaped like any other control character.
type qpEncoder struct {
	line []byte // the current output line, up to qpLine bytes
	cr   bool   // the last byte was a CR
}

func (e *qpEncoder) encode(dst, src []byte) []byte {
	for _, c := range src {
		if e.cr {
			if e.cr = false; c == '\n' {
				dst = append(e.flush(dst), "\r\n"...)
				continue
			}
			dst = e.escape(dst, '\r')
		}
		switch {
		case c == '\r':
			e.cr = true
		case c == '=' || c < ' ' && c != '\t' || c > '~':
			dst = e.escape(dst, c)
		default:
			dst = e.ensureSpace(dst, 1)
			e.line = append(e.line, c)
		}
	}
	return dst
}

func (e *qpEncoder) escape(dst []byte, c byte) []byte {
	dst = e.ensureSpace(dst, 3)
	e.line = appendEscaped(e.line, c)
	return dst
}

func appendEscaped(b []byte, c byte) []byte { return append(b, '=', upperHex[c>>4], upperHex[c&15]) }

// ensureSpace inserts a soft line break if n more bytes do not fit.
func (e *qpEncoder) ensureSpace(dst []byte, n int) []byte {
	if len(e.line)+n <= qpLine {
		return dst
	}
	e.line = append(e.line, '=')
	return append(e.flush(dst), "\r\n"...)
}

// flush writes the line without a line ending. It escapes trailing white space, which could be
// stripped, a leading "--", which could be taken for a MIME boundary, and a leading "From ", which
// mbox files turn into ">From ".
func (e *qpEncoder) flush(dst []byte) []byte {
	b := e.line
	e.line = b[:0]
	if bytes.HasPrefix(b, []byte("--")) || bytes.HasPrefix(b, []byte("From ")) {
		dst, b = appendEscaped(dst, b[0]), b[1:]
	}
	if n := len(b); n > 0 && (b[n-1] == ' ' || b[n-1] == '\t') {
		return appendEscaped(append(dst, b[:n-1]...), b[n-1])
	}
	return append(dst, b...)
}

func (e *qpEncoder) end(dst []byte) []byte {
	if e.cr {
		dst = e.escape(dst, '\r')
	}
	return e.flush(dst)
}
