package control

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
)

// maxAuditValue limits the length of a logged value, in bytes.
const maxAuditValue = 512

// isReadOnly reports whether an operation is left out of the audit log. The list names the
// exceptions so that a new operation is logged by default.
func isReadOnly(operation string, request map[string]json.RawMessage) bool {
	switch operation {
	case admin.DomainList, admin.DomainDNS, admin.KeyList, admin.UserShow, admin.UserList, admin.UserSessions, admin.UserInShard,
		admin.AliasList, admin.AliasShow, admin.AliasesTo, admin.NodeStatus, admin.NodeHealth, admin.NodeLoss, admin.NodeCheck,
		admin.QueueList, admin.AccountsShow, admin.AccountsTry, admin.Trace, admin.SecretList, admin.Compare:
		return true
	case admin.OutgoingMail: // logs each message that it changes, and is called once per shard
		return true
	case admin.ClusterSet, admin.QueueReplies: // without fields they show the current values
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
