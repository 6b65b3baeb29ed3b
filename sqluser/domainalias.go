package sqluser

import (
	"context"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// maxAliasDomains bounds the domains that one lookup visits by following domain aliases.
const maxAliasDomains = 8

// A lookup follows domain aliases for one address.
type lookup struct {
	db      *database
	visited []string // domains, so that a cycle ends
}

// find returns what the database has for an address: an account, else an alias, else what a domain
// alias makes of it. A domain alias is a row of the alias_domain query, or a catch-all whose target
// is @domain. As in Postfix, the former comes first.
func (d *database) find(ctx context.Context, addr covey.Address) (found, error) {
	return (&lookup{db: d}).find(ctx, addr)
}

func (l *lookup) find(ctx context.Context, addr covey.Address) (found, error) {
	l.visited = append(l.visited, addr.Domain)
	f, err := l.db.findIn(ctx, addr)
	if err != nil || f.there && len(f.aliasDomains) == 0 {
		return f, err
	}
	if !f.there {
		domains, err := l.db.aliasDomain(ctx, addr)
		if err == nil {
			err = l.follow(ctx, &f, domains)
		}
		if err != nil || f.there {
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
		if !isFault(err) { // reported when the catch-all itself is looked up
			err = nil
		}
		return f, err
	}
	if err = l.follow(ctx, &f, catchAll.aliasDomains); f.there {
		f.Targets = append(f.Targets, catchAll.Targets...)
	}
	return f, err
}

// follow makes f an alias for the address with the same local part in each of the domains that has it.
func (l *lookup) follow(ctx context.Context, f *found, domains []string) error {
	for _, domain := range domains {
		if slices.Contains(l.visited, domain) {
			continue
		}
		if len(l.visited) >= maxAliasDomains {
			return covey.Errorf(covey.Limit, "domain aliases lead through more than %d domains", maxAliasDomains)
		}
		to := covey.Address{Local: f.Address.Local, Domain: domain}
		target, err := l.find(ctx, to)
		switch {
		case err != nil:
			return err
		case to.Local == "": // an alias leads to addresses, not to another catch-all
			f.Targets, f.notes = append(f.Targets, target.Targets...), append(f.notes, target.notes...)
			if !l.db.dir.Local(domain) {
				f.notes = append(f.notes, "it is a domain alias for "+domain+", which is not a domain of this cluster")
			}
		case target.there || target.reserved || l.db.inDirectory(ctx, to):
			f.Targets, f.reserved = append(f.Targets, to), true
		}
	}
	f.there = len(f.Targets) > 0
	return nil
}

// aliasDomain returns the domain that the alias_domain query names for an address, if any.
func (d *database) aliasDomain(ctx context.Context, addr covey.Address) ([]string, error) {
	a, err := d.query(ctx, "alias_domain", addr, 1)
	if err == nil {
		err = a.needs("alias_domain", "target")
	}
	if err != nil || len(a.rows) == 0 {
		return nil, err
	}
	on, err := a.rows[0].yes("active", true)
	domain, wrong := covey.ParseDomain(a.rows[0]["target"])
	if err != nil || !on || wrong != nil {
		return nil, err
	}
	return []string{domain}, nil
}

// inDirectory reports whether the directory answers for an address that has no row: with an account,
// which may be withdrawn, or with an alias created by `covey`.
func (d *database) inDirectory(ctx context.Context, addr covey.Address) bool {
	if _, err := d.dir.Lookup(ctx, addr); err == nil {
		return true
	}
	a, err := d.dir.Alias(addr)
	return err == nil && a.Origin == directory.FromCovey
}
