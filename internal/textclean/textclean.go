// Package textclean normalizes untrusted text for display, storage and comparison.
package textclean

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/message"
)

// Line makes foreign text one line of printable characters, at most most octets.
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

// LineChars is clean with a limit in characters, as form fields count.
func LineChars(s string, limit int) string {
	s = Line(s, limit*utf8.UTFMax)
	for i := range s {
		if limit--; limit < 0 {
			return strings.TrimSpace(s[:i])
		}
	}
	return s
}

// Lines makes all line ends line feeds, and drops what no text has.
func Lines(text string) string {
	text = strings.ReplaceAll(strings.ReplaceAll(text, "\r\n", "\n"), "\r", "\n")
	return strings.Map(func(c rune) rune {
		if c == utf8.RuneError || c < ' ' && c != '\n' && c != '\t' || c == 0x7f {
			return -1
		}
		return c
	}, text)
}

// Fold returns a text as people look for it, and sort by it: case and accents make no difference.
func Fold(s string) string {
	for i := range len(s) {
		if s[i] >= utf8.RuneSelf {
			return string(message.Bare([]byte(message.Fold(s))))
		}
	}
	return strings.ToLower(s)
}
