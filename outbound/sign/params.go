package sign

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/message"
)

// maxParam is the longest parameter value that is written in one piece. More clients understand
// that form than the continuations of RFC 2231 section 3.
const maxParam = 900

// params writes a Content-Type or Content-Disposition value, using RFC 2231 for the parameters that
// need it. It returns false if the field must stay unchanged.
func (w *fieldWriter) params(value string) bool {
	tokens := tokenize(value)
	if end := slices.Index(tokens, ";"); end >= 0 {
		tokens = tokens[:end]
	}
	kind := strings.Join(tokens, "")
	list, ok := parseParams(value[len(kind):])
	if media, _, _ := strings.Cut(kind, "("); !ok || media == "" || !charset.IsASCII(media) || strings.ContainsAny(media, `"<[`) {
		return false
	}
	w.structured(tokenize(strings.TrimRight(kind, " \t")), asciiID)
	for _, p := range list {
		ascii := charset.IsASCII(p.Value)
		switch name, extended := strings.CutSuffix(p.Name, "*"); {
		case name == "boundary" && (!ascii || len(p.Value) > maxParam || !strings.Contains(value, p.Value)):
			return false // it must match the boundary lines in the body
		case extended:
			w.extendedParam(name, percentEncode(p.Value, func(c byte) bool { return isAttributeChar(c) || c == '%' || c == '\'' }))
		case ascii && len(quoter.Replace(p.Value)) <= maxParam:
			w.param(name, `"`+quoter.Replace(p.Value)+`"`)
		case !slices.ContainsFunc(list, func(q message.Param) bool { return q.Name == name+"*" }):
			w.extendedParam(name, "utf-8''"+percentEncode(decodeWords(w.decode(p.Value)), isAttributeChar))
		}
	}
	return true
}

// parseParams parses a list of "; name=value" parameters and joins continuations. It returns false
// if there are so many that some could be lost. Values keep their raw bytes in any charset.
func parseParams(text string) ([]message.Param, bool) {
	legacy := !utf8.ValidString(text)
	if legacy {
		text = maskBytes(text)
	}
	field := strings.NewReader("Content-Disposition: inline" + text + "\r\n\r\n")
	summary, err := message.Parse(field)
	if err == nil {
		summary, err = summary.Complete(message.Source{Open: func() (io.ReaderAt, error) { return field, nil }})
	}
	if err != nil || summary.Flags&message.Truncated != 0 || summary.Root.Rare == nil {
		return nil, false
	}
	list := summary.Root.Rare.DispositionParams
	for i := 0; legacy && i < len(list); i++ {
		list[i].Value = unmaskBytes(list[i].Value)
	}
	return list, true
}

// maskBase is the first of the 256 private-use characters that maskBytes substitutes for bytes.
const maskBase = 0xf700

// maskBytes hides 8-bit bytes from package message, which would guess their charset. It also hides
// a backslash that may be the second byte of a character, unless hiding it would change where a
// quoted string or a comment ends.
func maskBytes(s string) string {
	var b strings.Builder
	for i, c := range []byte(s) {
		second := c == '\\' && i > 0 && s[i-1] >= utf8.RuneSelf && i+1 < len(s) && strings.IndexByte(`"\()`, s[i+1]) < 0
		if c >= utf8.RuneSelf || second {
			b.WriteRune(maskBase + rune(c))
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}

func unmaskBytes(s string) string {
	var b []byte
	for _, r := range s {
		if maskBase <= r && r <= maskBase+0xff {
			b = append(b, byte(r-maskBase))
		} else {
			b = utf8.AppendRune(b, r)
		}
	}
	return string(b)
}

var quoter = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

func isAttributeChar(c byte) bool {
	return c > ' ' && c < 0x7f && strings.IndexByte(`*'%()<>@,;:\"/[]?=`, c) < 0
}

func (w *fieldWriter) param(name, value string) {
	w.word(";")
	w.space = " "
	w.word(name + "=" + value)
}

// extendedParam writes a percent-encoded value that begins with its charset (RFC 2231 section 4).
func (w *fieldWriter) extendedParam(name, value string) {
	if len(value) <= maxParam {
		w.param(name+"*", value)
		return
	}
	for i := 0; value != ""; i++ {
		n := min(maxParam, len(value))
		for n < len(value) && n > maxParam/2 && !startsCharacter(value, n) {
			n--
		}
		w.param(fmt.Sprintf("%s*%d*", name, i), value[:n])
		value = value[n:]
	}
}

// startsCharacter reports whether percent-encoded UTF-8 can be split at i. Some clients decode each
// segment separately.
func startsCharacter(s string, i int) bool {
	continuation := s[i] == '%' && i+1 < len(s) && strings.IndexByte("89ABab", s[i+1]) >= 0
	return !continuation && s[i-1] != '%' && s[i-2] != '%'
}
