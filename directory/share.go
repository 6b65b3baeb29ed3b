package directory

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/covey-mail/covey"
)

// Limits on shares. They are part of what the commands do, so changing them requires a new cluster
// level.
const (
	MaxDelegates       = 250     // per mailbox
	MaxSharedMailboxes = 250     // per delegate
	maxShares          = 100_000 // in the cluster; all are kept in memory
)

// Rights specifies what a delegate may do with a shared mailbox. The zero value is full access to
// the mail, without the right to send.
type Rights struct {
	ReadOnly bool `json:"read_only,omitempty"`
	SendAs   bool `json:"send_as,omitempty"` // the delegate may send from the mailbox's addresses
}

// Includes reports whether r allows everything that other does.
func (r Rights) Includes(other Rights) bool {
	return (!r.ReadOnly || other.ReadOnly) && (r.SendAs || !other.SendAs)
}

// A Share grants one account, the delegate, access to the mailbox of another, the owner. Shares are
// not transitive, and are removed with either account. Backups store the JSON encoding.
type Share struct {
	Owner    covey.AccountID `json:"owner"`
	Delegate covey.AccountID `json:"delegate"`
	Rights
}

// A Delegate is a person who has opened another account's mailbox; see Account.Delegate.
type Delegate struct {
	Account // the delegate's own account
	Rights  // as of the login
}

// Actor returns the account of the person who logged in: the delegate's if a is a shared mailbox,
// and otherwise a itself.
func (a Account) Actor() Account {
	if a.Delegate != nil {
		return a.Delegate.Account
	}
	return a
}

// ReadOnly reports whether a was opened by a delegate who may not change it.
func (a Account) ReadOnly() bool { return a.Delegate != nil && a.Delegate.Rights.ReadOnly }

// ErrNotShared reports that an account has no access, or no longer has access, to a mailbox.
var ErrNotShared = covey.Errorf(covey.Denied, "%w", covey.Bound("this mailbox is not shared with you"))

// SetShare creates a share or replaces its rights. Reducing the rights ends the delegate's sessions
// on the mailbox.
func (s *Service) SetShare(ctx context.Context, share Share) error {
	return s.submit(ctx, SetShare{share})
}

// RemoveShare removes a share and ends the delegate's sessions on the mailbox. It returns NotFound
// if there is no such share.
func (s *Service) RemoveShare(ctx context.Context, owner, delegate covey.AccountID) error {
	return s.submit(ctx, RemoveShare{owner, delegate})
}

// Shares returns all shares, ordered by the IDs of the owner and the delegate.
func (s *Service) Shares() []Share {
	s.state.viewMu.Lock()
	defer s.state.viewMu.Unlock()
	return s.state.shares.all()
}

// SharesOf returns the shares of a mailbox, ordered by the delegate's ID. It only reads memory.
func (s *Service) SharesOf(owner covey.AccountID) []Share {
	s.state.viewMu.Lock()
	defer s.state.viewMu.Unlock()
	return s.state.shares.of(owner)
}

// SharedWith returns the shares that an account has been granted, ordered by the owner's ID. It only
// reads memory. The list includes disabled owners, whose mailboxes OpenShared rejects.
func (s *Service) SharedWith(delegate covey.AccountID) []Share {
	s.state.viewMu.Lock()
	defer s.state.viewMu.Unlock()
	return s.state.shares.with(delegate)
}

func (s *State) share(owner, delegate covey.AccountID) (shareRow, bool) {
	s.viewMu.Lock()
	defer s.viewMu.Unlock()
	row, ok := s.shares.rows[shareKey{owner, delegate}]
	return row, ok
}

// OpenShared returns the owner's account with Delegate set to an authenticated person and their
// current rights. It returns ErrNotShared unless the mailbox is shared with that person and both
// accounts are enabled, not blocked and not suspended. It reads only the local replica.
func (s *Service) OpenShared(ctx context.Context, person Account, owner covey.AccountID) (Account, error) {
	asOf := s.Applied()
	hosting := Hosting{s}
	row, ok := s.state.share(owner, person.ID)
	if !ok || !hosting.usable(person) || person.Delegate != nil {
		return Account{}, ErrNotShared
	}
	a, err := s.ByID(ctx, owner)
	if errors.Is(err, covey.NotFound) || err == nil && !hosting.usable(a) {
		return Account{}, ErrNotShared
	} else if err != nil {
		return Account{}, err
	}
	a.AsOf, a.Delegate = asOf, &Delegate{person, row.Rights}
	return a, nil
}

// StillShared reports whether the share through which OpenShared returned a has been neither
// removed nor reduced since, not even temporarily. It only reads memory.
func (s *Service) StillShared(a Account) bool {
	row, ok := s.state.share(a.ID, a.Delegate.ID)
	return ok && row.since <= a.AsOf
}

// AllowedSenders returns the accounts that may send from an address: its Owners, and the delegates
// whom an enabled owner allows to send.
func (s *Service) AllowedSenders(ctx context.Context, from covey.Address) ([]Account, error) {
	owners, err := s.Owners(ctx, from)
	if err != nil {
		return nil, err
	}
	var delegates []Account
	for _, owner := range owners {
		for _, share := range s.SharesOf(owner.ID) {
			if !share.SendAs {
				continue
			}
			for _, id := range []covey.AccountID{owner.ID, share.Delegate} {
				if _, err := s.state.control(id, loginBlockName); err != nil { // enabled would take it for a block
					return nil, err
				}
			}
			if !s.enabled(owner) {
				continue
			}
			a, err := s.ByID(ctx, share.Delegate)
			if err != nil && !errors.Is(err, covey.NotFound) {
				return nil, err
			}
			if err == nil && s.enabled(a) && !slices.ContainsFunc(owners, func(o Account) bool { return o.ID == a.ID }) {
				delegates = append(delegates, a)
			}
		}
	}
	slices.SortFunc(delegates, func(a, b Account) int { return cmp.Compare(a.ID, b.ID) })
	delegates, err = s.withoutBlockedSenders(slices.CompactFunc(delegates, func(a, b Account) bool { return a.ID == b.ID }))
	return append(owners, delegates...), err
}

// MaySendAs reports whether an account is one of the AllowedSenders of an address.
func (s *Service) MaySendAs(ctx context.Context, id covey.AccountID, from covey.Address) (bool, error) {
	list, err := s.AllowedSenders(ctx, from)
	if errors.Is(err, covey.NotFound) || errors.Is(err, covey.Denied) {
		return false, nil
	}
	return err == nil && slices.ContainsFunc(list, func(a Account) bool { return a.ID == id }), err
}
