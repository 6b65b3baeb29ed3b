package delivery

import (
	"cmp"
	"errors"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/mailrule"
)

// RuleRecipient describes an envelope recipient to the mail rules. It adds the addresses that mean the same:
// the one in the domain behind a domain alias, and the target of an alias that has a single local one, such
// as the former address of a renamed account. Lists and catch-alls are not expanded.
func RuleRecipient(dir *directory.Service, from mailrule.Origin, to covey.Address) (mailrule.Recipient, error) {
	if to.Domain == "" { // <postmaster>
		to.Domain = directory.NodePostmaster{Directory: dir}.FallbackDomain()
	}
	r := mailrule.Recipient{Addresses: []covey.Address{to}, Local: dir.Local(to.Domain)}
	if len(from.Accounts) > 0 || from.Forward { // their mail for a pending domain follows its MX
		r.Local = delivers(dir, to.Domain)
	}
	if !r.Local {
		return r, nil
	}
	domain := dir.DomainName(to.Domain)
	primary, err := directory.AliasIndex{Directory: dir}.AliasOf(domain)
	if err != nil {
		return r, err
	}
	canonical := covey.Address{Local: to.Local, Domain: cmp.Or(primary, domain)}
	r.Addresses = append(r.Addresses, canonical)
	base, _ := canonical.Base()
	for _, name := range slices.Compact([]covey.Address{{Local: base.Local, Domain: domain}, base}) {
		alias, err := dir.Alias(name)
		if err != nil && !errors.Is(err, covey.NotFound) { // the missing address might be that of an exception
			return r, err
		}
		if err == nil && len(alias.Targets) == 1 && !alias.Everyone() && dir.Local(alias.Targets[0].Domain) {
			r.Addresses = append(r.Addresses, alias.Targets[0])
			break
		}
	}
	r.Addresses = slices.Compact(r.Addresses)
	return r, nil
}
