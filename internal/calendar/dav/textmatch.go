package dav

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// collations map text to a form in which it can be compared byte by byte (RFC 4790).
var collations = map[string]func(string) string{
	"i;octet":           func(s string) string { return s },
	"i;ascii-casemap":   foldASCII,
	"i;unicode-casemap": foldUnicode,
}

var matchTypes = map[string]func(text, pattern string) bool{
	"equals":      func(text, pattern string) bool { return text == pattern },
	"contains":    strings.Contains,
	"starts-with": strings.HasPrefix,
	"ends-with":   strings.HasSuffix,
}

func foldASCII(s string) string {
	return strings.Map(func(r rune) rune {
		if r < utf8.RuneSelf {
			return unicode.ToUpper(r)
		}
		return r
	}, s)
}

// foldUnicode implements RFC 5051. In a very long value it leaves ligatures and the like alone, because
// decomposing them can make text eleven times larger.
func foldUnicode(s string) string {
	const longValue = 16 << 10
	if len(s) > longValue {
		return strings.ToTitle(norm.NFD.String(s))
	}
	return strings.ToTitle(norm.NFKD.String(s))
}

func supportedCollations(_ *request, r *resource) (content string, _ error) {
	for _, name := range slices.Sorted(maps.Keys(collations)) {
		content += tag(r.tree.prefix+"supported-collation", name)
	}
	return content, nil
}

// combine reports whether all tests pass, or else whether any does. No tests at all pass.
func combine[T any](tests []T, all bool, passes func(T) bool) bool {
	for _, test := range tests {
		if passes(test) != all {
			return !all
		}
	}
	return all || len(tests) == 0
}

// A textMatch is a text-match element of either protocol.
type textMatch struct {
	pattern string // folded
	fold    func(string) string
	compare func(text, pattern string) bool
	negate  bool
}

func parseTextMatches(parent *element, t *tree) (list []textMatch, _ error) {
	for e := range parent.all(t.prefix + "text-match") {
		collation := e.attr("collation")
		if collation == "" || collation == "default" {
			collation = t.collation
		}
		negate := cmp.Or(e.attr("negate-condition"), "no")
		m := textMatch{
			fold:    collations[collation],
			compare: matchTypes[cmp.Or(e.attr("match-type"), "contains")],
			negate:  negate == "yes",
		}
		if m.fold == nil {
			return nil, violates(t.prefix+"supported-collation", "unknown collation")
		}
		if m.compare == nil || !m.negate && negate != "no" || len(e.content) > maxPatternBytes {
			return nil, violates(t.badFilter, "invalid text-match")
		}
		m.pattern = m.fold(string(e.content))
		list = append(list, m)
	}
	return list, nil
}

// matches tests the values of one property or parameter.
func (m textMatch) matches(values ...string) bool {
	found := slices.ContainsFunc(values, func(v string) bool { return m.compare(m.fold(v), m.pattern) })
	return found != m.negate
}
