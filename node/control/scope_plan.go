package control

import (
	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/internal/naming"
)

// staysUnderPlan denies changes to the catch-all that makes a domain an alias for one with a plan. Without
// it, the domain's accounts would no longer count toward that plan.
func (d *scope) staysUnderPlan(name string) error {
	addr, err := naming.ParseAlias(name)
	if err != nil || addr.Local != "" {
		return err
	}
	dir := d.s.cfg.Directory
	primary, err := directory.AliasIndex{Directory: dir}.AliasOf(addr.Domain)
	if err != nil {
		return err
	}
	if (directory.Hosting{Directory: dir}).HasPlan(primary) {
		return covey.Errorf(covey.Denied, "%w", covey.Bound("only an operator can change a domain alias that falls under a plan"))
	}
	return nil
}
