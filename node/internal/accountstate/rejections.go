package accountstate

import (
	"context"
	"errors"

	"github.com/covey-mail/covey"
)

// ExplainMissing replaces a request's NotFound error with the next step, if the request names an account
// that has been removed and can be recovered. It returns any other error unchanged.
func (s *Service) ExplainMissing(ctx context.Context, operation string, request any, err error) error {
	if !errors.Is(err, covey.NotFound) {
		return err
	}
	for _, sub := range subjectsOf(operation, request) {
		switch {
		case !s.recoverable(ctx, sub.name):
		case sub.effect.hasAny(endsAccess):
			return covey.Errorf(covey.NotFound, "unknown account %s: it was removed, which has already ended its role, links and shares", sub.name)
		default:
			return covey.Errorf(covey.NotFound, "unknown account %s: it was removed, so recover it first; run `covey undelete %[1]s`", sub.name)
		}
	}
	return err
}

// recoverable reports whether a removed account can return to an address.
func (s *Service) recoverable(ctx context.Context, address string) bool {
	dir := s.cfg.Directory
	addr, err := covey.ParseAddress(address)
	if err != nil || !dir.Local(addr.Domain) {
		return false
	}
	removed, err := dir.RetainedAt(addr)
	if err != nil || len(removed) == 0 {
		return false
	}
	_, accountErr := dir.Lookup(ctx, addr)
	_, aliasErr := dir.Alias(addr)
	return errors.Is(accountErr, covey.NotFound) && errors.Is(aliasErr, covey.NotFound)
}
