package directory

import (
	"maps"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/internal/feature"
)

// A tally counts what a Plan limits. In a planChange it is a difference, and can be negative.
type tally struct {
	accounts, aliases int64
	assigned          quotaSum
}

// add returns u plus n times v.
func (u tally) add(v tally, n int64) tally {
	u.accounts += n * v.accounts
	u.aliases += n * v.aliases
	u.assigned.high += n * v.assigned.high
	u.assigned.low += n * v.assigned.low
	u.assigned.unlimited += n * v.assigned.unlimited
	return u
}

// A planChange is the effect of a command on one domain.
type planChange struct {
	domain string
	tally
}

func accountChange(domain string, quota, n int64) planChange {
	return planChange{domain, tally{accounts: n, assigned: quotaSum{}.add(quota, n)}}
}

func quotaChange(domain string, from, to int64) planChange {
	return planChange{domain, tally{assigned: quotaSum{}.add(from, -1).add(to, 1)}}
}

func aliasChange(domain string, n int64) planChange { return planChange{domain, tally{aliases: n}} }

// A planChecker enforces plans. A command calls it before it changes anything, so the limits are exact
// under concurrent requests. Commands that load a dump, or follow SQL or LDAP, do not. The caller must
// hold State.mu.
//
// A plan also covers the accounts and aliases in the domain's domain aliases. The catch-all that makes a
// domain an alias is not counted.
type planChecker struct {
	s *State

	// These are nil except in a PlanForecast, where they hold the changes that are assumed to be made.
	plans     map[string]Plan
	primaries map[string]string
	added     map[string]tally // by domain, including that of its domain aliases
}

func (p planChecker) plan(name string) Plan {
	if plan, ok := p.plans[name]; ok {
		return plan
	}
	return p.s.domains[name].plan()
}

// primary returns the domain for which a domain is an alias, or "".
func (p planChecker) primary(name string) (string, error) {
	if primary, ok := p.primaries[name]; ok {
		return primary, nil
	}
	catchAll := covey.Address{Domain: name}
	p.s.viewMu.Lock()
	e, cached := p.s.find(catchAll)
	p.s.viewMu.Unlock()
	if cached && e.kind != kindAlias { // saves two queries for each account of an import
		return "", nil
	}
	current, err := p.s.read(catchAll)
	return aliasedDomain(current.targets), err
}

// chain returns the domains whose plans cover a domain: itself, its primary domain, and so on.
func (p planChecker) chain(name string) (chain []string, err error) {
	if !feature.Plans.On(p.s.meta.level) {
		return nil, nil
	}
	for name != "" && !slices.Contains(chain, name) {
		chain = append(chain, name)
		if name, err = p.primary(name); err != nil {
			return nil, err
		}
	}
	return chain, nil
}

// usage returns what counts toward a domain's plan.
func (p planChecker) usage(name string) (tally, error) {
	total := p.added[name]
	family := []string{name}
	for i := 0; i < len(family); i++ {
		d := p.s.domains[family[i]]
		total = total.add(tally{d.accounts, d.aliases, d.assigned}, 1)
		catchAll, err := p.s.read(covey.Address{Domain: family[i]})
		if err != nil {
			return total, err
		}
		if aliasedDomain(catchAll.targets) != "" {
			total.aliases--
		}
		aliases, err := p.s.db.catchAllsTo(family[i])
		if err != nil {
			return total, err
		}
		family = append(family, slices.DeleteFunc(aliases, func(a string) bool { return slices.Contains(family, a) })...)
	}
	return total, nil
}

// resolveQuota replaces DefaultQuota with the default of a domain's plan, or else with fallback.
func (p planChecker) resolveQuota(domain string, quota, fallback int64) (int64, error) {
	if quota != DefaultQuota {
		return quota, nil
	}
	chain, err := p.chain(domain)
	for _, name := range chain {
		if quota := p.plan(name).DefaultQuota; quota > 0 {
			return quota, nil
		}
	}
	return fallback, err
}

// check rejects changes that together would exceed a plan. Its return values have the same meaning as
// in Command.apply.
func (p planChecker) check(changes ...planChange) (any, error) {
	sums := make(map[string]tally)
	for _, c := range changes {
		chain, err := p.chain(c.domain)
		if err != nil {
			return nil, err
		}
		for _, name := range chain {
			sums[name] = sums[name].add(c.tally, 1)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(sums)) { // so that every replica reports the same domain
		plan := p.plan(name)
		if !plan.IsSet() {
			continue
		}
		used, err := p.usage(name)
		if err != nil {
			return nil, err
		}
		if rejection := (planChange{name, sums[name]}).exceeded(plan, used); rejection != nil {
			return rejection, nil
		}
	}
	if p.added != nil {
		for name, sum := range sums {
			p.added[name] = p.added[name].add(sum, 1)
		}
	}
	return nil, nil
}

// checkAccount checks an account that is created at an address or takes it over from SQL or LDAP.
func (p planChecker) checkAccount(a NewAccount, current row) (any, error) {
	if current.account != nil {
		return p.check(quotaChange(a.Address.Domain, current.account.Quota, a.Quota))
	}
	return p.check(accountChange(a.Address.Domain, a.Quota, 1))
}

// checkAlias checks an alias that is created, or replaces the current row. If it makes its domain a
// domain alias, all that the domain has comes under the plan of the primary domain.
func (p planChecker) checkAlias(a Alias, current row) (any, error) {
	domain := a.Address.Domain
	var from, to string // the primary domains
	if a.Address.Local == "" {
		from, to = aliasedDomain(current.targets), aliasedDomain(a.Targets)
	}
	var added int64
	if to == "" {
		added++
	}
	if from == "" && current.targets != nil {
		added--
	}
	changes := []planChange{aliasChange(domain, added)}
	if from != to && feature.Plans.On(p.s.meta.level) {
		used, err := p.usage(domain)
		if err != nil {
			return nil, err
		}
		used.aliases += added
		changes = append(changes, planChange{to, used}, planChange{from, tally{}.add(used, -1)})
	}
	return p.check(changes...)
}

// checkRename checks a rename, which leaves an alias at the old address.
func (p planChecker) checkRename(c RenameAccount, quota int64, replacesAlias bool) (any, error) {
	changes := []planChange{accountChange(c.To.Domain, quota, 1), accountChange(c.From.Domain, quota, -1), aliasChange(c.From.Domain, 1)}
	if replacesAlias {
		changes = append(changes, aliasChange(c.To.Domain, -1))
	}
	return p.check(changes...)
}

// exceeded returns an error if the change increases something beyond its limit. Whatever is already
// beyond its limit may stay there.
func (c planChange) exceeded(plan Plan, used tally) error {
	after := used.add(c.tally, 1)
	const advice = "or ask for a larger plan; an operator can raise the limit with `covey domain set %[1]s "
	switch {
	case c.accounts > 0 && plan.MaxAccounts >= 0 && after.accounts > plan.MaxAccounts:
		return covey.Errorf(covey.Limit, "%s has %d of %d accounts; remove an account, "+advice+"--max-accounts`",
			c.domain, used.accounts, plan.MaxAccounts)
	case c.aliases > 0 && plan.MaxAliases >= 0 && after.aliases > plan.MaxAliases:
		return covey.Errorf(covey.Limit, "%s has %d of %d aliases, including lists and the old addresses of renamed accounts; remove an alias, "+advice+"--max-aliases`",
			c.domain, used.aliases, plan.MaxAliases)
	case plan.TotalQuota == 0:
		return nil
	case c.assigned.unlimited > 0:
		return covey.Errorf(covey.Limit, "%s has a total quota of %s, so an account cannot be unlimited; give the account a quota, "+
			"or, to recover an unlimited account, create a new one and copy the mail with `covey undelete --into` or `covey restore --into`",
			c.domain, bytesize.Format(plan.TotalQuota))
	case c.assigned.exceeds(0) && after.assigned.exceeds(plan.TotalQuota):
		return covey.Errorf(covey.Limit, "%s has assigned %s of its total quota of %s, and this needs %s more; lower a quota, "+advice+"--total-quota`",
			c.domain, bytesize.Format(used.assigned.bytes()), bytesize.Format(plan.TotalQuota), bytesize.Format(c.assigned.bytes()))
	}
	return nil
}
