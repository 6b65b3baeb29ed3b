package users

import (
	"context"
	"fmt"
	"slices"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

// AddStatus reports blocked accounts, except those that have been deleted at their source.
func (s *Service) AddStatus(_ context.Context, status *admin.Status) {
	blocked := slices.DeleteFunc(s.cfg.Directory.BlockedAccounts(), func(a directory.Account) bool {
		return a.Origin == directory.Withdrawn
	})
	if len(blocked) == 0 {
		return
	}
	first := blocked[0].Address.String()
	f := admin.Finding{
		Check:   "accounts",
		Status:  admin.FindingProblem,
		Code:    admin.CodeAccountsBlocked,
		Message: "logins to " + first + " are blocked, because it may have been stolen",
		Fix:     "see `covey user show " + first + "`",
	}
	if len(blocked) > 1 {
		f.Message = fmt.Sprintf("logins to %d accounts that may have been stolen are blocked, including %s", len(blocked), first)
	}
	status.Warnings = append(status.Warnings, f)
	status.Problems = append(status.Problems, f.Line())
}
