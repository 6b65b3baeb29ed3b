package api

import (
	"context"
	"strings"
	"time"
	"unicode"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func (s *Server) addAudit() {
	handle(s, route{pattern: "GET /audit", id: "list_audit", summary: "List the audit log, newest first", needs: admin.AuditList}, s.listAudit)
}

type auditEntry struct {
	ID        uint64            `json:"id"`
	Time      time.Time         `json:"time"`
	Who       string            `json:"who" doc:"A Unix user, an admin's address or a token's name."`
	Role      string            `json:"role"`
	Via       string            `json:"via" enum:"cli,console,api,webmail,system"`
	Remote    string            `json:"remote,omitempty"`
	Hostname  string            `json:"hostname,omitempty" doc:"The node that received the request."`
	Operation string            `json:"operation"`
	Target    string            `json:"target,omitempty"`
	Request   map[string]string `json:"request,omitempty" doc:"The request's fields without secrets, for people to read. The names may change."`
	Outcome   string            `json:"outcome" doc:"ok, started (no result was recorded), or failed: and the kind of error."`
}

func auditEntryOf(e admin.AuditEntry) auditEntry {
	request := make(map[string]string, len(e.Request))
	for name, value := range e.Request {
		request[snakeCase(name)] = value
	}
	return auditEntry{
		ID: e.ID, Time: e.Time, Who: e.Who, Role: string(e.Role), Via: e.Via, Remote: e.Remote, Hostname: e.Node,
		Operation: e.Operation, Target: e.Target, Request: request, Outcome: e.Outcome,
	}
}

// snakeCase converts the field names of node/admin, some of which are nested or in camel case.
func snakeCase(name string) string {
	var b strings.Builder
	afterLower := false
	for _, r := range strings.ReplaceAll(name, ".", "_") {
		if afterLower && unicode.IsUpper(r) {
			b.WriteByte('_')
		}
		afterLower = unicode.IsLower(r)
		b.WriteRune(unicode.ToLower(r))
	}
	return b.String()
}

type listAuditInput struct {
	Who       string    `query:"who"`
	Operation string    `query:"operation" doc:"Such as user.add, or user for all of user.*."`
	Target    string    `query:"target" doc:"An address, a domain with its addresses, or another name."`
	Failed    bool      `query:"failed" doc:"Only entries whose outcome is not ok."`
	Since     time.Time `query:"since" doc:"At or after this time."`
	Until     time.Time `query:"until" doc:"Before this time."`
	Paging
}

func (s *Server) listAudit(ctx context.Context, in *listAuditInput) (*response[page[auditEntry]], error) {
	pos, err := in.position()
	if err != nil {
		return nil, err
	}
	part, err := call(ctx, s, ops.AuditList, admin.AuditRequest{
		Who: in.Who, Operation: in.Operation, Target: in.Target, Failed: in.Failed, Since: in.Since, Until: in.Until, Before: pos.ID, Limit: in.Limit,
	})
	result := page[auditEntry]{Items: convert(part.Entries, auditEntryOf)}
	if part.Next != 0 {
		result.NextCursor = position{ID: part.Next}.cursor()
	}
	return respond(result, err)
}
