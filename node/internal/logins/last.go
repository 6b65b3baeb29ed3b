package logins

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/naming"
	"github.com/covey-mail/covey/node/internal/peers"
)

// Times holds the time of each account's last login.
type Times = map[covey.AccountID]time.Time

const lastLoginsMethod = peers.Method[[]covey.AccountID, Times](cluster.MethodLastLogins)

// LastLogins queries all nodes, because each records only the logins of its own clients. It also
// reports whether any did not respond, as older releases do not.
func (s *Service) LastLogins(ctx context.Context, ids []covey.AccountID) (latest Times, incomplete bool) {
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	nodes, silent := peers.QueryAll(s.cfg.Peers, func(m directory.Node) (Times, error) {
		switch {
		case m.ID == s.cfg.Self:
			return s.serveLastLogins(ctx, ids)
		case s.cfg.Links.KnownDead(m.ID):
			return nil, peers.ErrSkipped
		}
		return lastLoginsMethod.Call(ctx, s.cfg.Peers, m.ID, ids)
	})
	latest = make(Times)
	for _, times := range nodes {
		for id, t := range times {
			if t.After(latest[id]) {
				latest[id] = t.UTC()
			}
		}
	}
	return latest, len(silent) > 0
}

func (s *Service) serveLastLogins(_ context.Context, ids []covey.AccountID) (Times, error) {
	if len(ids) > naming.PageSize {
		return nil, covey.Errorf(covey.Limit, "last logins of %d accounts requested, limit %d", len(ids), naming.PageSize)
	}
	return s.cfg.History.Latest(ids)
}
