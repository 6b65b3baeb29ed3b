package vcard

import (
	"cmp"
	"encoding/base64"
	"io"
	"mime/quotedprintable"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/calendar/csvlayout"
	"github.com/covey-mail/covey/internal/charset"
)

// A Property is one unfolded line of a card. Its fields are read-only; see WithValue.
type Property struct {
	Group string // "item1" in "item1.EMAIL"
	Name  string // in uppercase
	Value string // as written; see Text

	Truncated bool // the line reached the limit given to Scan

	params string // as written, each after a semicolon
	raw    string // the folded line with its line end, or "" if the property is new or edited
	legacy bool   // from a card of version 2.1
}

// A Param is a parameter. One without a name, as in "TEL;HOME", is named TYPE or ENCODING.
type Param struct {
	Name   string   // in uppercase
	Values []string // decoded; at least one
}

// NewText returns a property with a text value.
func NewText(name, text string) Property { return Property{Name: name, Value: Escape(text)} }

// WithValue returns p with another value, which is already escaped.
func (p Property) WithValue(value string) Property {
	if p.isEncodedText() {
		p = p.without([]string{"ENCODING", "CHARSET"}, nil)
	}
	p.Value = value
	p.raw = ""
	return p
}

// parseProperty splits an unfolded line. The name is empty if the line has no value.
func parseProperty(line string) Property {
	head, value, ok := cutUnquoted(line, ':')
	if !ok || len(head) > maxHead {
		return Property{}
	}
	name, _, _ := strings.Cut(head, ";")
	dot := strings.LastIndexByte(name, '.')
	return Property{
		Group:  name[:max(dot, 0)],
		Name:   strings.ToUpper(strings.TrimSpace(name[dot+1:])),
		Value:  value,
		params: head[len(name):],
	}
}

func cutUnquoted(s string, separator byte) (before, after string, found bool) {
	quoted := false
	for i := range len(s) {
		switch {
		case s[i] == '"':
			quoted = !quoted
		case s[i] == separator && !quoted:
			return s[:i], s[i+1:], true
		}
	}
	return s, "", false
}

func splitUnquoted(s string, separator byte) (parts []string) {
	for more := true; more; {
		var part string
		part, s, more = cutUnquoted(s, separator)
		parts = append(parts, part)
	}
	return parts
}

// String returns the unfolded line.
func (p Property) String() string {
	name := p.Name
	if name == appleLabel {
		name = "X-ABLabel" // not every client ignores case
	}
	return strings.TrimPrefix(p.Group+".", ".") + name + p.params + ":" + p.Value
}

var (
	paramDecoder = strings.NewReplacer(`"`, "", "^n", "\n", "^'", `"`, "^^", "^") // RFC 6868
	paramEncoder = strings.NewReplacer("\n", "^n", `"`, "^'", "^", "^^")
	encodings    = []string{"QUOTED-PRINTABLE", "BASE64", "8BIT", "7BIT"}
)

// Params returns the parameters in order. A name can occur more than once.
func (p Property) Params() (list []Param) {
	for _, text := range splitUnquoted(p.params, ';') {
		if text != "" {
			list = append(list, parseParam(text))
		}
	}
	return list
}

func parseParam(text string) Param {
	name, values, named := strings.Cut(strings.TrimSpace(text), "=")
	param := Param{Name: strings.ToUpper(name)}
	if !named {
		values = name
		param.Name = "TYPE"
		if containsFold(encodings, name) {
			param.Name = "ENCODING"
		}
	}
	if param.Name == "TYPE" { // RFC 6350 quotes the whole list in its examples
		values = strings.ReplaceAll(values, `"`, "")
	}
	for _, value := range splitUnquoted(values, ',') {
		param.Values = append(param.Values, paramDecoder.Replace(strings.TrimSpace(value)))
	}
	return param
}

// Param returns the values of all parameters with a name, or nil if there is none.
func (p Property) Param(name string) (values []string) {
	for _, param := range p.Params() {
		if strings.EqualFold(param.Name, name) {
			values = append(values, param.Values...)
		}
	}
	return values
}

func (p Property) has(param, value string) bool { return containsFold(p.Param(param), value) }

func containsFold(list []string, s string) bool {
	return slices.ContainsFunc(list, func(item string) bool { return strings.EqualFold(item, s) })
}

// Unranked is the rank of a property that is not marked as preferred (RFC 6350 section 5.3).
const Unranked = 101

// Rank returns the preference of p among the properties with its name. The highest is 1.
func (p Property) Rank() int {
	if p.has("TYPE", "PREF") {
		return 1
	}
	rank := Unranked
	for _, value := range p.Param("PREF") {
		n, _ := strconv.Atoi(value) // anything else counts as 1
		rank = min(rank, max(n, 1))
	}
	return rank
}

// IsFax reports whether a TEL property is only a fax number.
func (p Property) IsFax() bool { return csvlayout.IsFax(p.params) }

// without returns p without some parameters, and without some values of TYPE.
func (p Property) without(names, types []string) Property {
	var b strings.Builder
	for _, text := range splitUnquoted(p.params, ';') {
		switch param := parseParam(text); {
		case text == "", slices.Contains(names, param.Name):
		case param.Name != "TYPE":
			b.WriteString(";" + text)
		default:
			for _, value := range param.Values {
				if !containsFold(types, value) {
					b.WriteString(";TYPE=" + encodeParam(value))
				}
			}
		}
	}
	p.params = b.String()
	p.raw = ""
	return p
}

func encodeParam(value string) string {
	value = paramEncoder.Replace(value)
	if strings.ContainsAny(value, ",;:") {
		return `"` + value + `"`
	}
	return value
}

func (p Property) isPrintable() bool {
	return strings.Contains(strings.ToUpper(p.params), "QUOTED-PRINTABLE")
}

func (p Property) isBase64() bool { return p.has("ENCODING", "B") || p.has("ENCODING", "BASE64") }

// textProperties are those in which base64 encodes text, and not an image or a key.
var textProperties = []string{"FN", "N", "ORG", "NICKNAME", "EMAIL", "TEL", "NOTE", "ADR", "LABEL", "TITLE", "ROLE", "CATEGORIES"}

func (p Property) isBinary() bool { return p.isBase64() && !slices.Contains(textProperties, p.Name) }

func (p Property) isEncodedText() bool { return p.isPrintable() || p.isBase64() && !p.isBinary() }

// Decode returns the value in UTF-8 without a transfer encoding, but still with its escapes. Binary
// values stay in base64. It also reports whether it had to assume a charset.
func (p Property) Decode() (value string, assumed bool) {
	value = p.Value
	switch {
	case p.isPrintable():
		if b, err := io.ReadAll(quotedprintable.NewReader(strings.NewReader(value))); err == nil {
			value = string(b)
		}
	case p.isBase64() && !p.isBinary():
		b, _ := base64.StdEncoding.DecodeString(spaceRemover.Replace(value)) // keep what can be decoded
		value = cmp.Or(string(b), value)
	}
	set := cmp.Or(p.Param("CHARSET")...)
	return charset.Text(value, set), !utf8.ValidString(value) && charset.NewDecoder(set) == nil
}

// Text returns the decoded and unescaped value.
func (p Property) Text() string {
	value, _ := p.Decode()
	return p.unescape(value)
}

// Parts returns the text of each part of a structured value (';') or of a list (',').
func (p Property) Parts(separator byte) []string {
	value, _ := p.Decode()
	parts := SplitValue(value, separator)
	for i, part := range parts {
		parts[i] = strings.TrimSpace(p.unescape(part))
	}
	return parts
}

// SplitValue splits a value at its unescaped separators. After 1,000 parts the rest stays in one.
func SplitValue(s string, separator byte) (parts []string) {
	from := 0
	for i := 0; i < len(s) && len(parts) < maxParts; i++ {
		switch s[i] {
		case '\\':
			i++
		case separator:
			parts = append(parts, s[from:i])
			from = i + 1
		}
	}
	return append(parts, s[from:])
}

var (
	escaper      = strings.NewReplacer(`\`, `\\`, ";", `\;`, ",", `\,`, "\r\n", `\n`, "\n", `\n`, "\r", `\n`)
	unescaper    = strings.NewReplacer(`\\`, `\`, `\n`, "\n", `\N`, "\n", `\;`, ";", `\,`, ",", `\:`, ":")
	spaceRemover = strings.NewReplacer(" ", "", "\t", "")
)

// Escape returns text as a value of version 3.0 or 4.0.
func Escape(text string) string { return escaper.Replace(text) }

// Unescape reads a value of a card in the given version. In 2.1 a backslash escapes only a semicolon.
func Unescape(value, version string) string {
	return Property{legacy: version == "2.1"}.unescape(value)
}

func (p Property) unescape(s string) string {
	if p.legacy {
		return strings.ReplaceAll(s, `\;`, ";")
	}
	return unescaper.Replace(s)
}

// delimits reports whether p is BEGIN:VCARD or END:VCARD, for a name of "BEGIN" or "END".
func (p Property) delimits(name string) bool {
	return p.Name == name && strings.EqualFold(strings.TrimSpace(p.Value), "VCARD")
}

// WithoutScheme removes a URI scheme such as "tel:" from s, ignoring case.
func WithoutScheme(s, scheme string) string {
	if len(s) >= len(scheme) && strings.EqualFold(s[:len(scheme)], scheme) {
		return s[len(scheme):]
	}
	return s
}
