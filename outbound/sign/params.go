package sign

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/message"
)

// maxParam is the longest parameter value that is written in one piece. More clients understand
// that than the segments of RFC 2231 section 3.
const maxParam = 900

// params writes a Content-Type or Content-Disposition value, with RFC 2231 for the parameters that
// need it. It reports false if the field must stay as it is.
func (w *fieldWriter) params(value, cs string) bool {
	text := charset.Text(value, cs)
	kind, _, _ := strings.Cut(text, ";")
	list, ok := parseParams(text[len(kind):])
	if media, _, _ := strings.Cut(kind, "("); !ok || media == "" || !charset.IsASCII(media) {
		return false
	}
	w.structured(tokenize(strings.TrimRight(kind, " \t")), asciiID)
	for _, p := range list {
		ascii := charset.IsASCII(p.Value)
		switch name, extended := strings.CutSuffix(p.Name, "*"); {
		case name == "boundary" && (!ascii || len(p.Value) > maxParam || !strings.Contains(value, p.Value)):
			return false // the delimiter lines have the same bytes
		case extended:
			w.extendedParam(name, percentEncode(p.Value, func(c byte) bool { return isAttributeChar(c) || c == '%' || c == '\'' }))
		case ascii && len(quoter.Replace(p.Value)) <= maxParam:
			w.param(name, `"`+quoter.Replace(p.Value)+`"`)
		case !slices.ContainsFunc(list, func(q message.Param) bool { return q.Name == name+"*" }):
			w.extendedParam(name, "utf-8''"+percentEncode(decodeWords(p.Value), isAttributeChar))
		}
	}
	return true
}

// parseParams parses "; name=value" repeated, and joins segments. It reports false if there are
// so many that some could be lost.
func parseParams(text string) ([]message.Param, bool) {
	field := strings.NewReader("Content-Disposition: inline" + text + "\r\n\r\n")
	sum, err := message.Parse(field)
	if err == nil {
		sum, err = sum.Complete(message.Source{Open: func() (io.ReaderAt, error) { return field, nil }})
	}
	if err != nil || sum.Flags&message.Truncated != 0 || sum.Root.Rare == nil {
		return nil, false
	}
	return sum.Root.Rare.DispositionParams, true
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

// startsCharacter reports whether percent-encoded UTF-8 can be split at i. Some clients decode
// each segment by itself.
func startsCharacter(s string, i int) bool {
	continuation := s[i] == '%' && i+1 < len(s) && strings.IndexByte("89ABab", s[i+1]) >= 0
	return !continuation && s[i-1] != '%' && s[i-2] != '%'
}
