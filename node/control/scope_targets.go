package control

import (
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/internal/naming"
)

// For a domain admin, two kinds of addresses in other local domains are as good as external: those in a
// pending domain, and the targets that were entered before their domain joined.

// isPendingElsewhere reports whether an address is in a pending domain outside the scope.
func (d *scope) isPendingElsewhere(address string) bool {
	local, domain, _ := naming.CutAddress(address)
	return local != "" && !d.owns(domain) && directory.Hosting{Directory: d.s.cfg.Directory}.Pending(domain)
}

// wasPendingElsewhere is like isPendingElsewhere, but also requires that the domain was pending at a time.
// Before that, it may have been another customer's active domain.
func (d *scope) wasPendingElsewhere(address string, at time.Time) bool {
	since, _ := directory.Hosting{Directory: d.s.cfg.Directory}.PendingSince(naming.DomainOf(address))
	return d.isPendingElsewhere(address) && !at.Before(since)
}

// foreignIn is like foreign, for the existing targets of an alias or of an account's forwarding.
func (d *scope) foreignIn(holder string) func(address string) bool {
	dir := d.s.cfg.Directory
	var plain map[covey.Address]bool // read when it is first needed
	return func(address string) bool {
		if !d.foreign(address) {
			return false
		}
		if plain == nil {
			from, _ := naming.ParseAlias(holder)
			plain, _ = directory.Hosting{Directory: dir}.PlainTargets(from) // after an error, all stay hidden
		}
		to, _ := naming.ParseAlias(address)
		to.Domain = dir.DomainName(to.Domain)
		return !plain[to.Key()]
	}
}

// targetsOf is like targets, for the new targets of an alias or of an account's forwarding.
func (d *scope) targetsOf(holder string, list []string) error {
	hidden := d.foreignIn(holder)
	return d.targets(slices.DeleteFunc(slices.Clone(list), func(to string) bool {
		return d.isPendingElsewhere(to) || d.foreign(to) && !hidden(to)
	}))
}
