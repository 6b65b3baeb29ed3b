package naming

import (
	"context"
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/wildcard"
)

// RejectNewPattern returns an Invalid error if an address looks like a pattern, unless an account or
// alias already has it. The directory accepts such addresses, because logs and backups contain them.
func RejectNewPattern(ctx context.Context, dir *directory.Service, addr covey.Address) error {
	if !wildcard.LooksLikePattern(addr) {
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
