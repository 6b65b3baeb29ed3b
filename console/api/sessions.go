package api

import (
	"context"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// maxSessions is the most entries of each state that node/control returns.
const maxSessions = 10_000

func (s *Server) addSessions() {
	handle(s, route{pattern: "GET /accounts/{address}/sessions", id: "list_sessions", summary: "List open sessions or the login history, newest first", needs: admin.UserSessions}, s.listSessions)
	handle(s, route{pattern: "DELETE /accounts/{address}/sessions", id: "delete_sessions", summary: "End all sessions of an account", needs: admin.UserLogout}, s.deleteSessions)
}

type session struct {
	Protocol    string    `json:"protocol"`
	Remote      string    `json:"remote,omitempty" doc:"The client's IP address."`
	TLS         bool      `json:"tls"`
	StartedAt   time.Time `json:"started_at"`
	LastSeenAt  time.Time `json:"last_seen_at,omitzero"`
	Count       int       `json:"count" doc:"The history has one item for all logins that share a protocol, a node and a client address."`
	Node        string    `json:"node,omitempty"`
	Reason      string    `json:"reason,omitempty" doc:"Why the login failed."`
	AppPassword string    `json:"app_password,omitempty" doc:"The name of the app password that was used."`
	Delegate    string    `json:"delegate,omitempty" doc:"Who logged in, if it was someone with whom the mailbox is shared."`
	Mailbox     string    `json:"mailbox,omitempty" doc:"The shared mailbox that the account logged in to."`
}

func sessionOf(l admin.Logon) session {
	return session{
		Protocol: l.Protocol, Remote: l.Remote, TLS: l.TLS, StartedAt: l.First, LastSeenAt: l.Last, Count: l.Times,
		Node: l.Node, Reason: l.Reason, AppPassword: l.AppPassword, Delegate: l.Delegate, Mailbox: l.Mailbox,
	}
}

type listSessionsInput struct {
	Address string `path:"address"`
	State   string `query:"state" enum:"open,past,failed" default:"open"`
	Paging
}

func (s *Server) listSessions(ctx context.Context, in *listSessionsInput) (*response[page[session]], error) {
	all, err := call(ctx, s, ops.UserSessions, admin.SessionsRequest{Address: in.Address, Limit: maxSessions})
	if err != nil {
		return nil, err
	}
	list := map[string][]admin.Logon{"open": all.Open, "past": all.Past, "failed": all.Failed}[in.State]
	result, err := pageOf(convert(list, sessionOf), in.Paging, func(l session) string { return newestFirst(l.StartedAt) + l.Protocol + l.Remote + l.Node })
	if err == nil {
		result.Body.Incomplete = all.More || len(all.Silent) > 0
	}
	return result, err
}

func (s *Server) deleteSessions(ctx context.Context, in *addressPath) (*noContent, error) {
	return do(ctx, s, ops.UserLogout, admin.Name{Name: in.Address})
}
