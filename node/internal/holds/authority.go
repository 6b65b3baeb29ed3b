package holds

import (
	"context"
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
	"github.com/covey-mail/covey/node/internal/sendlimit"
)

// In a domain with a plan, only an operator ends an operator's hold. The domain's admin can end the
// others, including those at a sending limit, because the plan's hourly limit has counted the held mail.

var errOperatorHold = covey.Errorf(covey.Denied, "%w", covey.Bound("an operator has placed this hold, and only an operator can end it"))

func (s *Service) hasPlan(address string) bool {
	return directory.Hosting{Directory: s.cfg.Directory}.HasPlan(naming.DomainOf(address))
}

func (s *Service) isDomainAdmin(ctx context.Context) bool {
	return s.cfg.Origin(ctx) == directory.HeldByDomainAdmin
}

// binds reports whether the caller may not end a hold on the account with an address.
func (s *Service) binds(ctx context.Context, address string, by directory.HoldOrigin) bool {
	return s.isDomainAdmin(ctx) && by.IsOperator() && s.hasPlan(address)
}

// describeOrigin returns the value of admin.AccountHold.PlacedBy.
func (s *Service) describeOrigin(address string, by directory.HoldOrigin) admin.HoldOrigin {
	switch {
	case !s.hasPlan(address):
		return ""
	case by.IsOperator():
		return admin.HeldByOperator
	}
	return admin.HoldOrigin(by)
}

// CheckMove returns Denied if the caller would gain the right to end an account's hold by giving the
// account a new address, because that address is in a domain without a plan.
func (s *Service) CheckMove(ctx context.Context, name, to string) error {
	if to == "" || s.hasPlan(to) {
		return nil
	}
	a, err := s.cfg.Queues.Author(ctx, name)
	if err != nil {
		return nil // the operation reports it
	}
	h := s.cfg.Directory.SendHold(a.ID)
	current := !h.Since.IsZero() && s.binds(ctx, a.Current.Address.String(), h.By)
	if current || a.Former.Account != 0 && s.binds(ctx, a.Former.Address, a.Former.By) {
		return errOperatorHold
	}
	return nil
}

// Inherit holds the accounts to which the caller has just given some addresses, if a removed account had
// the same address and a hold that the caller may not end.
func (s *Service) Inherit(ctx context.Context, addresses ...covey.Address) error {
	d := s.cfg.Directory
	byAddress := make(map[covey.Address]directory.FormerHold)
	for _, h := range d.FormerHolds() {
		addr, err := covey.ParseAddress(h.Address)
		sameOwner := !h.Since.Before(d.DomainCreated(addr.Domain))
		if err == nil && sameOwner && s.binds(ctx, h.Address, h.By) {
			byAddress[addr.Key()] = h
		}
	}
	if len(byAddress) == 0 {
		return nil
	}
	for _, addr := range addresses {
		a, err := d.Lookup(ctx, addr)
		if h, ok := byAddress[a.Address.Key()]; ok && err == nil {
			_, err = sendlimit.Hold(ctx, d, a.ID, h.Reason, directory.HeldByOperator)
		}
		if err != nil && !errors.Is(err, covey.NotFound) {
			return err
		}
	}
	return nil
}
