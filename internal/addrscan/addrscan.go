// Package addrscan finds the addresses in a list that a program wrote (RFC 5322 section 3.4), so that
// the envelope and the header of its mail agree. Like Postfix, it accepts names without a domain, and
// spaces in place of commas.
//
// Unlike the parsers that display mail, it neither repairs nor skips a malformed address, so that the
// address can bounce. Time and memory are linear in the input, which the caller limits.
package addrscan

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// An Address is one address in a list.
type Address struct {
	Text       string
	End        int  // offset of the byte after it
	LacksComma bool // no comma separates it from the next address
}

// Find returns the addresses in a list, without names, comments and groups.
func Find(list string) ([]Address, error) {
	var found []Address
	var plain element
	bracketed := false // the element has an address in brackets, so the rest is its name
	text := list + ","
	for at := 0; at < len(text); {
		n := TokenLength(text[at:])
		if n == 0 {
			return nil, fmt.Errorf("unbalanced %c in the addresses %.100q", text[at], list)
		}
		token := text[at : at+n]
		switch token[0] {
		case '(':
		case ':': // ends the name of a group
			plain = element{}
		case '<':
			found = append(found, Address{Text: Unbracket(token), End: at + len(strings.TrimRight(token, "<> "))})
			bracketed = true
		case ',', ';':
			if !bracketed {
				found = append(found, plain.addresses()...)
			}
			plain = element{}
			bracketed = false
		default:
			plain.add(token, at+n)
		}
		at += n
	}
	return slices.DeleteFunc(found, func(a Address) bool { return a.Text == "" }), nil
}

// An element is the text between two commas, outside comments and angle brackets.
type element struct {
	text      strings.Builder
	words     []Address
	wordStart int // in text
}

func (e *element) add(token string, end int) {
	startsWord := e.wordStart == e.text.Len()
	e.text.WriteString(token)
	if first, _ := utf8.DecodeRuneInString(token); unicode.IsSpace(first) {
		e.wordStart = e.text.Len()
		return
	}
	if startsWord {
		e.words = append(e.words, Address{})
	}
	e.words[len(e.words)-1] = Address{Text: e.text.String()[e.wordStart:], End: end, LacksComma: true}
}

// addresses returns each word as an address, unless the words are parts of one, as in "bob @example.org".
func (e *element) addresses() []Address {
	if len(e.words) == 0 {
		return nil
	}
	last := &e.words[len(e.words)-1]
	last.LacksComma = false
	if slices.ContainsFunc(e.words, isFragment) {
		return []Address{{Text: strings.TrimSpace(e.text.String()), End: last.End}}
	}
	return e.words
}

func isFragment(word Address) bool {
	inner := strings.Trim(word.Text, "@.")
	continues := inner != word.Text && !strings.Contains(inner, "@")
	return continues || strings.Contains(word.Text, `"`)
}

// TokenLength returns the length of the quoted string, comment, bracketed text or character at
// the start of s. It returns 0 if the closing character is missing.
func TokenLength(s string) int {
	kind := strings.IndexByte(`"(<[`, s[0])
	if kind < 0 {
		_, size := utf8.DecodeRuneInString(s)
		return size
	}
	closing := `")>]`[kind]
	depth := 1
	quoted := false
	for i := 1; i < len(s); i++ {
		switch c := s[i]; {
		case c == '\\':
			i++
		case c == '"' && closing == '>':
			quoted = !quoted
		case quoted:
		case c == closing:
			depth--
		case c == s[0]:
			depth++
		}
		if depth == 0 {
			return i + 1
		}
	}
	return 0
}

// Unbracket returns the address in angle brackets, without an obsolete source route.
func Unbracket(token string) string {
	address := strings.Trim(token, "<> ")
	if route, rest, ok := strings.Cut(address, ":"); ok && strings.HasPrefix(route, "@") {
		return rest
	}
	return address
}
