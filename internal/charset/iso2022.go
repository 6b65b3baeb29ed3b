package charset

import (
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/japanese"
	"golang.org/x/text/encoding/korean"
	"golang.org/x/text/encoding/simplifiedchinese"
	"golang.org/x/text/encoding/traditionalchinese"
	"golang.org/x/text/transform"
)

// A set is one of the character sets that ISO 2022 switches between.
type set uint8

const (
	ascii set = iota
	katakana
	latin1 // upper half of ISO 8859-1
	greek  // upper half of ISO 8859-7
	jis0208
	jis0212
	gb2312
	ksc5601
	cns1
	cns2
	unknownPairs
)

// pairs maps the final byte of an escape sequence to a double-byte set. The planes of JIS X 0213
// are read as JIS X 0208, which covers most of the first plane.
var pairs = map[byte]set{
	'@': jis0208, 'B': jis0208, 'O': jis0208, 'Q': jis0208, 'D': jis0212, 'A': gb2312, 'E': gb2312, 'C': ksc5601,
	'G': cns1, 'H': cns2,
}

// iso2022 decodes any text that uses ISO 2022 escape sequences, regardless of the variant in its
// label: ISO-2022-JP (RFC 1468) with -1 (RFC 2237), -2 (RFC 1554) and -3, ISO-2022-KR (RFC 1557)
// and ISO-2022-CN (RFC 1922).
type iso2022 struct {
	g                       [4]set // the sets designated as G0 to G3
	shift                   bool   // after SO: G1 is in use instead of G0
	single                  int    // single shift: G2 or G3 for one character
	eucJP, eucKR, gbk, big5 transform.Transformer
}

func newISO2022() *iso2022 {
	return &iso2022{
		eucJP: japanese.EUCJP.NewDecoder(), eucKR: korean.EUCKR.NewDecoder(), gbk: simplifiedchinese.GBK.NewDecoder(),
		big5: traditionalchinese.Big5.NewDecoder(),
	}
}

func (d *iso2022) Reset() { d.g, d.shift, d.single = [4]set{}, false, 0 }

func (d *iso2022) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	for nSrc < len(src) {
		if len(dst)-nDst < utf8.UTFMax {
			return nDst, nSrc, transform.ErrShortDst
		}
		out, n := d.next(dst[:nDst], src[nSrc:])
		if n == 0 {
			if !atEOF {
				return nDst, nSrc, transform.ErrShortSrc
			}
			n = 1 // truncated input
		}
		nDst, nSrc = len(out), nSrc+n
	}
	return nDst, nSrc, nil
}

// next decodes the sequence at the start of src and returns its size, or 0 if it is incomplete.
func (d *iso2022) next(dst, src []byte) (out []byte, size int) {
	c := src[0]
	switch c {
	case 0x1b:
		return dst, d.escape(src)
	case 0x0e, 0x0f:
		d.shift = c == 0x0e
		return dst, 1
	case '\n':
		d.g[0], d.shift, d.single = ascii, false, 0
	}
	if c <= ' ' || c == 0x7f {
		return append(dst, c), 1
	}
	in := d.g[d.single]
	switch {
	case d.single == 0 && c < 0x80 && d.shift, c >= 0x80 && d.g[1] != ascii:
		in = d.g[1]
	case c >= 0x80: // half-width katakana, as some Microsoft software sends it
		in = katakana
	}
	if out, size = d.char(dst, in, src); size > 0 {
		d.single = 0
	}
	return out, size
}

// escape processes an escape sequence: intermediate bytes below 0x30 select G0 to G3, and a final
// byte selects the set.
func (d *iso2022) escape(src []byte) int {
	end := 1
	for end < len(src) && end < 4 && 0x20 <= src[end] && src[end] < 0x30 {
		end++
	}
	if end == len(src) {
		return 0
	}
	intermediate, final := src[1:end], src[end]
	wide := len(intermediate) > 0 && intermediate[0] == '$'
	if wide {
		intermediate = intermediate[1:]
	}
	g := 0
	if len(intermediate) > 0 {
		g = int(intermediate[0]-'(') & 3 // the bytes ( ) * + select G0 to G3, as do , - . / for 96-character sets
	}
	switch {
	case wide:
		s, ok := pairs[final]
		if !ok {
			s = unknownPairs
		}
		d.g[g] = s
	case len(intermediate) == 0 && (final == 'N' || final == 'O'):
		d.single = int(final-'N') + 2
	case len(intermediate) == 0:
		return 1 // not a sequence that we know
	case final == 'I':
		d.g[g] = katakana
	case intermediate[0] >= ',' && final == 'A':
		d.g[g] = latin1
	case intermediate[0] >= ',' && final == 'F':
		d.g[g] = greek
	default:
		d.g[g] = ascii
	}
	return end + 1
}

// char decodes one character of the given set.
func (d *iso2022) char(dst []byte, in set, src []byte) (out []byte, size int) {
	c := src[0]
	switch in {
	case ascii:
		return append(dst, c), 1
	case katakana:
		if c |= 0x80; c > 0xdf {
			return utf8.AppendRune(dst, utf8.RuneError), 1
		}
		return utf8.AppendRune(dst, 0xff61+rune(c)-0xa1), 1
	case latin1:
		return utf8.AppendRune(dst, charmap.ISO8859_1.DecodeByte(c|0x80)), 1
	case greek:
		return utf8.AppendRune(dst, charmap.ISO8859_7.DecodeByte(c|0x80)), 1
	}
	if len(src) < 2 {
		return dst, 0
	}
	if src[1]&0x7f <= ' ' { // a control character, such as a line ending, is not a trail byte
		return utf8.AppendRune(dst, utf8.RuneError), 1
	}
	return d.pair(dst, in, [2]byte{c | 0x80, src[1] | 0x80}), 2
}

// pair decodes a double-byte character using an encoding that includes its set.
func (d *iso2022) pair(dst []byte, in set, p [2]byte) []byte {
	r := utf8.RuneError
	switch in {
	case jis0208:
		r = decodeOne(d.eucJP, p[:]...)
	case jis0212:
		r = decodeOne(d.eucJP, 0x8f, p[0], p[1])
	case gb2312:
		r = decodeOne(d.gbk, p[:]...)
	case ksc5601:
		r = decodeOne(d.eucKR, p[:]...)
	case cns1, cns2:
		r = decodeOne(d.big5, cnsToBig5(int(in-cns1)+1, p[0], p[1])...)
	}
	return utf8.AppendRune(dst, r)
}
