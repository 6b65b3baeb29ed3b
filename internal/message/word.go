package message

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"github.com/covey-mail/covey/internal/charset"
)

const upperHex = "0123456789ABCDEF"

// maxWord is the longest encoded word that is decoded. RFC 2047 allows 75 characters, but some
// senders put a whole subject into one word.
const maxWord = 4 << 10

// decodeWords decodes the RFC 2047 encoded words in s, in linear time. White space between two
// encoded words is dropped. Adjacent words in the same charset are joined before decoding, because
// many senders split characters across words.
func decodeWords(s string) string {
	if !strings.Contains(s, "=?") {
		return s
	}
	var d wordDecoder
	for {
		i := strings.Index(s, "=?")
		if i < 0 {
			break
		}
		w, size := parseWord(s[i:])
		if size == 0 {
			d.literal(s[:i+2])
			s = s[i+2:]
			continue
		}
		if len(d.charset) == 0 || strings.Trim(s[:i], " \t\r\n") != "" {
			d.literal(s[:i])
		}
		d.word(w)
		s = s[i+size:]
	}
	d.literal(s)
	d.flush()
	return d.out.String()
}

type wordDecoder struct {
	out     strings.Builder
	charset string // charset of the pending bytes in raw
	raw     []byte
}

// literal writes text that is not an encoded word.
func (d *wordDecoder) literal(s string) {
	if s == "" {
		return
	}
	d.flush()
	d.out.WriteString(s)
}

func (d *wordDecoder) flush() {
	if d.charset != "" {
		d.out.WriteString(toUTF8(d.charset, d.raw))
	}
	d.charset, d.raw = "", d.raw[:0]
}

func (d *wordDecoder) word(w word) {
	if !strings.EqualFold(d.charset, w.charset) || strings.Contains(strings.ToLower(w.charset), "utf-7") {
		d.flush() // a UTF-7 word may end inside its base64 section
	}
	d.charset = w.charset
	if w.encoding == 'B' {
		var b base64Decoder
		d.raw = b.end(b.decode(d.raw, []byte(w.text)))
		return
	}
	d.raw = appendQ(d.raw, w.rawText())
}

// A word is a parsed encoded word.
type word struct {
	charset  string // without the language (RFC 2231 section 5)
	encoding byte   // B or Q
	text     string
}

// parseWord parses the encoded word at the start of s. size is 0 if there is none.
func parseWord(s string) (w word, size int) {
	charset, rest, ok := strings.Cut(s[2:min(len(s), 80)], "?")
	if !ok || !isPrintable(charset) || len(rest) < 2 || rest[1] != '?' {
		return w, 0
	}
	start := 2 + len(charset) + 3
	end := strings.Index(s[start:min(len(s), start+maxWord)], "?=")
	if end < 0 {
		return w, 0
	}
	w = word{encoding: rest[0] &^ 0x20, text: s[start : start+end]}
	if w.encoding != 'B' && w.encoding != 'Q' {
		return w, 0
	}
	if w.charset, _, _ = strings.Cut(charset, "*"); w.charset == "" {
		return w, 0
	}
	return w, start + end + 2
}

// appendQ decodes the Q encoding (RFC 2047 section 4.2).
func appendQ(dst []byte, s string) []byte {
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case c == '_':
			dst = append(dst, ' ')
		case c == '=' && i+2 < len(s) && hexValue(s[i+1]) < 16 && hexValue(s[i+2]) < 16:
			dst = append(dst, hexValue(s[i+1])<<4|hexValue(s[i+2]))
			i += 2
		default:
			dst = append(dst, c)
		}
	}
	return dst
}

// cleanField converts header text to the form that a Summary stores: like cleanText, but encoded
// words are first made pure ASCII. It may modify b.
func cleanField(b []byte) []byte {
	if bytes.ContainsFunc(b, needsEscape) && bytes.Contains(b, []byte("=?")) {
		b = escapeWords(string(b))
	}
	return cleanText(b)
}

// needsEscape reports whether r is not ASCII or is not allowed in a header.
func needsEscape(r rune) bool { return r < ' ' && r != '\t' || r >= 0x7f }

// isPrintable reports whether s is non-empty ASCII without spaces or control characters.
func isPrintable(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r >= 0x7f })
}

// escapeWords encodes the raw 8-bit bytes that appear inside encoded words, in violation of RFC
// 2047 section 2. Those bytes are in the word's charset, whatever the charset of the surrounding
// text.
func escapeWords(s string) []byte {
	out := make([]byte, 0, len(s)+len(s)/2)
	for {
		i := strings.Index(s, "=?")
		if i < 0 {
			return append(out, s...)
		}
		w, size := parseWord(s[i:])
		if size == 0 {
			out = append(out, s[:i+2]...)
			s = s[i+2:]
			continue
		}
		text := i + size - len("?=") - len(w.text)
		out = append(w.appendASCII(append(out, s[:text]...)), "?="...)
		s = s[i+size:]
	}
}

// appendASCII appends the word's text as it should have been sent. In base64, invalid bytes are
// dropped.
func (w word) appendASCII(b []byte) []byte {
	for i := 0; i < len(w.text); i++ {
		switch c := w.text[i]; {
		case c == '\t' || ' ' <= c && c < 0x7f:
			b = append(b, c)
		case w.encoding == 'Q':
			b = append(b, '=', upperHex[c>>4], upperHex[c&15])
		}
	}
	return b
}

// rawText returns the original text of a Q-encoded word. Earlier versions of Covey converted raw
// 8-bit bytes in such a word from Windows-1252 to UTF-8 before storing it; rawText undoes that.
func (w word) rawText() string {
	if charset.IsASCII(w.text) {
		return w.text
	}
	out := make([]byte, 0, len(w.text))
	for _, r := range w.text {
		c, ok := charmap.Windows1252.EncodeRune(r)
		if !ok {
			return w.text
		}
		out = append(out, c)
	}
	if charset.NewDecoder(w.charset) == nil && !utf8.Valid(appendQ(nil, string(out))) {
		return w.text // it was already UTF-8
	}
	return string(out)
}

// decodeText decodes a string from a Summary for display, on one line.
func decodeText(s string) string {
	if isPlain(s) { // the common case
		return strings.TrimSpace(s)
	}
	return string(cleanText(bytes.TrimSpace([]byte(decodeWords(s)))))
}

// isPlain reports whether s is ASCII without encoded words or control characters.
func isPlain(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] >= 0x7f || s[i] == '?' && i > 0 && s[i-1] == '=' {
			return false
		}
	}
	return true
}

// SubjectText returns the decoded subject on one line, without control characters.
func (e *Envelope) SubjectText() string { return decodeText(e.Subject) }

// decodeField is like decodeText for a raw field value, which it may modify.
func decodeField(value []byte) string { return decodeText(string(cleanField(value))) }
