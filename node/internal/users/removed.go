package users

import (
	"context"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
	"github.com/covey-mail/covey/node/internal/undelete"
)

// RemovedUsers returns a page of the removed accounts that are still kept.
func (s *Service) RemovedUsers(_ context.Context, p admin.RemovedPage) ([]admin.Account, error) {
	const pageSize = 1000
	prefix := strings.ToLower(p.Prefix)
	local, domain := naming.SplitListed(prefix)
	// The domain may have been removed too, so either name can be in either form of an IDN.
	inDomain := func(a covey.Address, name string) bool {
		return s.cfg.Directory.DomainName(a.Domain) == s.cfg.Directory.DomainName(name)
	}
	after := directory.Retained{Account: directory.Account{ID: p.After.ID}, Removed: p.After.Removed}
	list := []admin.Account{}
	for len(list) == 0 {
		page, err := s.cfg.Directory.RetainedAccounts(after, pageSize)
		if err != nil || len(page) == 0 {
			return list, err
		}
		for _, after = range page {
			if a := after.Address; inDomain(a, prefix) || hasPrefix(a.Local, local) && (domain == "" || inDomain(a, domain)) {
				list = append(list, s.cfg.Undelete.DescribeRetained(after))
			}
		}
	}
	return list, nil
}

// hasPrefix reports whether a local part starts with a prefix in any Unicode spelling.
func hasPrefix(local, prefix string) bool {
	return strings.HasPrefix(local, prefix) || strings.HasPrefix(norm.NFC.String(local), norm.NFC.String(prefix))
}

// ReviveUser brings back a removed account with its mail, but without app passwords or sessions.
func (s *Service) ReviveUser(ctx context.Context, r admin.ReviveRequest) (admin.Account, error) {
	addr, err := naming.ParseOptionalAddress(r.Address)
	if err != nil {
		return admin.Account{}, err
	}
	removed, _ := s.cfg.Directory.RetainedByID(r.ID) // Revive reports the error
	if addr.Key().Local != removed.Address.Local {
		if err := naming.RejectNewPattern(ctx, s.cfg.Directory, addr); err != nil {
			return admin.Account{}, err
		}
	}
	err = s.cfg.Undelete.CheckReturn(ctx, undelete.Return{From: removed.Address, To: addr, LastSeen: removed.Removed, Confirmed: r.Confirm})
	if err != nil {
		return admin.Account{}, err
	}
	return s.cfg.Undelete.Revive(ctx, r.ID, addr)
}
