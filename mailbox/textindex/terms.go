package textindex

import (
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/message"
)

// A long word is indexed as overlapping windows. Each is maxTerm bytes long and starts "stride"
// bytes after the previous one, so any substring no longer than the stride fits in one window.
const (
	maxTerm = 48
	stride  = 24
)

// splitVersion must change whenever the way text is split into terms changes.
const splitVersion = "3"

// A class determines how a character is indexed.
type class uint8

const (
	separator class = iota // not indexed
	letter                 // letters, marks and digits, which form words
	jamo                   // Korean letters, which form terms of their own so that "DHL에서" has the word DHL
	wide                   // scripts without word spacing, and everything from U+2E80; indexed as pairs
)

// shortClasses is a lookup table for characters of one or two UTF-8 bytes.
var shortClasses = func() (t [0x800]class) {
	for i := range t {
		if message.IsWordRune(rune(i)) {
			t[i] = letter
		}
	}
	return t
}()

// classify returns the class and length of the first character in t.
func classify(t []byte) (class, int) {
	if t[0] < utf8.RuneSelf {
		return shortClasses[t[0]], 1
	}
	if t[0] < 0xE0 && len(t) > 1 {
		return shortClasses[(int(t[0]&0x1F)<<6|int(t[1]&0x3F))&0x7FF], 2
	}
	r, n := utf8.DecodeRune(t)
	switch {
	case message.IsUnspaced(r):
		return wide, n
	case message.IsJamo(r):
		return jamo, n
	case message.IsWordRune(r):
		return letter, n
	}
	return separator, n
}

// A run is a maximal stretch of characters of one class. Terms never cross a run boundary, and
// boundaries depend only on the adjacent characters. A search string therefore has the same runs as
// any text that contains it, except that its first and last run may extend further in the text.
type run struct {
	class      class
	start, end int
}

// next returns the first non-separator run at or after offset i, or false if there is none.
func next(t []byte, i int) (run, bool) {
	for i < len(t) {
		c, n := classify(t[i:])
		if c == separator {
			i += n
			continue
		}
		r := run{c, i, i + n}
		for r.end < len(t) {
			if c, n = classify(t[r.end:]); c != r.class {
				break
			}
			r.end += n
		}
		return r, true
	}
	return run{}, false
}

// split calls fn for each term of a text, including duplicates.
func split(t []byte, fn func([]byte)) {
	for r, ok := next(t, 0); ok; r, ok = next(t, r.end) {
		if w := t[r.start:r.end]; r.class == wide {
			pairs(w, fn)
		} else {
			windows(w, fn)
		}
	}
}

// windows calls fn with a word, or with the windows of a long one. All windows but the first start with
// continuationMark, so that they are not taken for the start of a word.
func windows(w []byte, fn func([]byte)) {
	fn(w[:min(len(w), maxTerm)])
	var term []byte
	for len(w) > maxTerm {
		w = w[stride:]
		term = append(term[:0], continuationMark)
		term = append(term, w[:min(len(w), maxTerm)]...)
		fn(term)
	}
}

// pairs calls fn for each pair of adjacent characters, or once if w is a single character.
func pairs(w []byte, fn func([]byte)) {
	_, n := utf8.DecodeRune(w)
	if n == len(w) {
		fn(w)
		return
	}
	for n < len(w) {
		_, second := utf8.DecodeRune(w[n:])
		fn(w[:n+second])
		w, n = w[n:], second
	}
}
