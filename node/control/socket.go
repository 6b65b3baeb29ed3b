package control

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
)

// Handler returns the admin socket's handler, which maps each operation in node/admin to a method of s.
func (s *Server) Handler() http.Handler {
	mux := http.NewServeMux()
	handle(s, mux, admin.DomainAdd, byName(noResult(s.AddDomain)))
	handle(s, mux, admin.DomainRemove, byName(noResult(s.RemoveDomain)))
	handle(s, mux, admin.DomainList, noRequest(s.Domains))
	handle(s, mux, admin.DomainDNS, s.DomainDNS)
	handle(s, mux, admin.KeyList, byName(s.Keys))
	handle(s, mux, admin.KeyImport, s.ImportKey)
	handle(s, mux, admin.KeyRotate, byName(s.RotateKey))
	handle(s, mux, admin.KeyRemove, s.RemoveKey)

	handle(s, mux, admin.UserAdd, s.AddUser)
	handle(s, mux, admin.UserSet, s.UpdateUser)
	handle(s, mux, admin.UserRemove, byName(s.RemoveUser))
	handle(s, mux, admin.UserShow, byName(s.User))
	handle(s, mux, admin.UserList, s.Users)
	handle(s, mux, admin.UserInShard, s.UsersInShard)
	handle(s, mux, admin.UserImport, s.ImportUsers)
	handle(s, mux, admin.UserSessions, s.Sessions)
	handle(s, mux, admin.UserLogout, byName(noResult(s.Logout)))
	handle(s, mux, admin.AliasAdd, noResult(s.AddAlias))
	handle(s, mux, admin.AliasSet, noResult(s.SetAlias))
	handle(s, mux, admin.AliasRemove, byName(s.RemoveAlias))
	handle(s, mux, admin.AliasList, s.Aliases)
	handle(s, mux, admin.AliasShow, byName(s.Alias))
	handle(s, mux, admin.AliasesTo, byName(s.AliasesTo))
	handle(s, mux, admin.AccountsShow, noRequest(s.AccountDB))
	handle(s, mux, admin.AccountsSet, s.SetAccountDB)
	handle(s, mux, admin.AccountsTry, s.TryAccountDB)

	handle(s, mux, admin.QueueList, s.LocalQueue)
	handle(s, mux, admin.QueueReplies, s.ReplyRules)
	handle(s, mux, admin.OutgoingMail, s.OutgoingPage)
	handle(s, mux, admin.Trace, s.Trace)

	handle(s, mux, admin.NodeStatus, s.Status)
	handle(s, mux, admin.NodeHealth, noRequest(s.Health))
	handle(s, mux, admin.NodeCheck, noRequest(s.Check))
	handle(s, mux, admin.Compare, noRequest(s.CompareReplicas))
	handle(s, mux, admin.NodeDrain, s.DrainNode)
	handle(s, mux, admin.NodeRemove, s.RemoveNode)
	handle(s, mux, admin.NodeReplace, s.ReplaceNode)
	handle(s, mux, admin.NodeGiveUp, noResult(s.GiveUpNode))
	handle(s, mux, admin.NodeLoss, s.NodeLoss)
	handle(s, mux, admin.ClusterSet, s.UpdateSettings)
	handle(s, mux, admin.SecretList, noRequest(s.Secrets))
	handle(s, mux, admin.SecretRotate, func(ctx context.Context, _ admin.Empty) (admin.Secrets, error) { return s.RotateSecret(ctx) })
	return mux
}

func handle[Req, Resp any](s *Server, mux *http.ServeMux, name string, op Operation[Req, Resp]) {
	admin.Handle(mux, name, Audited(s, name, op))
}

// byName, noResult and noRequest adapt methods to the request and response types of the socket.
func byName[Resp any](op Operation[string, Resp]) Operation[admin.Name, Resp] {
	return func(ctx context.Context, r admin.Name) (Resp, error) { return op(ctx, r.Name) }
}

func noResult[Req any](fn func(context.Context, Req) error) Operation[Req, admin.Done] {
	return func(ctx context.Context, r Req) (admin.Done, error) { return admin.Done{}, fn(ctx, r) }
}

func noRequest[Resp any](fn func(context.Context) Resp) Operation[admin.Empty, Resp] {
	return func(ctx context.Context, _ admin.Empty) (Resp, error) { return fn(ctx), nil }
}

// maxAuditValue limits the length of a logged value, in bytes.
const maxAuditValue = 512

// isReadOnly reports whether an operation is left out of the audit log. It lists the exempt
// operations, so that a new one is logged by default.
func isReadOnly(operation string, request map[string]json.RawMessage) bool {
	switch operation {
	case admin.DomainList, admin.DomainDNS, admin.KeyList, admin.UserShow, admin.UserList, admin.UserSessions, admin.UserInShard,
		admin.AliasList, admin.AliasShow, admin.AliasesTo, admin.NodeStatus, admin.NodeHealth, admin.NodeLoss, admin.NodeCheck,
		admin.QueueList, admin.AccountsShow, admin.AccountsTry, admin.Trace, admin.SecretList, admin.Compare:
		return true
	case admin.OutgoingMail: // called once per shard, and does its own logging of changed messages
		return true
	case admin.ClusterSet, admin.QueueReplies: // if no field is set, these operations only show the current values
		return !slices.ContainsFunc(slices.Collect(maps.Values(request)), func(v json.RawMessage) bool { return string(v) != "null" })
	}
	return false
}

// isLoggable reports whether the value of a request's field may be logged. For other fields, such
// as passwords, keys and personal data, only the field name is logged.
func isLoggable(field string) bool {
	switch field {
	case "name", "address", "targets", "domain", "selector", "node", "by", "undo", "accept_loss", "quota", "disabled",
		"noSecondFactor", "noAppPasswords", "postmaster", "replicas", "rebuild_after", "untried", "first":
		return true
	}
	return false
}

// Audited wraps op so that each call that changes something is logged with its outcome. name is the
// operation's name in node/admin, and Req must be its request type.
func Audited[Req, Resp any](s *Server, name string, op Operation[Req, Resp]) Operation[Req, Resp] {
	return func(ctx context.Context, req Req) (Resp, error) {
		var fields map[string]json.RawMessage
		if b, err := json.Marshal(req); err == nil {
			_ = json.Unmarshal(b, &fields) // on error, log the operation without its fields
		}
		resp, err := op(ctx, req)
		if !isReadOnly(name, fields) {
			s.audit(ctx, name, fields, err)
		}
		return resp, err
	}
}

// audit logs an operation. It logs only the kind of an error, because the text may quote the request.
func (s *Server) audit(ctx context.Context, operation string, request map[string]json.RawMessage, err error) {
	outcome := "ok"
	if err != nil {
		outcome = "failed: " + covey.KindOf(err).String()
	}
	attrs := []slog.Attr{slog.String("operation", operation), slog.String("outcome", outcome)}
	for _, field := range slices.Sorted(maps.Keys(request)) {
		value := "(not logged)"
		if isLoggable(field) {
			value = strings.Trim(string(request[field]), `"`)
		}
		if string(request[field]) != "null" {
			attrs = append(attrs, slog.String("request."+field, value[:min(len(value), maxAuditValue)]))
		}
	}
	s.log.LogAttrs(ctx, slog.LevelInfo, "admin command", attrs...)
}
