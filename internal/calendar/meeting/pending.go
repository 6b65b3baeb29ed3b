package meeting

import (
	"context"
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// The people of a pending domain still use another server, so for everyone else their addresses are external.

// IsLocal reports whether the meetings of an account treat an address as local.
func (s *Service) IsLocal(owner directory.Account, address covey.Address) bool {
	return s.cfg.Directory.Local(address.Domain) && !s.isPending(owner, address)
}

func (s *Service) isPending(owner directory.Account, address covey.Address) bool {
	return directory.Hosting{Directory: s.cfg.Directory}.PendingFor(owner, address)
}

// hasLeft reports whether a participant who was local is now reached through the MX of a pending domain.
// That is not so for an account that has been renamed into an active domain.
func (s *Service) hasLeft(ctx context.Context, owner directory.Account, address covey.Address, bound binding) (bool, error) {
	if !s.isPending(owner, address) {
		return false, nil
	}
	a, err := s.accountOf(ctx, bound)
	if errors.Is(err, ErrGone) {
		return true, nil
	}
	return s.isPending(owner, a.Address), err
}

// unbindLeavers makes the participants external whose domain has gone back to pending.
func (s *Service) unbindLeavers(ctx context.Context, owner directory.Account, p participants) error {
	for address, bound := range p {
		left, err := s.hasLeft(ctx, owner, address, bound)
		if err != nil {
			return err
		}
		if left {
			delete(p, address)
		}
	}
	return nil
}
