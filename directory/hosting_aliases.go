package directory

import (
	"slices"

	"github.com/covey-mail/covey"
)

// aliasChain returns a domain's stored name, the domain that it is an alias for, and so on.
func (h Hosting) aliasChain(name string) (chain []string) {
	name = h.Directory.DomainName(name)
	for ; name != "" && !slices.Contains(chain, name); name = h.Directory.AliasOf(name) {
		chain = append(chain, name)
	}
	return chain
}

// SameDomain reports whether two names are the same domain, or domain aliases for it.
func (h Hosting) SameDomain(a, b string) bool {
	if a == b {
		return true
	}
	chain := h.aliasChain(a)
	return slices.ContainsFunc(h.aliasChain(b), func(name string) bool { return slices.Contains(chain, name) })
}

// HasPlan reports whether a domain has a plan, or is an alias for a domain that has one. A plan restricts
// what is allowed, so a domain whose alias cannot be read counts as having one.
func (h Hosting) HasPlan(name string) bool {
	return h.hasRestricted() && slices.ContainsFunc(h.aliasChain(name), func(name string) bool {
		_, err := AliasIndex(h).AliasOf(name)
		return err != nil || h.Plan(name).IsSet()
	})
}

// HourlyLimit returns the Plan.HourlyRecipients that applies to a domain's mail, or 0, and the domain
// whose plan it is. A domain alias without a limit of its own shares that of the domain it stands for.
func (h Hosting) HourlyLimit(name string) (domain string, limit int) {
	for _, name := range h.aliasChain(name) {
		if limit := h.Plan(name).HourlyRecipients; limit > 0 {
			return name, int(limit)
		}
	}
	return "", 0
}

// OtherCustomer reports whether two accounts are in different domains, one or both of which have a plan.
func (h Hosting) OtherCustomer(a, b covey.AccountID) bool {
	if !h.hasRestricted() {
		return false
	}
	first, _ := h.Directory.state.byID(a) // after an error, nothing is known about the account
	second, _ := h.Directory.state.byID(b)
	if first == nil || second == nil || h.SameDomain(first.Address.Domain, second.Address.Domain) {
		return false
	}
	return h.HasPlan(first.Address.Domain) || h.HasPlan(second.Address.Domain)
}
