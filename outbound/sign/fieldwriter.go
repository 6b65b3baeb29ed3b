package sign

import (
	"encoding/base64"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/charset"
)

const (
	// foldWidth is the limit for a line with encoded words (RFC 2047 section 2).
	foldWidth = 76

	wordPrefix, wordSuffix = "=?utf-8?b?", "?="
	maxWordText            = 45 // bytes of text per encoded word, which encode to 72 characters
)

// A fieldWriter builds a header field, and folds it at white space.
type fieldWriter struct {
	b       []byte
	line    int    // offset of the last line in b
	space   string // white space that goes before the next word
	started bool   // a word has been written after the colon

	charset string // for text that is not UTF-8
}

// decode returns raw text as UTF-8. The result can contain any character, so it must be written encoded.
func (w *fieldWriter) decode(raw string) string { return charset.Text(raw, w.charset) }

// word writes text that must not be folded. The first word stays on the line with the field name,
// because some clients display the white space of a fold there.
func (w *fieldWriter) word(s string) {
	if w.space != "" && w.started && len(s) > w.available() {
		w.fold()
	}
	w.b = append(append(w.b, w.space...), s...)
	w.space, w.started = "", true
}

// available returns how many bytes fit on the line after the pending white space.
func (w *fieldWriter) available() int { return foldWidth - (len(w.b) - w.line) - len(w.space) }

// fold starts a new line, unless the current one is empty: an empty line would end the header.
func (w *fieldWriter) fold() {
	if len(w.b) == w.line {
		return
	}
	w.b = append(w.b, "\r\n"...)
	w.line = len(w.b)
}

// plain writes ASCII text unchanged.
func (w *fieldWriter) plain(s string) {
	for s != "" {
		rest := strings.TrimLeft(s, " \t")
		w.space += s[:len(s)-len(rest)]
		end := strings.IndexAny(rest, " \t")
		if end < 0 {
			end = len(rest)
		}
		if end > 0 {
			w.word(rest[:end])
		}
		s = rest[end:]
	}
}

// encoded writes UTF-8 text as encoded words (RFC 2047). Unlike mime.WordEncoder it also encodes
// ASCII, which is the only way to fold a long word without changing it.
func (w *fieldWriter) encoded(s string) {
	for s != "" {
		n := maxWordText
		if !w.started || w.space == "" { // no fold comes before this word
			n = min(n, max(utf8.UTFMax, (w.available()-len(wordPrefix+wordSuffix)-1)/4*3))
		}
		n = min(n, len(s))
		for n < len(s) && n > 1 && !utf8.RuneStart(s[n]) {
			n--
		}
		w.word(wordPrefix + base64.StdEncoding.EncodeToString([]byte(s[:n])) + wordSuffix)
		if s = s[n:]; s != "" {
			w.space = " "
		}
	}
}
