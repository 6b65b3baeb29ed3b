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
	Cut    bool              // the end of the value is missing
}

// Name parameters use the escapes of RFC 6868, plus a common nonstandard one.
var nameEscapes = strings.NewReplacer("^^", "^", "^'", `"`, "^n", " ", `\,`, ",")

// CommonName returns the unescaped CN parameter, as one line.
func (p Property) CommonName() string {
	return strings.TrimSpace(nameEscapes.Replace(p.Params["CN"]))
}

// timeProperties have a single time as their value.
var timeProperties = []string{"DTSTART", "DTEND", "DUE", "RECURRENCE-ID"}

// parseLine parses a content line for display. A malformed line yields an empty name.
func parseLine(line string) Property {
	l := scanLine(textclean.Truncate(line, maxLine))
	p := l.property()
	p.Cut = len(line) > maxLine
	return p
}

func (l *Line) property() Property {
	p := Property{Name: l.Name, Params: make(map[string]string), Value: l.value}
	for name, source := range l.eachParam {
		_, value, _ := strings.Cut(source, "=")
		p.Params[name] = textclean.Truncate(strings.ReplaceAll(value, `"`, ""), maxParam)
	}
	return p
}

// scanLine parses a content line (RFC 5545 section 3.1). A malformed line yields an empty name.
func scanLine(line string) Line {
	l := splitLine(line, 0)
	hasTimes := slices.Contains(timeProperties, l.Name) || l.Name == "EXDATE" || l.Name == "RDATE"
	if !hasTimes || !strings.Contains(l.value, ":") || l.Param("TZID") == "" {
		return l
	}
	// An unquoted TZID such as "(UTC+01:00) Berlin" ends at the colon that a time follows.
	for rest := l.value; rest != "" && len(line)-len(rest) < maxLine; _, rest, _ = strings.Cut(rest, ":") {
		first, _, _ := strings.Cut(rest[:min(len(rest), maxTime+1)], ",")
		if _, ok := ParseTime(first); ok {
			return splitLine(line, len(line)-len(rest)-1)
		}
	}
	return l
}

// splitLine splits a content line. Colons before the offset minColon do not end the parameters.
func splitLine(line string, minColon int) Line {
	nameEnd := strings.IndexAny(line, ";:")
	if nameEnd < 0 {
		return Line{}
	}
	i := nameEnd
	for line[i] == ';' {
		start := i + 1
		n := paramEnd(line[start:], minColon-start)
		if n < 0 {
			return Line{}
		}
		i = start + n
	}
	return Line{Name: keyword(line[:nameEnd]), params: line[nameEnd:i], value: line[i+1:]}
}

// keyword normalizes a name or an enumerated value.
func keyword(s string) string { return strings.ToUpper(strings.TrimSpace(s)) }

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
