package logins

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/logon/history"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/storage"
)

// Limits of a login history query.
const (
	defaultSessions = 100 // per list
	maxSessions     = 10_000
	sessionsTimeout = 5 * time.Second // for all nodes to respond
)

// A sessionsQuery requests an account's logins from another node.
type sessionsQuery struct {
	Account covey.AccountID `json:"account"`
	Limit   int             `json:"limit"`
}

// Sessions returns an account's open sessions, past logins and failed logins from all nodes.
func (s *Service) Sessions(ctx context.Context, r admin.SessionsRequest) (admin.Sessions, error) {
	if r.Limit < 0 || r.Limit > maxSessions {
		return admin.Sessions{}, covey.Errorf(covey.Invalid, "limit %d is out of range: the maximum is %d", r.Limit, maxSessions)
	}
	limit := cmp.Or(r.Limit, defaultSessions)
	addr, err := covey.ParseAddress(r.Address)
	if err != nil {
		return admin.Sessions{}, err
	}
	a, err := s.cfg.Directory.Lookup(ctx, addr)
	if err != nil {
		return admin.Sessions{}, s.explainNoAccount(addr, err)
	}
	names := s.cfg.Peers.Hostnames(ctx)
	result := admin.Sessions{
		Address: a.Address.String(),
		Open:    []admin.Logon{},
		Past:    []admin.Logon{},
		Failed:  []admin.Logon{},
	}
	nodes, silent := s.Logons(ctx, a.ID, limit)
	result.Silent = silent
	for id, logins := range nodes {
		result.More = result.More || logins.More
		lists := map[*[]admin.Logon][]history.Logon{
			&result.Open:   logins.Open,
			&result.Past:   logins.Past,
			&result.Failed: logins.Failed,
		}
		for to, list := range lists {
			for i := range list {
				*to = append(*to, describeLogin(id, names[id], &list[i]))
			}
		}
	}
	for _, list := range []*[]admin.Logon{&result.Open, &result.Past, &result.Failed} {
		slices.SortFunc(*list, func(a, b admin.Logon) int { return cmp.Or(b.Last.Compare(a.Last), b.First.Compare(a.First)) })
		if len(*list) > limit {
			*list = (*list)[:limit]
			result.More = true
		}
	}
	return result, nil
}

// Logons returns each node's login history for an account, with at most limit entries per list, and
// the nodes that did not respond.
func (s *Service) Logons(ctx context.Context, id covey.AccountID, limit int) (map[covey.NodeID]history.Logons, []admin.SilentNode) {
	ctx, cancel := context.WithTimeout(ctx, sessionsTimeout)
	defer cancel()
	return peers.QueryAll(s.cfg.Peers, func(m directory.Node) (history.Logons, error) {
		if m.ID == s.cfg.Self {
			return s.cfg.History.Of(id, limit)
		}
		return sessionsMethod.Call(ctx, s.cfg.Peers, m.ID, sessionsQuery{Account: id, Limit: limit})
	})
}

func (s *Service) serveSessions(_ context.Context, q sessionsQuery) (history.Logons, error) {
	return s.cfg.History.Of(q.Account, max(0, min(q.Limit, maxSessions)))
}

// A sessionRef identifies a session on the node that authenticated it.
type sessionRef struct {
	Account covey.AccountID `json:"account"`
	Session uint64          `json:"session"`
}

// EndSession ends one session of an account, identified by its node and the ID in history.Logon. It
// returns a NotFound error if the session has already ended.
func (s *Service) EndSession(ctx context.Context, node covey.NodeID, id covey.AccountID, session uint64) error {
	if node == s.cfg.Self {
		return s.cfg.Logon.EndSession(id, session)
	}
	ctx, cancel := context.WithTimeout(ctx, sessionsTimeout)
	defer cancel()
	_, err := endSessionMethod.Call(ctx, s.cfg.Peers, node, sessionRef{id, session})
	return err
}

func (s *Service) serveEndSession(_ context.Context, ref sessionRef) (admin.Done, error) {
	return admin.Done{}, s.cfg.Logon.EndSession(ref.Account, ref.Session)
}

// Logout ends all sessions of an account on all nodes.
func (s *Service) Logout(ctx context.Context, name string) error {
	addr, err := covey.ParseAddress(name)
	if err != nil {
		return err
	}
	if err := s.cfg.Directory.EndLogons(ctx, addr); err != nil {
		return s.explainNoAccount(addr, err)
	}
	return s.EndBrowserSessions(ctx, addr)
}

// EndBrowserSessions deletes an account's webmail sessions. They are stored in the account's shard,
// so unlike other sessions they survive a node restart.
func (s *Service) EndBrowserSessions(ctx context.Context, addr covey.Address) error {
	if !feature.Webmail.On(s.cfg.Directory.Level()) {
		return nil // this cluster level has no stored sessions
	}
	a, err := s.cfg.Directory.Lookup(ctx, addr)
	if err != nil {
		return err
	}
	all := storage.RecordChange{Op: storage.DropRecords, Kind: storage.SessionRecord}
	if err := s.cfg.Mailboxes.Account(a.ID, a.Shard, 0).PutRecords(ctx, all); err != nil {
		return fmt.Errorf("cannot end the webmail sessions; try again: %w", err)
	}
	return nil
}

// explainNoAccount makes a NotFound error more specific if addr is an alias.
func (s *Service) explainNoAccount(addr covey.Address, err error) error {
	if !errors.Is(err, covey.NotFound) {
		return err
	}
	if _, aliasErr := s.cfg.Directory.Alias(addr); aliasErr == nil {
		return covey.Errorf(covey.NotFound, "%s is an alias and has no sessions: see `covey user show %s`", addr, addr)
	}
	return err
}

func describeLogin(id covey.NodeID, host string, l *history.Logon) admin.Logon {
	login := admin.Logon{
		Protocol:    l.Protocol,
		TLS:         l.TLS,
		First:       l.First,
		Last:        l.Last,
		Times:       l.Times,
		Node:        id.String(),
		Host:        host,
		Reason:      l.Reason,
		AppPassword: l.AppPassword,
		Delegate:    l.Delegate,
		Mailbox:     l.Mailbox,
	}
	if l.Remote.IsValid() {
		login.Remote = l.Remote.String()
	}
	return login
}

// DropEndedSessions deletes the webmail sessions that a change has ended, so that undoing the change
// does not bring them back. A failure is not fatal, because they are invalid anyway.
func (s *Service) DropEndedSessions(ctx context.Context, addr covey.Address) {
	ctx, cancel := context.WithTimeout(ctx, sessionsTimeout)
	defer cancel()
	if err := s.EndBrowserSessions(ctx, addr); err != nil {
		s.cfg.Logger.Warn("could not delete ended browser sessions", "account", addr.String(), "err", err)
	}
}

// DeleteSessions is EndBrowserSessions as a lifecycle.Step.
func (s *Service) DeleteSessions(ctx context.Context, a directory.Account) error {
	return s.EndBrowserSessions(ctx, a.Address)
}

// CleanUpSessions is DropEndedSessions as a lifecycle.Cleanup.
func (s *Service) CleanUpSessions(ctx context.Context, a directory.Account) {
	s.DropEndedSessions(ctx, a.Address)
}
