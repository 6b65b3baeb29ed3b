package vcard

import (
	"cmp"
	"encoding/base64"
	"io"
	"mime/quotedprintable"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/charset"
)

// A property is one line of a card.
type property struct {
	name  string // in uppercase
	value string // as UTF-8, still with its escapes
	rank  int    // preference among properties with this name; 1 is the highest

	assumed bool // see Report.AssumedCharset
}

// unranked is the rank of a property that is not marked as preferred (RFC 6350 section 5.3).
const unranked = 101

// parse parses a line into its name, parameters and value. It ignores a group prefix.
func parse(line string) property {
	quoted, end := false, -1
	for i := 0; i < len(line) && end < 0; i++ {
		switch {
		case line[i] == '"':
			quoted = !quoted
		case line[i] == ':' && !quoted:
			end = i
		}
	}
	if end < 0 {
		return property{}
	}
	head, value := strings.ToUpper(line[:end]), line[end+1:]
	name, params, _ := strings.Cut(head, ";")
	p := property{name: strings.TrimSpace(name[strings.LastIndexByte(name, '.')+1:]), rank: unranked}
	set := ""
	for param := range strings.FieldsFuncSeq(strings.ReplaceAll(params, `"`, ""), func(r rune) bool { return r == ';' || r == ',' }) {
		switch key, arg, _ := strings.Cut(strings.TrimSpace(param), "="); {
		case key == "CHARSET": // version 2.1
			set = arg
		case key == "PREF", key == "TYPE" && arg == "PREF": // PREF=1 in 4.0, TYPE=PREF in 3.0, PREF in 2.1
			n, _ := strconv.Atoi(arg)
			p.rank = min(p.rank, max(n, 1))
		case key == "QUOTED-PRINTABLE", arg == "QUOTED-PRINTABLE":
			if b, err := io.ReadAll(quotedprintable.NewReader(strings.NewReader(value))); err == nil {
				value = string(b)
			}
		case key == "ENCODING" && (arg == "B" || arg == "BASE64") && p.name != "PHOTO":
			b, _ := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(value), ""))
			value = cmp.Or(string(b), value)
		}
	}
	p.value = charset.Text(value, set)
	p.assumed = !utf8.ValidString(value) && len(line) < maxLine && charset.NewDecoder(set) == nil // truncation may split a character
	return p
}

// is reports whether p is BEGIN:VCARD or END:VCARD, as selected by name.
func (p property) is(name string) bool {
	return p.name == name && strings.EqualFold(strings.TrimSpace(p.value), "VCARD")
}

// fullName formats an N property, whose components are family name, given name, additional names,
// prefix and suffix.
func (p property) fullName(version string) string {
	var parts [5]string
	for i, part := range split(p.value) {
		if i < len(parts) {
			parts[i] = strings.TrimSpace(unescape(part, version))
		}
	}
	return strings.Join(strings.Fields(strings.Join([]string{parts[3], parts[1], parts[2], parts[0], parts[4]}, " ")), " ")
}

// split splits a value at its unescaped semicolons.
func split(s string) (parts []string) {
	from := 0
	for i := 0; i < len(s); i++ {
		switch s[i] {
		case '\\':
			i++
		case ';':
			parts, from = append(parts, s[from:i]), i+1
		}
	}
	return append(parts, s[from:])
}
