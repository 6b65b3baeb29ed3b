package users

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

// Share gives an account access to another's mailbox, or changes that access.
func (s *Service) Share(ctx context.Context, r admin.Share) (admin.Share, error) {
	owner, delegate, err := s.shareAccounts(ctx, r.Address, r.Delegate)
	if err != nil {
		return admin.Share{}, err
	}
	r.Address = owner.Address.String()
	r.Delegate = delegate.Address.String()
	return r, s.cfg.Directory.SetShare(ctx, directory.Share{
		Owner:    owner.ID,
		Delegate: delegate.ID,
		Rights:   directory.Rights{ReadOnly: r.ReadOnly, SendAs: r.SendAs},
	})
}

// Unshare removes a delegate's access to a mailbox.
func (s *Service) Unshare(ctx context.Context, r admin.UnshareRequest) error {
	owner, delegate, err := s.shareAccounts(ctx, r.Address, r.Delegate)
	if err != nil {
		return err
	}
	return s.cfg.Directory.RemoveShare(ctx, owner.ID, delegate.ID)
}

func (s *Service) shareAccounts(ctx context.Context, address, delegateAddress string) (owner, delegate directory.Account, err error) {
	if err = s.cfg.CatchUp(ctx); err != nil { // an address may just have changed hands on another node
		return owner, delegate, err
	}
	owner, err = s.Account(ctx, address)
	if err == nil {
		delegate, err = s.Account(ctx, delegateAddress)
	}
	return owner, delegate, err
}

// Account looks up a current account, which may so far exist only in an external source.
func (s *Service) Account(ctx context.Context, name string) (directory.Account, error) {
	addr, err := covey.ParseAddress(name)
	if err != nil {
		return directory.Account{}, err
	}
	c, err := s.cfg.Directory.Credentials(ctx, addr)
	if errors.Is(err, covey.NotFound) {
		if _, aliasErr := s.cfg.Directory.Alias(addr); aliasErr == nil {
			err = covey.Errorf(covey.NotFound, "%w", covey.Boundf("%s is an alias, not an account", addr))
		}
	}
	return c.Account, err
}

// Shares returns the shares in which an account is the owner or the delegate, or all shares if name
// is empty. They are sorted by mailbox and then by delegate.
func (s *Service) Shares(ctx context.Context, name string) ([]admin.Share, error) {
	_ = s.cfg.CatchUp(ctx) // without a quorum, show what this node has
	dir := s.cfg.Directory
	var shares []directory.Share
	if name == "" {
		shares = dir.Shares()
	} else {
		a, err := s.Account(ctx, name)
		if err != nil {
			return nil, err
		}
		shares = append(dir.SharesOf(a.ID), dir.SharedWith(a.ID)...)
	}
	list := []admin.Share{}
	for _, share := range shares {
		owner, ownerErr := dir.ByID(ctx, share.Owner)
		delegate, err := dir.ByID(ctx, share.Delegate)
		err = cmp.Or(ownerErr, err)
		if errors.Is(err, covey.NotFound) {
			continue // removed meanwhile
		} else if err != nil {
			return nil, err
		}
		list = append(list, admin.Share{
			Address:  owner.Address.String(),
			Delegate: delegate.Address.String(),
			ReadOnly: share.ReadOnly,
			SendAs:   share.SendAs,
		})
	}
	slices.SortFunc(list, func(a, b admin.Share) int {
		return cmp.Or(strings.Compare(a.Address, b.Address), strings.Compare(a.Delegate, b.Delegate))
	})
	return list, nil
}
