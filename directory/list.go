package directory

import (
	"slices"

	"github.com/covey-mail/covey"
)

// MaxPage is the maximum number of entries in one page of a listing.
const MaxPage = 10_000

// A Page selects part of a listing. Listings are sorted by domain and then by local part.
type Page struct {
	Domain string        // restrict to this domain, unless empty
	Prefix string        // restrict to local parts with this prefix, in any Unicode spelling
	After  covey.Address // start after this address; zero starts at the beginning
	Limit  int           // maximum number of entries; 0 or more than MaxPage means MaxPage
}

func (p Page) limit() int {
	if p.Limit <= 0 || p.Limit > MaxPage {
		return MaxPage
	}
	return p.Limit
}

// each calls the list function for each selected domain until the page is full. It passes the local
// part after which the listing starts, and the number of entries still needed.
func (p Page) each(s *State, list func(domain, after string, limit int) (int, error)) error {
	var names []string
	if p.Domain == "" {
		names = s.domainNames()
	} else {
		domain, err := covey.ParseDomain(p.Domain)
		if err != nil {
			return err
		}
		names = []string{s.canonicalDomain(domain)}
	}
	after, left := s.canonical(p.After), p.limit()
	first, _ := slices.BinarySearch(names, after.Domain)
	for _, name := range names[first:] {
		from := ""
		if name == after.Domain {
			from = after.Local
		}
		n, err := list(name, from, left)
		if err != nil {
			return err
		}
		if left -= n; left <= 0 {
			return nil
		}
	}
	return nil
}

// listPrefixes joins the lists for several prefixes, up to limit entries.
func listPrefixes[T any](prefixes []string, limit int, list func(prefix string, limit int) ([]T, error)) ([]T, error) {
	var all []T
	for _, prefix := range prefixes {
		part, err := list(prefix, limit-len(all))
		if err != nil {
			return nil, err
		}
		all = append(all, part...)
		if len(all) >= limit {
			break
		}
	}
	return all, nil
}

// Accounts returns a page of accounts. It returns NotFound if p.Domain is not a local domain.
func (s *Service) Accounts(p Page) ([]Account, error) {
	var all []Account
	prefix := covey.Address{Local: p.Prefix}.Key().Local
	err := p.each(s.state, func(domain, after string, limit int) (int, error) {
		list, err := listPrefixes(speller{s.state}.prefixes(domain, prefix), limit, func(prefix string, limit int) ([]Account, error) {
			return s.state.accounts(domain, prefix, after, limit)
		})
		all = append(all, list...)
		return len(list), err
	})
	return all, err
}

// Alias returns one alias, or NotFound if the local replica does not have it.
func (s *Service) Alias(addr covey.Address) (Alias, error) {
	_, a, err := s.state.lookupAlias(speller{s.state}.stored(addr))
	if err == nil && a.targets == nil {
		err = errNoSuchAlias(addr)
	}
	return Alias{Address: speller{s.state}.stored(addr), Targets: a.targets, Origin: a.origin, Options: a.options}, err
}

// Aliases returns a page of aliases. A domain's catch-all sorts first and never matches a Prefix.
// It returns NotFound if p.Domain is not a local domain.
func (s *Service) Aliases(p Page) ([]Alias, error) {
	var all []Alias
	prefix := covey.Address{Local: p.Prefix}.Key().Local
	err := p.each(s.state, func(domain, after string, limit int) (int, error) {
		catchAll := covey.Address{Domain: domain}
		before := len(all)
		if prefix == "" && p.After.Key() != catchAll && after == "" {
			_, a, err := s.state.lookupAlias(catchAll)
			if err != nil {
				return 0, err
			}
			if a.targets != nil {
				all = append(all, Alias{Address: catchAll, Targets: a.targets, Origin: a.origin, Options: a.options})
				limit--
			}
		}
		list, err := listPrefixes(speller{s.state}.prefixes(domain, prefix), limit, func(prefix string, limit int) ([]Alias, error) {
			return s.state.aliases(domain, prefix, after, limit)
		})
		all = append(all, list...)
		return len(all) - before, err
	})
	return all, err
}
