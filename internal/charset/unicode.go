package charset

import (
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
	"golang.org/x/text/transform"
)

// sample is the number of bytes examined to guess the byte order.
const sample = 64

// A wide decodes UTF-16 or UTF-32 of unspecified byte order. Without a BOM it assumes big-endian
// (RFC 2781 section 4.3), unless the start of the text suggests otherwise.
type wide struct {
	size int // bytes per code unit
	dec  transform.Transformer
}

func (w *wide) Reset() { w.dec = nil }

func (w *wide) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	if w.dec == nil {
		if len(src) < sample && !atEOF {
			return 0, 0, transform.ErrShortSrc
		}
		w.begin(src[:min(len(src), sample)])
	}
	return w.dec.Transform(dst, src, atEOF)
}

func (w *wide) begin(start []byte) {
	little := false
	for ; len(start) >= w.size; start = start[w.size:] {
		if first, last := start[0], start[w.size-1]; (first == 0) != (last == 0) {
			little = last == 0 // a Latin-1 character in UTF-16, or a BMP character in UTF-32
			break
		}
	}
	switch {
	case w.size == 4 && little:
		w.dec = utf32.UTF32(utf32.LittleEndian, utf32.UseBOM).NewDecoder()
	case w.size == 4:
		w.dec = utf32.UTF32(utf32.BigEndian, utf32.UseBOM).NewDecoder()
	case little:
		w.dec = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewDecoder()
	default:
		w.dec = unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewDecoder()
	}
}

// utf7 decodes UTF-7 (RFC 2152). Invalid bytes are passed through.
type utf7 struct {
	shifted bool   // inside a base64 section
	fresh   bool   // the previous byte was the + that starts base64
	bits    uint32 // pending bits of the next code unit
	n       int    // number of pending bits
	high    rune   // first half of a surrogate pair
}

func (d *utf7) Reset() { *d = utf7{} }

// Transform implements transform.Transformer. One byte produces at most two characters.
func (d *utf7) Transform(dst, src []byte, _ bool) (nDst, nSrc int, err error) {
	for ; nSrc < len(src); nSrc++ {
		if len(dst)-nDst < 2*utf8.UTFMax {
			return nDst, nSrc, transform.ErrShortDst
		}
		nDst = len(d.decodeByte(dst[:nDst], src[nSrc]))
	}
	return nDst, nSrc, nil
}

func (d *utf7) decodeByte(dst []byte, c byte) []byte {
	if !d.shifted {
		if c == '+' {
			*d = utf7{shifted: true, fresh: true}
			return dst
		}
		return utf8.AppendRune(dst, rune(c))
	}
	if v := Base64Value(c); v < 64 {
		d.fresh = false
		d.bits, d.n = d.bits<<6|uint32(v), d.n+6
		if d.n >= 16 {
			d.n -= 16
			return d.unit(dst, rune(d.bits>>d.n&0xffff))
		}
		return dst
	}
	fresh := d.fresh
	if d.high != 0 {
		dst = utf8.AppendRune(dst, utf8.RuneError)
	}
	*d = utf7{}
	switch {
	case c == '-' && fresh:
		return append(dst, '+')
	case c == '-':
		return dst
	}
	return d.decodeByte(dst, c)
}

// unit processes a UTF-16 code unit.
func (d *utf7) unit(dst []byte, r rune) []byte {
	high := d.high
	d.high = 0
	switch {
	case high != 0:
		return utf8.AppendRune(dst, utf16.DecodeRune(high, r))
	case 0xd800 <= r && r < 0xdc00:
		d.high = r
		return dst
	}
	return utf8.AppendRune(dst, r)
}

// Base64Value returns the value of a base64 character (RFC 2045 section 6.8), or 64 if c is not in
// the alphabet.
func Base64Value(c byte) byte {
	switch {
	case 'A' <= c && c <= 'Z':
		return c - 'A'
	case 'a' <= c && c <= 'z':
		return c - 'a' + 26
	case '0' <= c && c <= '9':
		return c - '0' + 52
	case c == '+':
		return 62
	case c == '/':
		return 63
	}
	return 64
}
