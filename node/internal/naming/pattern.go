package naming

import (
	"context"
	"errors"
	"net/url"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// LooksLikePattern reports whether an address is written like a wildcard, an SQL LIKE pattern or a
// regular expression, which other mail servers match against recipients.
func LooksLikePattern(addr covey.Address) bool {
	local := addr.Local
	has := func(text string) bool { return strings.Contains(local, text) }
	_, strayPercent := url.PathUnescape(local) // in a%2Fb, the % is an escape and not a wildcard
	wildcard := has("*") || has(".+") || strayPercent != nil || strings.Trim(local, "?") != local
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
