package meeting

import (
	"context"
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// IsLocal reports whether the meetings of an account treat an address as local. The people of a pending
// domain still use another server, so for everyone else their addresses are external.
func IsLocal(dir *directory.Service, owner directory.Account, address covey.Address) bool {
	return dir.Local(address.Domain) && !directory.Hosting{Directory: dir}.PendingFor(owner, address)
}

// A viewpoint decides who is local for the owner of a calendar.
type viewpoint struct {
	s     *Service
	owner directory.Account
}

func (v viewpoint) isPending(address covey.Address) bool {
	return directory.Hosting{Directory: v.s.cfg.Directory}.PendingFor(v.owner, address)
}

// hasLeft reports whether a participant who was local is now reached through the MX of a pending domain.
// That is not so for an account that has been renamed into an active domain.
func (v viewpoint) hasLeft(ctx context.Context, address covey.Address, bound binding) (bool, error) {
	if !v.isPending(address) {
		return false, nil
	}
	a, err := v.s.accountOf(ctx, bound)
	if errors.Is(err, ErrGone) {
		return true, nil
	}
	return v.isPending(a.Address), err
}

// unbindLeavers makes the participants external whose domain has gone back to pending.
func (v viewpoint) unbindLeavers(ctx context.Context, p participants) error {
	for address, bound := range p {
		left, err := v.hasLeft(ctx, address, bound)
		if err != nil {
			return err
		}
		if left {
			delete(p, address)
		}
	}
	return nil
}
