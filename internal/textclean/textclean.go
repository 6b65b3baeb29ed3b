// Package textclean normalizes untrusted text for display, storage and comparison.
package textclean

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/message"
)

// Line returns s as a single trimmed line of at most limit bytes. It replaces white space with
// spaces, and removes control characters, bidirectional controls and invalid UTF-8.
func Line(s string, limit int) string {
	s = strings.Map(func(c rune) rune {
		switch {
		case unicode.IsSpace(c):
			return ' '
		case c == utf8.RuneError, unicode.IsControl(c), unicode.Is(unicode.Bidi_Control, c):
			return -1
		}
		return c
	}, s)
	s = strings.TrimSpace(s)
	if len(s) <= limit {
		return s
	}
	for limit > 0 && !utf8.RuneStart(s[limit]) {
		limit--
	}
	return strings.TrimSpace(s[:limit])
}

// LineChars is like Line, but the limit is in characters, as in a form field.
func LineChars(s string, limit int) string {
	s = Line(s, limit*utf8.UTFMax)
	for i := range s {
		if limit--; limit < 0 {
			return strings.TrimSpace(s[:i])
		}
	}
	return s
}

// Lines converts all line endings to LF, and removes invalid UTF-8 and ASCII control characters
// other than tab.
func Lines(text string) string {
	text = strings.ReplaceAll(strings.ReplaceAll(text, "\r\n", "\n"), "\r", "\n")
	return strings.Map(func(c rune) rune {
		if c == utf8.RuneError || c < ' ' && c != '\n' && c != '\t' || c == 0x7f {
			return -1
		}
		return c
	}, text)
}

// Fold returns s in a form for searching and sorting that ignores case and accents.
func Fold(s string) string {
	for i := range len(s) {
		if s[i] >= utf8.RuneSelf {
			return string(message.StripAccents([]byte(message.Fold(s))))
		}
	}
	return strings.ToLower(s)
}
