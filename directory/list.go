package directory

import "github.com/covey-mail/covey"

// MaxPage is the most that one listing returns.
const MaxPage = 10_000

// A Page selects part of a listing, which is in the order of domains and, within
// each, of local parts.
type Page struct {
	Domain string        // only this one; empty: all
	Prefix string        // only local parts that start so
	After  covey.Address // only what comes after it; zero: from the start
	Limit  int           // at most so many; 0 and more than MaxPage: MaxPage
}

func (p Page) limit() int {
	if p.Limit <= 0 || p.Limit > MaxPage {
		return MaxPage
	}
	return p.Limit
}

// each calls list for each domain that p asks for, with the local part to start
// after and how many more are wanted, until there are enough.
func (p Page) each(s *State, list func(domain, after string, limit int) (int, error)) error {
	var names []string
	if p.Domain == "" {
		names = s.domainNames()
	} else {
		domain, err := covey.ParseDomain(p.Domain)
		if err != nil {
			return err
		}
		names = []string{s.spelledDomain(domain)}
	}
	after, left := s.spelled(p.After), p.limit()
	for _, name := range names {
		if name < after.Domain {
			continue
		}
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

// Accounts returns a page of accounts. NotFound if a domain is named that is not
// local.
func (s *Service) Accounts(p Page) ([]Account, error) {
	var all []Account
	prefix := covey.Address{Local: p.Prefix}.Key().Local
	err := p.each(s.state, func(domain, after string, limit int) (int, error) {
		list, err := s.state.accounts(domain, prefix, after, limit)
		all = append(all, list...)
		return len(list), err
	})
	return all, err
}

// Alias returns one alias. NotFound if there is none in this copy.
func (s *Service) Alias(addr covey.Address) (Alias, error) {
	e, targets, err := s.state.lookup(s.state.spelled(addr))
	if err == nil && targets == nil {
		err = noAlias(addr)
	}
	return Alias{Address: s.state.spelled(addr), Targets: targets, Origin: e.account.Origin}, err
}

// Aliases returns a page of aliases; a domain's catch-all comes before its others, and
// has no local part that could start with a Prefix. NotFound as with Accounts.
func (s *Service) Aliases(p Page) ([]Alias, error) {
	var all []Alias
	prefix := covey.Address{Local: p.Prefix}.Key().Local
	err := p.each(s.state, func(domain, after string, limit int) (int, error) {
		catchAll := covey.Address{Domain: domain}
		before := len(all)
		if prefix == "" && p.After.Key() != catchAll && after == "" {
			e, targets, err := s.state.lookup(catchAll)
			if err != nil {
				return 0, err
			}
			if targets != nil {
				all = append(all, Alias{Address: catchAll, Targets: targets, Origin: e.account.Origin})
				limit--
			}
		}
		list, err := s.state.aliases(domain, prefix, after, limit)
		all = append(all, list...)
		return len(all) - before, err
	})
	return all, err
}
