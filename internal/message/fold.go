package message

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/unicode/norm"

	"github.com/covey-mail/covey"
)

// MaxNeedle is the maximum length of a search string, in bytes.
const MaxNeedle = 1 << 10

// FoldVersion must change whenever the result of Fold or StripAccents or the output of Texts or
// visible.Texts changes. It includes the versions of the Unicode tables, on which they depend.
const FoldVersion = "4 " + unicode.Version + " " + norm.Version

// A Needle is a search string that matches regardless of case, white space and Unicode
// normalization. It matches everything that i;unicode-casemap does (RFC 5051), so an unaccented
// letter matches the base of an accented one. It is safe for concurrent use.
type Needle struct {
	text          []byte // folded
	ignoreAccents bool
	bounds        Bounds
}

// NewNeedle returns the Needle for a UTF-8 string. It returns covey.TooBig for more than MaxNeedle
// bytes. The empty Needle matches everything.
func NewNeedle(text string) (*Needle, error) {
	if len(text) > MaxNeedle {
		return nil, covey.Errorf(covey.TooBig, "search string of %d bytes exceeds the limit of %d", len(text), MaxNeedle)
	}
	return &Needle{text: []byte(Fold(text))}, nil
}

// NewUnaccentedNeedle is like NewNeedle, but compares the needle and the text as FoldUnaccented
// returns them.
func NewUnaccentedNeedle(text string) (*Needle, error) {
	if _, err := NewNeedle(text); err != nil {
		return nil, err
	}
	return &Needle{text: []byte(FoldUnaccented(text)), ignoreAccents: true}, nil
}

// Fold normalizes text for searching: Unicode NFKD, case folding and collapsed white space.
func Fold(text string) string {
	var f normalizer
	return string(f.fold([]byte(text), true))
}

// Folded returns the search string normalized by Fold, or by FoldUnaccented if the Needle ignores
// accents.
func (n *Needle) Folded() string { return string(n.text) }

// Bare reports whether the Needle ignores accents.
func (n *Needle) Bare() bool { return n.ignoreAccents }

// In reports whether the needle occurs in s.
func (n *Needle) In(s string) bool {
	f := normalizer{ignoreAccents: n.ignoreAccents}
	return n.Index(f.fold([]byte(s), true), 0) >= 0
}

// InReader reports whether the needle occurs in the text that r returns. Errors come from r.
func (n *Needle) InReader(r io.Reader) (bool, error) { return n.inReader(r) }

func (n *Needle) inReader(r io.Reader) (bool, error) {
	if len(n.text) == 0 {
		return true, nil
	}
	f := normalizer{ignoreAccents: n.ignoreAccents}
	if n.bounds != 0 {
		return n.boundedInReader(&f, r)
	}
	var seam []byte // the end of the previous read joined to the start of this one
	return f.all(r, func(text []byte) bool {
		start := text[:min(len(text), len(n.text)-1)]
		if seam = append(seam, start...); bytes.Contains(seam, n.text) || bytes.Contains(text, n.text) {
			return true
		}
		if len(text) >= len(n.text) {
			seam = append(seam[:0], text[len(text)-len(n.text)+1:]...)
		} else {
			seam = append(seam[:0], seam[max(0, len(seam)-len(n.text)+1):]...)
		}
		return false
	})
}

// all folds r piece by piece and passes each piece to fn, until fn returns true.
func (f *normalizer) all(r io.Reader, fn func([]byte) bool) (bool, error) {
	f.held, f.space = f.held[:0], false
	if f.in == nil {
		f.in = make([]byte, foldSize)
	}
	for {
		buf := f.in
		k, err := r.Read(buf)
		if err != nil && !errors.Is(err, io.EOF) {
			return false, err
		}
		if text := f.fold(buf[:k], err != nil); len(text) > 0 && fn(text) {
			return true, nil
		}
		if err != nil {
			return false, nil
		}
	}
}

// A normalizer incrementally converts text to the folded form that searches compare: decomposed
// (Unicode NFKD), case-folded, and with each run of white space reduced to one space. Invalid UTF-8
// is read as Windows-1252, as in headers.
type normalizer struct {
	in            []byte // read buffer for the method all
	held          []byte // the end of the previous piece, which may combine with what follows
	joined        []byte
	decomposed    []byte
	out           []byte
	space         bool // the text so far ends in white space
	ignoreAccents bool
}

// foldSize is the number of bytes read at a time.
const foldSize = 8 << 10

// maxHeld limits the bytes held back; an endless run of combining marks is not real text.
const maxHeld = 1 << 10

// fold returns the folded form of b, the next piece of input. The result is valid until the next
// call. The argument last is true for the final piece.
func (f *normalizer) fold(b []byte, last bool) []byte {
	if len(f.held) > 0 {
		f.joined = append(append(f.joined[:0], f.held...), b...)
		b, f.held = f.joined, f.held[:0]
	}
	if !last {
		cut := max(0, norm.NFKD.LastBoundary(b))
		if len(b)-cut > maxHeld {
			cut = len(b)
		}
		f.held = append(f.held, b[cut:]...)
		b = b[:cut]
	}
	if f.ignoreAccents {
		b = accentsToApostrophes(b)
	}
	if n := norm.NFKD.QuickSpan(b); n < len(b) {
		f.decomposed = norm.NFKD.Append(f.decomposed[:0], b...)
		b = f.decomposed
	}
	f.out = f.out[:0]
	for len(b) > 0 {
		if b[0] < utf8.RuneSelf {
			b = f.ascii(b)
			continue
		}
		r, size := utf8.DecodeRune(b)
		if r == utf8.RuneError && size == 1 {
			for _, r := range windows1252NFKD[b[0]] {
				f.add(r)
			}
		} else {
			f.add(r)
		}
		b = b[size:]
	}
	if f.ignoreAccents {
		return StripAccents(f.out)
	}
	return f.out
}

func (f *normalizer) add(r rune) {
	r = foldRune(r)
	if f.ignoreAccents && isIgnored(r) {
		return // before StripAccents, so that the spaces on both sides become one
	}
	if !unicode.IsSpace(r) {
		f.out = utf8.AppendRune(f.out, r)
		f.space = false
	} else if !f.space {
		f.out = append(f.out, ' ')
		f.space = true
	}
}

// ascii folds the ASCII prefix of b and returns the rest.
func (f *normalizer) ascii(b []byte) []byte {
	n := len(f.out)
	out := slices.Grow(f.out, len(b))[:n+len(b)]
	space := f.space
	i := 0
	for ; i < len(b) && b[i] < utf8.RuneSelf; i++ {
		c := foldedASCII[b[i]]
		if c == ' ' && space {
			continue
		}
		space = c == ' '
		out[n] = c
		n++
	}
	f.out, f.space = out[:n], space
	return b[i:]
}

// foldedASCII and foldedTwo are lookup tables for folding one- and two-byte UTF-8 characters.
var (
	foldedASCII = func() (t [utf8.RuneSelf]byte) {
		for i := range t {
			t[i] = lowerASCII(byte(i))
			if unicode.IsSpace(rune(i)) {
				t[i] = ' '
			}
		}
		return t
	}()
	foldedTwo = func() (t [0x800]rune) {
		for i := range t {
			t[i] = unicode.ToLower(unicode.ToUpper(rune(i)))
		}
		return t
	}()
)

// foldRune maps characters that differ only in case to the same rune.
func foldRune(r rune) rune {
	switch {
	case int(r) < len(foldedTwo):
		return foldedTwo[r]
	case r >= 0x2E80 && r < 0xA640, r >= 0xAC00 && r < 0xD800: // Chinese, Japanese and Korean have no case
		return r
	}
	return unicode.ToLower(unicode.ToUpper(r))
}

// windows1252NFKD holds the decomposed form of each Windows-1252 character.
var windows1252NFKD = func() (t [256]string) {
	for i := range t {
		t[i] = norm.NFKD.String(string(charmap.Windows1252.DecodeByte(byte(i))))
	}
	return t
}()

// Casemap appends the sort key of the UTF-8 string s under the i;unicode-casemap collation (RFC
// 5051): title-cased and decomposed. Keys are compared byte by byte.
func Casemap(dst []byte, s string) []byte {
	for i := range len(s) {
		c := s[i]
		if c >= utf8.RuneSelf {
			return append(dst, norm.NFKD.Bytes(toTitle(s[i:]))...)
		}
		if 'a' <= c && c <= 'z' {
			c -= 'a' - 'A'
		}
		dst = append(dst, c)
	}
	return dst
}

func toTitle(s string) []byte {
	b := make([]byte, 0, len(s)+8)
	for _, r := range s {
		b = utf8.AppendRune(b, unicode.ToTitle(r))
	}
	return b
}

// BorrowEnvelope decodes only the envelope of an encoded Summary. Its strings alias b, which must
// not be modified while they are in use.
func BorrowEnvelope(b []byte) (Envelope, error) {
	s, err := borrowHead(b)
	return s.Header, err
}

// DisplayText returns the display name or, if there is none, the address (RFC 5957 section 3).
func (a *Address) DisplayText() string {
	if name := decodeText(a.Name); name != "" {
		return name
	}
	if a.Mailbox != "" && a.Host != "" {
		return a.Mailbox + "@" + a.Host
	}
	return a.Mailbox
}
