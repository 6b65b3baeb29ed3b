package users

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/logins"
	"github.com/covey-mail/covey/node/internal/naming"
)

// SearchUsers returns a page of the accounts that match a text.
func (s *Service) SearchUsers(ctx context.Context, r admin.SearchRequest) (result admin.SearchResult, err error) {
	page, err := naming.DirectoryPage(s.cfg.Directory, admin.Page{After: r.After, Limit: r.Limit})
	if err != nil {
		return result, err
	}
	found, err := s.cfg.Directory.SearchAccounts(ctx, directory.Search{
		Text:    r.Text,
		Domains: r.Domains,
		After:   page.After,
		Limit:   page.Limit,
	})
	if err != nil {
		return result, err
	}
	accounts := make([]directory.Account, len(found.Matches))
	ids := make([]covey.AccountID, len(found.Matches))
	for i, m := range found.Matches {
		accounts[i] = m.Account
		ids[i] = m.ID
	}
	users, err := s.describeUsers(ctx, accounts)
	if err != nil {
		return result, err
	}
	result = admin.SearchResult{Users: make([]admin.UserMatch, len(users)), Stopped: found.Stopped}
	if found.Next != (covey.Address{}) {
		result.Next = found.Next.String()
	}
	var last logins.Times
	if r.Logins && len(ids) > 0 {
		last, result.LoginsIncomplete = s.cfg.Logins.LastLogins(ctx, ids)
	}
	for i, m := range found.Matches {
		users[i].SecondFactor = m.TwoFactor
		if m.Name != "" {
			users[i].Info = map[string]string{directory.InfoName: m.Name}
		}
		result.Users[i] = admin.UserMatch{User: users[i], LastLogin: last[m.ID]}
	}
	return result, nil
}
