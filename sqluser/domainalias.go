package sqluser

import (
	"context"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// maxAliasDomains limits the domains that one lookup visits by following domain aliases.
const maxAliasDomains = 8

// A lookup follows domain aliases for one address.
type lookup struct {
	db      *database
	visited []string // domains seen so far, to detect cycles
}

// find returns the database's record for an address. It tries an account, an alias and a domain
// alias, in that order. A domain alias is either a row of the alias_domain query or a catch-all
// whose target is @domain. As in Postfix, the alias_domain row takes precedence.
func (d *database) find(ctx context.Context, addr covey.Address) (record, error) {
	return (&lookup{db: d}).find(ctx, addr)
}

func (l *lookup) find(ctx context.Context, addr covey.Address) (record, error) {
	l.visited = append(l.visited, addr.Domain)
	f, err := l.db.findIn(ctx, addr)
	if err != nil || f.exists && len(f.aliasDomains) == 0 {
		return f, err
	}
	if !f.exists {
		domains, err := l.db.aliasDomain(ctx, addr)
		if err == nil {
			err = l.follow(ctx, &f, domains)
		}
		if err != nil || f.exists {
			return f, err
		}
	}
	if addr.Local == "" {
		err := l.follow(ctx, &f, f.aliasDomains)
		return f, err
	}
	if f.reserved {
		return f, nil
	}
	catchAll, err := l.db.alias(ctx, covey.Address{Domain: addr.Domain})
	if err != nil {
		if !isQueryError(err) { // reported when the catch-all itself is looked up
			err = nil
		}
		return f, err
	}
	if err = l.follow(ctx, &f, catchAll.aliasDomains); f.exists {
		f.Targets = append(f.Targets, catchAll.Targets...)
	}
	return f, err
}

// follow looks up f's local part in each given domain, and adds the addresses found to f.Targets.
func (l *lookup) follow(ctx context.Context, f *record, domains []string) error {
	for _, domain := range domains {
		if slices.Contains(l.visited, domain) {
			continue
		}
		if len(l.visited) >= maxAliasDomains {
			return covey.Errorf(covey.Limit, "domain alias chain has more than %d domains", maxAliasDomains)
		}
		to := covey.Address{Local: f.Address.Local, Domain: domain}
		target, err := l.find(ctx, to)
		switch {
		case err != nil:
			return err
		case to.Local == "": // targets must be addresses, so expand the other catch-all
			f.Targets, f.notes = append(f.Targets, target.Targets...), append(f.notes, target.notes...)
			if !l.db.dir.Local(domain) {
				f.notes = append(f.notes, "this is a domain alias for "+domain+", which is not a domain of this cluster")
			}
		case target.exists || target.reserved || l.db.inDirectory(ctx, to):
			f.Targets, f.reserved = append(f.Targets, to), true
		}
	}
	f.exists = len(f.Targets) > 0
	return nil
}

// aliasDomain returns the target domain from the alias_domain query for an address, if any.
func (d *database) aliasDomain(ctx context.Context, addr covey.Address) ([]string, error) {
	a, err := d.query(ctx, "alias_domain", addr, 1)
	if err == nil {
		err = a.requireColumn("alias_domain", "target")
	}
	if err != nil || len(a.rows) == 0 {
		return nil, err
	}
	active, err := a.rows[0].boolean("active", true)
	domain, parseErr := covey.ParseDomain(a.rows[0]["target"])
	if err != nil || !active || parseErr != nil {
		return nil, err
	}
	return []string{domain}, nil
}

// inDirectory reports whether an address without a database row is in the directory, either as an
// account (even a withdrawn one) or as an alias created with the covey command.
func (d *database) inDirectory(ctx context.Context, addr covey.Address) bool {
	if _, err := d.dir.Lookup(ctx, addr); err == nil {
		return true
	}
	a, err := d.dir.Alias(addr)
	return err == nil && a.Origin == directory.FromCovey
}
