package ical

import (
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/textclean"
)

// A Property is a content line, in UTF-8 and without control characters other than tab.
type Property struct {
	Name   string            // in uppercase
	Params map[string]string // by uppercase name; without quotes
	Value  string            // decoded from its ENCODING, but still escaped: see Text
}

// Name parameters use the escapes of RFC 6868, plus a common nonstandard one.
var nameEscapes = strings.NewReplacer("^^", "^", "^'", `"`, "^n", " ", `\,`, ",")

// CommonName returns the unescaped CN parameter, as one line.
func (p Property) CommonName() string {
	return strings.TrimSpace(nameEscapes.Replace(p.Params["CN"]))
}

// timeProperties have a single time as their value.
var timeProperties = []string{"DTSTART", "DTEND", "RECURRENCE-ID"}

// parseLine parses a content line (RFC 5545 section 3.1). A malformed line yields an empty name.
func parseLine(line string) Property {
	line = textclean.Truncate(line, maxLine)
	p := splitLine(line, 0)
	if p.Params["TZID"] == "" || !slices.Contains(timeProperties, p.Name) {
		return p
	}
	// An unquoted TZID such as "(UTC+01:00) Berlin" ends at the colon that a time follows.
	for rest := p.Value; rest != ""; _, rest, _ = strings.Cut(rest, ":") {
		if _, ok := ParseTime(rest); ok {
			return splitLine(line, len(line)-len(rest)-1)
		}
	}
	return p
}

// splitLine splits a content line. Colons before the offset minColon do not end the parameters.
func splitLine(line string, minColon int) Property {
	i := strings.IndexAny(line, ";:")
	if i < 0 {
		return Property{}
	}
	p := Property{Name: strings.ToUpper(strings.TrimSpace(line[:i])), Params: make(map[string]string)}
	for line[i] == ';' {
		start := i + 1
		n := paramEnd(line[start:], minColon-start)
		if n < 0 {
			return Property{}
		}
		i = start + n
		name, value, _ := strings.Cut(line[start:i], "=")
		name = strings.ToUpper(strings.TrimSpace(name))
		p.Params[name] = textclean.Truncate(strings.ReplaceAll(value, `"`, ""), maxParam)
	}
	p.Value = line[i+1:]
	return p
}

// paramEnd returns the offset at which a parameter ends, or -1. Its value may be a comma-separated
// list whose elements are quoted.
func paramEnd(s string, minColon int) int {
	quoted := false
	valueStart := -1
	for i := range len(s) {
		switch c := s[i]; {
		case c == '=' && valueStart < 0:
			valueStart = i + 1
		case c == '"' && valueStart >= 0 && (quoted || i == valueStart || s[i-1] == ','):
			quoted = !quoted
		case !quoted && (c == ';' || c == ':' && i >= minColon):
			return i
		}
	}
	return -1
}
