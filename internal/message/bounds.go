package message

import (
	"bytes"
	"io"
	"unicode"
	"unicode/utf8"
)

// Bounds say where in a word a Needle may match. The zero value means anywhere.
type Bounds uint8

const (
	WordStart Bounds = 1 << iota // no letter or digit may precede a match: "rent" does not match "current"
	WordEnd                      // none may follow it: "tim" does not match "time"
	DomainEnd                    // nor may more of a domain name: "@example.co" does not match "@example.co.uk"
)

// IsWordRune reports whether a folded character is part of a word that has spaces or punctuation around it.
// That excludes Chinese, Japanese, Thai and similar scripts, which have no spaces, and Korean, which joins
// particles and nouns to its words.
func IsWordRune(r rune) bool {
	switch {
	case r < utf8.RuneSelf:
		return 'a' <= r|0x20 && r|0x20 <= 'z' || '0' <= r && r <= '9'
	case IsUnspaced(r), IsJamo(r):
		return false
	}
	return unicode.In(r, unicode.L, unicode.M, unicode.N)
}

// IsUnspaced reports whether a folded character belongs to a script without spaces between words: Thai to
// Burmese, Khmer, or anything from the Chinese radicals onward.
func IsUnspaced(r rune) bool {
	return r >= 0x2E80 || r >= 0x0E00 && r < 0x10A0 || r >= 0x1780 && r < 0x1800
}

// IsJamo reports whether r is one of the letters into which Fold decomposes Korean syllables.
func IsJamo(r rune) bool { return r >= 0x1100 && r < 0x1200 }

// Within returns a Needle for the same text that matches only within the bounds. A bound has no effect at
// an end of the text that is not part of a word, as at the end of "c++".
func (n *Needle) Within(bounds Bounds) *Needle {
	first, _ := utf8.DecodeRune(n.text)
	if !IsWordRune(first) {
		bounds &^= WordStart
	}
	last, _ := utf8.DecodeLastRune(n.text)
	if !IsWordRune(last) {
		bounds &^= WordEnd
	}
	return &Needle{text: n.text, ignoreAccents: n.ignoreAccents, bounds: bounds}
}

// Bounds returns the bounds that apply to the Needle.
func (n *Needle) Bounds() Bounds { return n.bounds }

// Index returns the offset of the first match at or after from, or -1. The text must be folded like the
// Needle.
func (n *Needle) Index(text []byte, from int) int {
	for from <= len(text) {
		i := bytes.Index(text[from:], n.text)
		if i < 0 {
			break
		}
		start := from + i
		if n.bounds.allow(text[:start], text[start+len(n.text):]) {
			return start
		}
		from = start + 1
	}
	return -1
}

// allow reports whether a match may have the given texts before and after it.
func (b Bounds) allow(before, after []byte) bool {
	if b&WordStart != 0 {
		previous, _ := utf8.DecodeLastRune(before)
		if IsWordRune(previous) {
			return false
		}
	}
	if b&(WordEnd|DomainEnd) == 0 {
		return true
	}
	if b&DomainEnd != 0 && len(after) > 0 && (after[0] == '.' || after[0] == '-') {
		after = after[1:]
	}
	next, _ := utf8.DecodeRune(after)
	return !IsWordRune(next)
}

// maxContext is the number of bytes on either side of a match that Bounds.allow may examine.
const maxContext = 1 + utf8.UTFMax

// boundedInReader searches a stream. It decides on a match only when the text after it has been read.
func (n *Needle) boundedInReader(f *normalizer, r io.Reader) (bool, error) {
	var window []byte
	from := 0 // matches that start before this offset of window have been rejected
	found, err := f.all(r, func(text []byte) bool {
		window = append(window, text...)
		undecided := len(window) - len(n.text) - maxContext
		if i := n.Index(window, from); i >= 0 && i < undecided {
			return true
		}
		from = max(from, undecided)
		dropped := max(0, from-maxContext)
		window = append(window[:0], window[dropped:]...)
		from -= dropped
		return false
	})
	if found || err != nil {
		return found, err
	}
	return n.Index(window, from) >= 0, nil
}

// A WordFolder folds streams for an index of words. It reuses its buffers, and the zero value is usable.
type WordFolder struct {
	normalizer normalizer
	piece      []byte
}

// Fold calls fn with the text of r, normalized as by the function Fold, until fn returns false. It reports
// whether it reached the end. Long text is passed in pieces that end in a space, so that no word is split.
// Only a stretch of MaxPiece bytes without any space is cut elsewhere. fn must not retain a piece.
func (w *WordFolder) Fold(r io.Reader, fn func([]byte) bool) (bool, error) {
	w.piece = w.piece[:0]
	stopped, err := w.normalizer.all(r, func(text []byte) bool {
		w.piece = append(w.piece, text...)
		if len(w.piece) < MaxPiece {
			return false
		}
		end := bytes.LastIndexByte(w.piece, ' ') + 1
		if end == 0 {
			end = len(w.piece)
		}
		more := fn(w.piece[:end])
		w.piece = append(w.piece[:0], w.piece[end:]...)
		return !more
	})
	if stopped || err != nil {
		return false, err
	}
	return fn(w.piece), nil
}
