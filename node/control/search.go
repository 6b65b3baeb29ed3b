package control

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/peers"
)

// loginTimes holds the time of each account's last login.
type loginTimes = map[covey.AccountID]time.Time

const lastLoginsMethod = peers.Method[[]covey.AccountID, loginTimes](cluster.MethodLastLogins)

// searchUsers returns a page of the accounts that match a text.
func (s *Server) searchUsers(ctx context.Context, r admin.SearchRequest) (result admin.SearchResult, err error) {
	page, err := s.directoryPage(admin.Page{After: r.After, Limit: r.Limit})
	if err != nil {
		return result, err
	}
	found, err := s.cfg.Directory.SearchAccounts(ctx, directory.Search{Text: r.Text, Domains: r.Domains, After: page.After, Limit: page.Limit})
	if err != nil {
		return result, err
	}
	accounts, ids := make([]directory.Account, len(found.Matches)), make([]covey.AccountID, len(found.Matches))
	for i, m := range found.Matches {
		accounts[i], ids[i] = m.Account, m.ID
	}
	users, err := s.describeUsers(ctx, accounts)
	if err != nil {
		return result, err
	}
	result = admin.SearchResult{Users: make([]admin.UserMatch, len(users)), Stopped: found.Stopped}
	if found.Next != (covey.Address{}) {
		result.Next = found.Next.String()
	}
	var logins loginTimes
	if r.Logins && len(ids) > 0 {
		logins, result.LoginsIncomplete = s.lastLogins(ctx, ids)
	}
	for i, m := range found.Matches {
		users[i].SecondFactor = m.TwoFactor
		if m.Name != "" {
			users[i].Info = map[string]string{directory.InfoName: m.Name}
		}
		result.Users[i] = admin.UserMatch{User: users[i], LastLogin: logins[m.ID]}
	}
	return result, nil
}

func searchOwnUsers(ctx context.Context, d *scope, r admin.SearchRequest, op Operation[admin.SearchRequest, admin.SearchResult]) (admin.SearchResult, error) {
	r.Domains = append([]string{}, d.domains...) // not nil, even if the admin's last domain has been removed
	result, err := op(ctx, r)
	for i := range result.Users {
		result.Users[i].User = d.user(result.Users[i].User)
	}
	return result, err
}

// lastLogins queries all nodes, because each records only the logins of its own clients. It also
// reports whether any did not respond, as older releases do not.
func (s *Server) lastLogins(ctx context.Context, ids []covey.AccountID) (latest loginTimes, incomplete bool) {
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	nodes, silent := peers.QueryAll(s.peers, func(m directory.Node) (loginTimes, error) {
		switch {
		case m.ID == s.cfg.Folder.ID:
			return s.serveLastLogins(ctx, ids)
		case s.cfg.Links.KnownDead(m.ID):
			return nil, peers.ErrSkipped
		}
		return lastLoginsMethod.Call(ctx, s.peers, m.ID, ids)
	})
	latest = make(loginTimes)
	for _, times := range nodes {
		for id, t := range times {
			if t.After(latest[id]) {
				latest[id] = t.UTC()
			}
		}
	}
	return latest, len(silent) > 0
}

func (s *Server) serveLastLogins(_ context.Context, ids []covey.AccountID) (loginTimes, error) {
	if len(ids) > pageSize {
		return nil, covey.Errorf(covey.Limit, "last logins of %d accounts requested, limit %d", len(ids), pageSize)
	}
	return s.cfg.History.Latest(ids)
}
