package control

import (
	"bytes"
	"encoding/json"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/covey-mail/covey/node/admin"
)

// maxAuditValue bounds one value in the log, in bytes.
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

// isLoggable reports whether the value of a request's field may be logged. Of other fields, such
// as passwords, keys and personal data, only the name is.
func isLoggable(field string) bool {
	switch field {
	case "name", "address", "targets", "domain", "selector", "node", "by", "undo", "accept_loss", "quota", "disabled",
		"noSecondFactor", "noAppPasswords", "postmaster", "replicas", "rebuild_after", "untried", "first":
		return true
	}
	return false
}

// audited logs each operation that changes something, with its outcome.
func (s *Server) audited(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body bytes.Buffer // bounded by admin.MaxRequest, beyond which h does not read
		r.Body = struct {
			io.Reader
			io.Closer
		}{io.TeeReader(r.Body, &body), r.Body}
		reply := &auditedReply{ResponseWriter: w}
		h.ServeHTTP(reply, r)

		operation := strings.TrimPrefix(r.URL.Path, "/v1/")
		var request map[string]json.RawMessage
		if json.NewDecoder(&body).Decode(&request) != nil || isReadOnly(operation, request) {
			return // a request that cannot be decoded was not run
		}
		attrs := []slog.Attr{slog.String("operation", operation), slog.String("outcome", reply.outcome())}
		for _, field := range slices.Sorted(maps.Keys(request)) {
			value := "(not logged)"
			if isLoggable(field) {
				value = strings.Trim(string(request[field]), `"`)
			}
			if string(request[field]) != "null" {
				attrs = append(attrs, slog.String("request."+field, value[:min(len(value), maxAuditValue)]))
			}
		}
		s.log.LogAttrs(r.Context(), slog.LevelInfo, "admin command", attrs...)
	})
}

// An auditedReply records how an operation ended.
type auditedReply struct {
	http.ResponseWriter
	failed bool
	err    admin.Error
}

// WriteHeader implements http.ResponseWriter.
func (r *auditedReply) WriteHeader(status int) {
	r.failed = status != http.StatusOK
	r.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (r *auditedReply) Write(p []byte) (int, error) {
	if r.failed {
		_ = json.Unmarshal(p, &r.err) // an error is written in one call
	}
	return r.ResponseWriter.Write(p)
}

// Unwrap lets http.ResponseController reach the connection.
func (r *auditedReply) Unwrap() http.ResponseWriter { return r.ResponseWriter }

// outcome gives only the kind of an error: its text may quote the request.
func (r *auditedReply) outcome() string {
	if r.failed {
		return "failed: " + r.err.Kind.String()
	}
	return "ok"
}
