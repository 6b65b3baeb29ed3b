// Package highlight finds where search terms occur in text that is shown to the user. It compares
// text as a search does, in the form that message.FoldUnaccented returns, and reports positions in
// the original text. Time is proportional to the length of the text, which the caller must limit.
package highlight

import (
	"bytes"
	"cmp"
	"html/template"
	"iter"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/message"
)

// Terms are search strings from message.NewUnaccentedNeedle.
type Terms []*message.Needle

// A span is a range of bytes.
type span struct{ start, end int }

// HTML returns text, escaped, with each match in a mark element. It returns "" if nothing matches.
func (t Terms) HTML(text string) template.HTML {
	spans := t.find(text, -1)
	if len(spans) == 0 {
		return ""
	}
	var b strings.Builder
	at := 0
	for _, s := range spans {
		b.WriteString(template.HTMLEscapeString(text[at:s.start]) + "<mark>" + template.HTMLEscapeString(text[s.start:s.end]) + "</mark>")
		at = s.end
	}
	return template.HTML(b.String() + template.HTMLEscapeString(text[at:]))
}

// Missing returns the terms that occur in none of the texts.
func (t Terms) Missing(texts ...string) Terms {
	return slices.DeleteFunc(slices.Clone(t), func(n *message.Needle) bool { return slices.ContainsFunc(texts, n.In) })
}

// Lengths of a passage, in characters. The lead is short, so that a narrow row still shows the match.
const (
	passageLead = 16
	passageTail = 160
)

// Passage returns the text around the first match, or "" if there is none. An ellipsis stands for
// omitted text.
func (t Terms) Passage(text string) string {
	spans := t.find(text, 1)
	if len(spans) == 0 {
		return ""
	}
	start, end := spans[0].start, spans[0].end
	for range passageLead {
		_, size := utf8.DecodeLastRuneInString(text[:start])
		start -= size
	}
	for range passageTail {
		_, size := utf8.DecodeRuneInString(text[end:])
		end += size
	}
	before, after := "", ""
	if start > 0 {
		before = "…"
		start += strings.IndexByte(text[start:spans[0].start], ' ') + 1 // start at a word, if the script has spaces
	}
	if end < len(text) {
		after = "…"
	}
	return before + text[start:end] + after
}

// find returns the matches in text, sorted and merged. It finds each term at most limit times, unless
// limit is negative.
func (t Terms) find(text string, limit int) []span {
	if len(t) == 0 {
		return nil
	}
	folded := make([]byte, 0, len(text))
	for _, b := range characters(text) {
		folded = append(folded, b...)
	}
	var matches []span // in folded
	for _, n := range t {
		size := len(n.Folded())
		for at, left := 0, limit; size > 0 && left != 0; left-- {
			start := n.Index(folded, at)
			if start < 0 {
				break
			}
			at = start + size
			matches = append(matches, span{start, at})
		}
	}
	slices.SortFunc(matches, func(a, b span) int { return cmp.Compare(a.start, b.start) })
	return unfold(text, matches)
}

// unfold converts sorted spans of the folded text to spans of whole characters of the original.
func unfold(text string, matches []span) (spans []span) {
	at := 0 // in the folded text
	for char, b := range characters(text) {
		for len(matches) > 0 && matches[0].end <= at {
			matches = matches[1:]
		}
		if len(matches) == 0 {
			break
		}
		if at += len(b); matches[0].start >= at {
			continue
		}
		if n := len(spans); n > 0 && spans[n-1].end == char.start {
			spans[n-1].end = char.end
		} else {
			spans = append(spans, char)
		}
	}
	return spans
}

// characters yields each character of text, together with its combining marks, and its folded form.
// That form is valid until the next iteration, and is empty for repeated white space and for
// characters that a search ignores.
func characters(text string) iter.Seq2[span, []byte] {
	return func(yield func(span, []byte) bool) {
		var folded []byte
		afterSpace := false
		for start := 0; start < len(text); {
			r, size := utf8.DecodeRuneInString(text[start:])
			end := start + size
			for end < len(text) && text[end] >= utf8.RuneSelf {
				next, size := utf8.DecodeRuneInString(text[end:])
				if !combines(next) {
					break
				}
				end += size
			}
			if end == start+1 && r >= ' ' && r < utf8.RuneSelf && r != '`' { // only the case can change
				folded = append(folded[:0], byte(unicode.ToLower(r)))
			} else {
				folded = append(folded[:0], message.FoldUnaccented(text[start:end])...)
			}
			if afterSpace {
				folded = append(folded[:0], bytes.TrimPrefix(folded, []byte(" "))...)
			}
			if len(folded) > 0 {
				afterSpace = folded[len(folded)-1] == ' '
			}
			if !yield(span{start, end}, folded) {
				return
			}
			start = end
		}
	}
}

// combines reports whether r is drawn as part of the preceding character. Besides marks, these are the
// half-width Japanese voicing signs, and the vowels and final consonants of decomposed Hangul.
func combines(r rune) bool {
	return unicode.IsMark(r) || r == 0xFF9E || r == 0xFF9F || r >= 0x1160 && r <= 0x11FF
}
