package backupadmin

import (
	"cmp"
	"context"
	"slices"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
	"github.com/covey-mail/covey/node/internal/undelete"
	"github.com/covey-mail/covey/transfer"
)

// DumpDirectory calls fn for each page of the directory, as directory.Service.Dump does, and adds
// the cluster secrets and the default authserv-id to the head.
func (s *Service) DumpDirectory(ctx context.Context, fn func(*directory.Dump) error) error {
	before := s.cfg.Links.OwnSecrets() // a rotation may end just after the dump begins
	return s.cfg.Directory.Dump(ctx, func(page *directory.Dump) error {
		if page.Head != nil {
			page.Head.KeepAuthservID(s.cfg.Hostname)
			secrets := append(s.cfg.Links.OwnSecrets(), before...)
			for i, secret := range secrets {
				if !slices.Contains(secrets[:i], secret) {
					page.Head.Secrets = append(page.Head.Secrets, secret[:])
				}
			}
		}
		return fn(page)
	})
}

// RestoreAccount creates an account from a dump, without mail, app passwords or sessions.
func (s *Service) RestoreAccount(ctx context.Context, r admin.RestoreAccountRequest) (admin.Account, error) {
	addr, err := naming.ParseOptionalAddress(r.Address)
	if err != nil {
		return admin.Account{}, err
	}
	if addr.Key().Local != r.Account.Address.Local {
		if err := naming.RejectNewPattern(ctx, s.cfg.Directory, addr); err != nil {
			return admin.Account{}, err
		}
	}
	lastSeen := cmp.Or(r.Account.Removed, r.Saved, r.Account.Created)
	err = s.cfg.Undelete.CheckReturn(ctx, undelete.Return{From: r.Account.Address.Address(), To: addr, LastSeen: lastSeen, Confirmed: r.Confirm})
	if err != nil {
		return admin.Account{}, err
	}
	if !r.Saved.IsZero() {
		r.Account, err = s.cfg.Directory.SavedAt(r.Account, r.Saved)
		if err != nil {
			return admin.Account{}, err
		}
	}
	a, err := s.cfg.Directory.RestoreAccount(ctx, r.Account, addr)
	if err == nil { // before it was purged, the account may have been moved away from this shard
		err = transfer.NewClient(s.cfg.Transfer).Reclaim(ctx, transfer.Account{ID: a.ID, Shard: a.Shard})
	}
	return undelete.DescribeAccount(a), err
}
