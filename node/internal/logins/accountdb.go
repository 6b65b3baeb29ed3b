package logins

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/sqluser"
)

// AccountDB returns the settings of the SQL account database and any problem with it.
func (s *Service) AccountDB(context.Context) admin.Accounts {
	return admin.Accounts{Setting: s.cfg.Accounts.Text(), Problem: s.cfg.Accounts.Problem()}
}

// SetAccountDB saves the account database settings. Unless r.Untried is set, it first tests them
// from this node. Empty settings turn the database off.
func (s *Service) SetAccountDB(ctx context.Context, r admin.AccountsRequest) (admin.Accounts, error) {
	if r.Setting != "" && !r.Untried {
		if _, err := s.cfg.Accounts.Try(ctx, r.Setting, covey.Address{}); err != nil {
			return admin.Accounts{}, err
		}
	}
	if err := s.cfg.Accounts.Set(ctx, r.Setting); err != nil {
		return admin.Accounts{}, err
	}
	return admin.Accounts{Setting: s.cfg.Accounts.Text()}, nil
}

// TryAccountDB looks an address up in the account database without changing anything.
func (s *Service) TryAccountDB(ctx context.Context, r admin.AccountsRequest) (admin.AccountsFound, error) {
	addr, err := naming.ParseAlias(r.Address)
	if err != nil {
		return admin.AccountsFound{}, err
	}
	entry, err := s.cfg.Accounts.Try(ctx, r.Setting, addr)
	if err != nil {
		return admin.AccountsFound{}, err
	}
	found := admin.AccountsFound{Address: r.Address, Kind: "nothing", Notes: entry.Notes}
	for _, t := range entry.Targets {
		found.Targets = append(found.Targets, t.String())
	}
	switch {
	case len(entry.Targets) > 0:
		found.Kind = "alias"
	case entry.There:
		found.Kind = "account"
		found.Quota = entry.Quota
		found.Disabled = entry.Disabled
		found.Password = entry.Password
	}
	return found, nil
}

// LookupExternal looks addr up in the account database. It returns the zero value if no database is
// configured or the lookup fails or times out.
func (s *Service) LookupExternal(ctx context.Context, addr covey.Address) sqluser.Tried {
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	found, err := s.cfg.Accounts.Try(ctx, "", addr)
	if err != nil {
		return sqluser.Tried{}
	}
	return found
}

// IsExternalAccount reports whether the account database has an account with this address.
func (s *Service) IsExternalAccount(ctx context.Context, addr covey.Address) bool {
	external := s.LookupExternal(ctx, addr) // the database may also have an alias with this address
	return external.There && len(external.Targets) == 0
}
