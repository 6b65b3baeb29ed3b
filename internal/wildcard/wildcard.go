// Package wildcard recognizes addresses that were meant as patterns. It does not match them.
package wildcard

import (
	"net/url"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey"
)

// LooksLikePattern reports whether an address is written like a wildcard, an SQL LIKE pattern or a
// regular expression, which other mail servers match against recipients.
func LooksLikePattern(addr covey.Address) bool {
	local := addr.Local
	has := func(text string) bool { return strings.Contains(local, text) }
	// The % is an escape in a%2Fb, but a wildcard in %admin, where it encodes no character.
	decoded, err := url.PathUnescape(local)
	strayPercent := err != nil || !utf8.ValidString(decoded)
	wildcard := has("*") || has(".+") || strayPercent || strings.Trim(local, "?") != local
	delimited := len(local) > 2 && local[0] == '/' && local[len(local)-1] == '/'
	anchored := strings.HasPrefix(strings.TrimPrefix(local, "/"), "^")
	alternatives := has("[") && has("]") || has("(") && has("|")
	return wildcard || delimited || anchored || alternatives
}
