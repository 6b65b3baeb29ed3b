package naming

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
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

// RejectNewPattern returns an Invalid error if an address looks like a pattern, unless an account or
// alias already has it. The directory accepts such addresses, because logs and backups contain them.
func RejectNewPattern(ctx context.Context, dir *directory.Service, addr covey.Address) error {
	if !LooksLikePattern(addr) {
		return nil
	}
	_, err := dir.Credentials(ctx, addr) // also fetches an alias from SQL or LDAP
	if errors.Is(err, covey.NotFound) {
		_, err = dir.Alias(addr)
	}
	if !errors.Is(err, covey.NotFound) {
		return err
	}
	return covey.Errorf(covey.Invalid, "%s looks like a pattern, and Covey does not match wildcards or regular expressions; "+
		"every address also receives mail for name+detail@%s, and the catch-all alias @%[2]s receives mail for all unknown addresses", addr, addr.Domain)
}
