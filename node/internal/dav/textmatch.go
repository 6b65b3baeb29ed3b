package dav

import (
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

// foldUnicode implements RFC 5051.
func foldUnicode(s string) string { return strings.ToTitle(norm.NFKD.String(s)) }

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
