package secure

import (
	"context"
	"encoding/json"
	"math"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

const viaConsole = "console" // admin.Token.CreatedVia if an account created the token

// CreatedTokens returns the API tokens that an account has created, under any of its addresses.
func (s *Service) CreatedTokens(ctx context.Context, a directory.Account) []admin.Token {
	// The time matters even with an ID, which may repeat after a restore.
	tokens := slices.DeleteFunc(s.cfg.Tokens(ctx), func(t admin.Token) bool {
		return t.CreatedVia != viaConsole || t.Created.Before(a.Created)
	})
	withoutID := make(map[string]covey.Address)
	for _, t := range tokens {
		if t.CreatorID == 0 {
			withoutID[t.Name] = s.storedAddress(t.CreatedBy)
		}
	}
	own := s.matchCreators(a, withoutID)
	return slices.DeleteFunc(tokens, func(t admin.Token) bool { return t.CreatorID != a.ID && !own[t.Name] })
}

// matchCreators takes the addresses of creators by token name, and reports for each token whether the
// account had that address at the time. It follows the account's renames back through the audit log.
func (s *Service) matchCreators(a directory.Account, creators map[string]covey.Address) map[string]bool {
	own := make(map[string]bool)
	address := a.Address // at the time of the current entry
	for before := uint64(math.MaxUint64); len(own) < len(creators); {
		entries, err := s.dir.AuditLog(before, auditBatch)
		if err != nil || len(entries) == 0 {
			break
		}
		for _, e := range entries {
			before = e.ID
			creator, wanted := creators[e.Target]
			_, decided := own[e.Target] // an earlier token may have had the same name
			switch {
			case e.Outcome != directory.AuditOK:
			case e.Operation == admin.TokenCreate && wanted && !decided:
				own[e.Target] = creator == address
			case e.Operation == admin.UserRename:
				var rename admin.RenameRequest
				_ = json.Unmarshal([]byte(e.Request), &rename) // on error, no address matches
				if s.storedAddress(rename.To) == address {
					address = s.storedAddress(e.Target)
				}
			}
		}
	}
	// Of a rename that is older than the log, only the alias at the old address remains.
	for name, creator := range creators {
		if _, decided := own[name]; !decided {
			own[name] = creator == address || s.isAliasOf(creator, a)
		}
	}
	return own
}

func (s *Service) isAliasOf(alias covey.Address, a directory.Account) bool {
	targets, err := s.dir.AliasTargets(alias)
	return err == nil && len(targets) == 1 && targets[0].Account == a.ID && !targets[0].Missing
}

// storedAddress returns an address as the directory stores it, or the zero address if it is invalid.
func (s *Service) storedAddress(text string) covey.Address {
	addr, err := covey.ParseAddress(text)
	if err != nil {
		return covey.Address{}
	}
	addr = addr.Key()
	addr.Domain = s.dir.DomainName(addr.Domain)
	return addr
}
