package message

import (
	"bytes"
	"html"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/transform"

	"github.com/covey-mail/covey/internal/charset"
)

// How many raw bytes of a text part are kept for the preview.
const (
	previewPlain = 1 << 10  // allows for quoted-printable, which can triple the size
	previewHTML  = 8 << 10  // allows for the styles that precede the text
	previewStyle = 64 << 10 // used if the first previewHTML bytes have no text, as in newsletters with long style sheets
)

// A preview collects the start of the first text part that is not blank.
type preview struct {
	part   *Part
	raw    []byte
	limit  int
	filled bool // raw contains visible characters
}

// add processes a line of a part's body.
func (v *preview) add(part *Part, line []byte) {
	if part != v.part {
		if v.filled || !v.wants(part) {
			return
		}
		v.part, v.raw = part, v.raw[:0]
		if v.raw == nil {
			v.raw = make([]byte, 0, previewPlain)
		}
	}
	for len(v.raw) < v.limit {
		n := min(len(line), v.limit-len(v.raw))
		v.filled = v.filled || len(bytes.TrimSpace(line[:n])) > 0
		v.raw = append(v.raw, line[:n]...)
		if line = line[n:]; len(v.raw) < v.limit || v.limit != previewHTML || v.text() != "" {
			return
		}
		v.limit = previewStyle
	}
}

// done reports whether further lines of a part's body would add nothing.
func (v *preview) done(part *Part) bool {
	if part == v.part {
		return len(v.raw) >= v.limit
	}
	return v.filled || !v.wants(part)
}

func (v *preview) wants(part *Part) bool {
	if part.Rare != nil && part.Rare.Disposition == "attachment" {
		return false
	}
	switch part.Media {
	case "text/plain":
		v.limit = previewPlain
	case "text/html":
		v.limit = previewHTML
	default:
		return false
	}
	return true
}

// text returns the preview, with white space collapsed and control characters removed.
func (v *preview) text() string {
	if !v.filled {
		return ""
	}
	raw := v.raw
	if dec, _ := newTransferDecoder(v.part.Encoding); dec != nil {
		raw = decodeStart(dec, raw, v.limit)
	}
	if len(raw) > MaxPreview {
		raw = trimPartialRune(raw) // a partial last character would make it invalid UTF-8
	}
	name := charsetOf(v.part, raw)
	if v.part.Media != "text/html" && !v.part.delSp() && charset.NewDecoder(name) == nil && utf8.Valid(raw) {
		return oneLine(raw, MaxPreview) // the common case needs no copy
	}
	s := toUTF8(name, raw)
	switch {
	case v.part.Media == "text/html":
		s = html.UnescapeString(stripTags(s))
	case v.part.delSp():
		s, _, _ = transform.String(new(flowedJoiner), s) // it never fails
	}
	return oneLine(s, MaxPreview)
}

// decodeStart decodes enough of raw for a plain text preview, or all of it for HTML.
func decodeStart(dec transferDecoder, raw []byte, kept int) []byte {
	enough := kept
	if kept == previewPlain {
		enough = 3 * MaxPreview // text may shrink when converted to UTF-8 and when white space is collapsed
	}
	const step = 128
	out := make([]byte, 0, len(raw))
	for len(raw) > 0 && len(out) < enough {
		n := min(step, len(raw))
		out = dec.decode(out, raw[:n])
		raw = raw[n:]
	}
	if len(raw) > 0 {
		return out
	}
	return dec.end(out)
}

// trimPartialRune removes an incomplete character from the end of b.
func trimPartialRune(b []byte) []byte {
	for i := len(b) - 1; i >= max(0, len(b)-utf8.UTFMax); i-- {
		if utf8.RuneStart(b[i]) {
			if !utf8.FullRune(b[i:]) {
				return b[:i]
			}
			break
		}
	}
	return b
}

// oneLine returns the start of s without line endings and control characters, truncated at a
// character boundary.
func oneLine[T string | []byte](s T, limit int) string {
	var b strings.Builder
	b.Grow(limit)
	space := false
	for len(s) > 0 {
		r, size := rune(s[0]), 1
		if r >= utf8.RuneSelf {
			r, size = utf8.DecodeRuneInString(string(s[:min(len(s), utf8.UTFMax)]))
		}
		s = s[size:]
		switch {
		case ' ' < r && r <= '~':
		case unicode.IsSpace(r):
			space = b.Len() > 0
			continue
		case !unicode.IsPrint(r):
			continue
		}
		n := utf8.RuneLen(r)
		if space {
			n++
		}
		if b.Len()+n > limit {
			break
		}
		if space {
			b.WriteByte(' ')
			space = false
		}
		b.WriteRune(r)
	}
	return b.String()
}

// stripTags extracts the text of an HTML document in linear time, accurately enough for a preview.
// The result is not safe to display as HTML.
func stripTags(s string) string {
	var b strings.Builder
	for {
		i := strings.IndexByte(s, '<')
		if i < 0 {
			b.WriteString(s)
			return b.String()
		}
		b.WriteString(s[:i])
		if s = s[i:]; !inline(tagName(s)) {
			b.WriteByte(' ')
		}
		end := ">"
		if strings.HasPrefix(s, "<!--") {
			end = "-->"
		}
		for _, hidden := range [...]string{"style", "script", "head", "title"} {
			if len(s) > len(hidden)+1 && strings.EqualFold(s[1:1+len(hidden)], hidden) && !isLetter(s[1+len(hidden)]) {
				end = "</" + hidden
			}
		}
		i = indexFold(s, end)
		if i < 0 {
			return b.String()
		}
		if s = s[i+len(end):]; end[0] == '<' {
			_, s, _ = strings.Cut(s, ">")
		}
	}
}

// tagName returns the lower-case name of the tag at the start of s, including the slash of an end
// tag.
func tagName(s string) string {
	n := 1
	if strings.HasPrefix(s[n:], "/") {
		n++
	}
	for n < len(s) && isLetter(s[n]) {
		n++
	}
	return strings.ToLower(s[1:n])
}

func isLetter(c byte) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' }

// indexFold is a case-insensitive strings.Index. sub must not start with a letter.
func indexFold(s, sub string) int {
	for i := 0; i+len(sub) <= len(s); i++ {
		if s[i] == sub[0] && strings.EqualFold(s[i:i+len(sub)], sub) {
			return i
		}
	}
	return -1
}
