package message

import (
	"io"

	"github.com/covey-mail/covey/internal/charset"
)

// A transferDecoder incrementally decodes a content transfer encoding. It never fails: malformed
// input is skipped or passed through.
type transferDecoder interface {
	// decode appends the decoded form of src to dst.
	decode(dst, src []byte) []byte
	// end appends any remaining output at the end of the input.
	end(dst []byte) []byte
}

// newTransferDecoder returns the decoder for an encoding, and whether the encoding is known. The
// decoder is nil for 7bit, 8bit and binary, which need no decoding.
func newTransferDecoder(encoding string) (d transferDecoder, known bool) {
	switch encoding {
	case "", "7bit", "8bit", "binary":
		return nil, true
	case "base64":
		return new(base64Decoder), true
	case "quoted-printable":
		return new(qpDecoder), true
	}
	return nil, false
}

// A base64Decoder ignores bytes outside the alphabet (RFC 2045 section 6.8). Padding ends a group,
// and decoding continues with a new one.
type base64Decoder struct {
	acc uint32
	n   int // characters in acc
}

func (d *base64Decoder) decode(dst, src []byte) []byte {
	for _, c := range src {
		v := charset.Base64Value(c)
		switch {
		case v < 64:
			d.acc = d.acc<<6 | uint32(v)
			if d.n++; d.n == 4 {
				dst = append(dst, byte(d.acc>>16), byte(d.acc>>8), byte(d.acc))
				d.acc, d.n = 0, 0
			}
		case c == '=':
			dst = d.end(dst)
		}
	}
	return dst
}

func (d *base64Decoder) end(dst []byte) []byte {
	switch d.n {
	case 2:
		dst = append(dst, byte(d.acc>>4))
	case 3:
		dst = append(dst, byte(d.acc>>10), byte(d.acc>>2))
	}
	d.acc, d.n = 0, 0
	return dst
}

// maxTrailingSpace limits the white space that is dropped before a line ending.
const maxTrailingSpace = 1000

// A qpDecoder decodes quoted-printable (RFC 2045 section 6.7). An = that starts no valid sequence
// is kept.
type qpDecoder struct {
	held  []byte // an incomplete = sequence
	space []byte // white space that may turn out to precede a line ending
}

func (d *qpDecoder) decode(dst, src []byte) []byte {
	for _, c := range src {
		if len(d.held) > 0 {
			dst = d.escaped(dst, c)
			continue
		}
		switch {
		case (c == ' ' || c == '\t') && len(d.space) < maxTrailingSpace:
			d.space = append(d.space, c)
			continue
		case c == '\r' || c == '\n':
			d.space = d.space[:0]
		case len(d.space) > 0:
			dst = append(dst, d.space...)
			d.space = d.space[:0]
		}
		if c == '=' {
			d.held = append(d.held, c)
			continue
		}
		dst = append(dst, c)
	}
	return dst
}

// escaped processes a byte in an = sequence.
func (d *qpDecoder) escaped(dst []byte, c byte) []byte {
	first := d.held[len(d.held)-1]
	blank := first == ' ' || first == '\t' || first == '='
	switch {
	case c == '\n': // soft line break, possibly after CR or white space
		if len(d.held) == 1 || blank || first == '\r' {
			d.held = d.held[:0]
			return dst
		}
	case blank && (c == '\r' || c == ' ' || c == '\t') && len(d.held) < maxTrailingSpace:
		d.held = append(d.held, c)
		return dst
	case len(d.held) == 1 && hexValue(c) < 16:
		d.held = append(d.held, c)
		return dst
	case len(d.held) == 2 && hexValue(first) < 16 && hexValue(c) < 16:
		d.held = d.held[:0]
		return append(dst, hexValue(first)<<4|hexValue(c))
	}
	dst = append(dst, d.held...)
	d.held = d.held[:0]
	return d.decode(dst, []byte{c})
}

func (d *qpDecoder) end(dst []byte) []byte {
	if len(d.held) > 1 { // a lone = at the end is a soft line break
		dst = append(dst, d.held...)
	}
	d.held, d.space = d.held[:0], d.space[:0]
	return dst
}

// hexValue returns the value of a hexadecimal digit, or 16 if c is not one.
func hexValue(c byte) byte {
	switch {
	case '0' <= c && c <= '9':
		return c - '0'
	case 'A' <= c && c <= 'F':
		return c - 'A' + 10
	case 'a' <= c && c <= 'f':
		return c - 'a' + 10
	}
	return 16
}

// A transferReader reads the decoded form of src.
type transferReader struct {
	src io.Reader
	dec transferDecoder
	in  [4096]byte
	out []byte // decoded and not yet read
	buf []byte // backing array of out
	err error
}

// NewTransferReader returns a reader that decodes src from the given Part.Encoding, or src itself
// if no decoding is needed. For an unknown encoding, it returns nil and false. Malformed input is
// skipped or passed through, so all errors come from src.
func NewTransferReader(src io.Reader, encoding string) (decoded io.Reader, known bool) {
	dec, known := newTransferDecoder(encoding)
	if !known {
		return nil, false
	}
	return newTransferReader(src, dec), true
}

// newTransferReader returns src itself if dec is nil.
func newTransferReader(src io.Reader, dec transferDecoder) io.Reader {
	if dec == nil {
		return src
	}
	t := &transferReader{src: src, dec: dec}
	t.buf = make([]byte, 0, len(t.in)+maxTrailingSpace)
	return t
}

func (t *transferReader) Read(p []byte) (int, error) {
	for len(t.out) == 0 && t.err == nil {
		n, err := t.src.Read(t.in[:])
		t.buf = t.dec.decode(t.buf[:0], t.in[:n])
		if err == io.EOF {
			t.buf = t.dec.end(t.buf)
		}
		t.out, t.err = t.buf, err
	}
	if len(t.out) == 0 && len(p) > 0 {
		return 0, t.err
	}
	n := copy(p, t.out)
	t.out = t.out[n:]
	return n, nil
}
