package sendmail

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// splitAddresses returns the addresses in a list (RFC 5322 section 3.4), without names, comments
// and groups. Unlike the parsers that display mail, it neither repairs nor skips a malformed
// address, so that the node can bounce it.
func splitAddresses(list string) ([]string, error) {
	var addresses []string
	var plain strings.Builder // the current element, outside comments and angle brackets
	bracketed := false        // the element has an address in brackets, so the rest is its name
	for rest := printable(list) + ","; rest != ""; {
		n := tokenLength(rest)
		if n == 0 {
			return nil, fmt.Errorf("unbalanced %c in the addresses %.100q", rest[0], list)
		}
		token := rest[:n]
		rest = rest[n:]
		switch token[0] {
		case '(':
		case ':': // ends the name of a group
			plain.Reset()
		case '<':
			addresses = append(addresses, unbracket(token))
			bracketed = true
		case ',', ';':
			if !bracketed {
				addresses = append(addresses, splitAtSpaces(plain.String())...)
			}
			plain.Reset()
			bracketed = false
		default:
			plain.WriteString(token)
		}
	}
	return slices.DeleteFunc(addresses, func(a string) bool { return a == "" }), nil
}

// printable replaces control characters with spaces, and invalid UTF-8 with U+FFFD.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text)
}

// tokenLength returns the length of the quoted string, comment, bracketed text or single byte at
// the start of s. It returns 0 if the closing character is missing.
func tokenLength(s string) int {
	kind := strings.IndexByte(`"(<[`, s[0])
	if kind < 0 {
		return 1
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

// unbracket returns the address in angle brackets, without an obsolete source route.
func unbracket(token string) string {
	address := strings.Trim(token, "<> ")
	if route, rest, ok := strings.Cut(address, ":"); ok && strings.HasPrefix(route, "@") {
		return rest
	}
	return address
}

// splitAtSpaces separates complete addresses that a script has joined without commas.
func splitAtSpaces(text string) []string {
	words := strings.Fields(text)
	partial := func(word string) bool { return !strings.Contains(word, "@") || strings.Contains(word, `"`) }
	if slices.ContainsFunc(words, partial) {
		return []string{strings.TrimSpace(text)}
	}
	return words
}
