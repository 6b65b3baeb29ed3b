package directory

import (
	"context"
	"errors"

	"github.com/covey-mail/covey"
)

// Postmaster returns the account that keeps a domain's mail when that has no other place. It is the
// first account that the domain's postmaster address reaches or, if that address only forwards,
// Settings.Postmaster or else the domain's oldest account. An account in another domain is thus
// returned only if the operator has named it. For an empty domain, only Settings.Postmaster counts.
// Postmaster returns NotFound if there is no such account.
func (s *Service) Postmaster(ctx context.Context, domain string) (Account, error) {
	named, exists, err := s.state.destination(s.state.postmasterReference())
	if err != nil {
		return Account{}, err
	} else if !exists || (pendingRule{s.state}).followsMX(s.DomainName(domain), named) {
		named = covey.Address{}
	}
	for _, to := range []covey.Address{{Local: postmaster, Domain: domain}, named} {
		if to.Domain == "" {
			continue
		}
		list, err := s.Resolve(ctx, to)
		if err == nil {
			return list[0], nil
		}
		if !errors.Is(err, covey.NotFound) && !errors.Is(err, covey.Denied) {
			return Account{}, err
		}
	}
	primary, err := AliasIndex{s}.AliasOf(domain)
	if err != nil {
		return Account{}, err
	}
	for _, name := range []string{s.DomainName(domain), primary} {
		if a, err := s.state.oldestAccount(name); err != nil {
			return Account{}, err
		} else if a != nil {
			return a.Account, nil
		}
	}
	return Account{}, covey.Errorf(covey.NotFound, "domain %s has no mailbox for its postmaster", domain)
}
