package directory

import (
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// A LoginBlock is the reason why an account that may have been stolen cannot log in. A blocked account
// behaves like a disabled one, but an external source can neither set nor clear the block. The values
// are persisted.
type LoginBlock uint8

const (
	NotBlocked         LoginBlock = iota
	BlockedSecuring               // a thief may have left something behind that has not been turned off
	BlockedForPassword            // the password must be changed at the external source
)

// A block is stored in a control: a version byte, the LoginBlock, and the time in Unix nanoseconds.
const (
	loginBlockName    = "login-block"
	loginBlockVersion = 1
)

// LoginBlock returns the account's block, and the time at which it was last set or lifted. The time is
// zero if the account has never been blocked. A block that cannot be decoded counts as BlockedSecuring.
func (c *Credentials) LoginBlock() (LoginBlock, time.Time) {
	return decodeLoginBlock(c.controlValue(loginBlockName))
}

func decodeLoginBlock(value []byte) (LoginBlock, time.Time) {
	if value == nil {
		return NotBlocked, time.Time{}
	}
	r := wire.NewReader(value)
	version, block, changed := r.Byte(), LoginBlock(r.Byte()), time.Unix(0, r.Int()).UTC()
	if r.End() != nil || version != loginBlockVersion || block > BlockedForPassword {
		return BlockedSecuring, time.Time{}
	}
	return block, changed
}

// Blocked reports whether the account has a LoginBlock.
func (c *Credentials) Blocked() bool {
	block, _ := c.LoginBlock()
	return block != NotBlocked
}

// LoginBlock returns an account's block in the local replica. It is cheap enough for lists. A block that
// cannot be read counts as BlockedSecuring.
func (s *Service) LoginBlock(id covey.AccountID) LoginBlock {
	value, err := s.state.control(id, loginBlockName)
	if err != nil {
		return BlockedSecuring
	}
	block, _ := decodeLoginBlock(value)
	return block
}

// BlockedAccounts returns the accounts that have a LoginBlock, in ID order.
func (s *Service) BlockedAccounts() (list []Account) {
	for _, id := range s.state.controlled(loginBlockName) {
		if a, _ := s.state.byID(id); a != nil && s.LoginBlock(id) != NotBlocked {
			list = append(list, *a)
		}
	}
	return list
}

// enabled reports whether an account is neither disabled nor blocked.
func (s *Service) enabled(a Account) bool { return !a.Disabled && s.LoginBlock(a.ID) == NotBlocked }

// usable reports whether an account is enabled, and its domain is not suspended.
func (h Hosting) usable(a Account) bool {
	return h.Directory.enabled(a) && !h.Suspension(a.Address.Domain).Active
}

// SetLoginBlock sets or lifts an account's block. Either ends its sessions and starts a new SessionEpoch,
// so that a login that was in flight when the block began does not become valid when it is lifted.
// SetLoginBlock returns Conflict if the block has changed since c was read, and Unavailable below
// LevelProtection.
func (s *Service) SetLoginBlock(ctx context.Context, c Credentials, block LoginBlock) error {
	value := wire.AppendInt([]byte{loginBlockVersion, byte(block)}, s.now().UnixNano())
	err := s.submit(ctx, SetAuthenticator{Account: c.ID, Authenticator: Authenticator{accountControl, loginBlockName, value}, Was: c.controlValue(loginBlockName), End: true})
	if errors.Is(err, covey.Conflict) && !errors.Is(err, ErrRolesChanged) {
		return covey.Errorf(covey.Conflict, "another administrator is securing or unblocking account %s", c.Address)
	}
	return err
}
