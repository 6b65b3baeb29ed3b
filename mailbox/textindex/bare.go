package textindex

import (
	"bytes"
	"slices"

	"github.com/covey-mail/covey/internal/message"
)

// A bareSplitter finds the additional terms that a search without accents needs. Such a search applies
// message.StripAccents to the stored terms, which is enough for most words. It is not enough where
// stripping changes how a word is split: "rech-nung" with a soft hyphen is stored as two terms, but
// must be found as "rechnung". The zero value is usable.
type bareSplitter struct {
	word           []byte // after stripping
	stored, needed []byte // the word's terms, each followed by a zero byte
	term           []byte
}

// split calls fn for each additional term of a folded text. The terms end in bareMark.
func (s *bareSplitter) split(text []byte, fn func([]byte)) {
	for word := range bytes.SplitSeq(text, []byte(" ")) {
		s.splitWord(word, fn)
	}
}

// splitVisible calls fn for exactly the terms that the text has after stripping. Visible text is searched
// only without accents, and there "nung" must not be found as a word of "rech-nung".
func (s *bareSplitter) splitVisible(text []byte, fn func([]byte)) {
	for word := range bytes.SplitSeq(text, []byte(" ")) {
		if !s.splitWord(word, fn) {
			split(word, fn)
		}
	}
}

// splitWord calls fn for the additional terms of a word, and reports whether stripping splits it differently.
func (s *bareSplitter) splitWord(word []byte, fn func([]byte)) bool {
	s.word = message.StripAccents(append(s.word[:0], word...))
	if bytes.Equal(s.word, word) || s.hasSameTerms(word) {
		return false
	}
	split(s.word, func(term []byte) {
		s.term = append(append(s.term[:0], term...), bareMark)
		fn(s.term)
	})
	return true
}

// hasSameTerms reports whether stripping the terms of word results in the terms of s.word.
func (s *bareSplitter) hasSameTerms(word []byte) bool {
	s.stored = message.StripAccents(appendTerms(s.stored[:0], word))
	s.needed = appendTerms(s.needed[:0], s.word)
	return bytes.Equal(s.stored, s.needed)
}

func appendTerms(b, text []byte) []byte {
	split(text, func(term []byte) { b = append(append(b, term...), 0) })
	return b
}

// overlapsWhenBare reports whether a piece of a long text still shares enough with the next piece after
// stripping. If its end consists mostly of invisible characters, a word may be whole in neither piece.
func overlapsWhenBare(piece []byte) bool {
	if len(piece) < message.MaxPiece {
		return true
	}
	shared := slices.Clone(piece[len(piece)-message.PieceOverlap:])
	return len(message.StripAccents(shared)) >= maxTerm
}

// endsAtWord reports whether a piece from a message.WordFolder has only whole words.
func endsAtWord(piece []byte) bool {
	return len(piece) < message.MaxPiece || piece[len(piece)-1] == ' '
}
