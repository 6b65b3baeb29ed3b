package control

import (
	"context"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/redact"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/node/admin"
)

// resultSuffix follows the name of an operation in the entries that recordCount adds.
const resultSuffix = ".result"

// urlUser matches the part of a URL that may have credentials.
var urlUser = regexp.MustCompile(`://[^\s"]*@`)

// auditPattern returns a query or a rule's values as they may be logged. They often have the link of a phishing
// message, at which redact.URL would cut off all that follows, so links are defanged instead.
func auditPattern(text string) string {
	text = urlUser.ReplaceAllString(textclean.Line(text, len(text)), "://"+redact.Mark+"@")
	return clip(strings.ReplaceAll(text, "://", "[:]//"), maxAuditValue)
}

// queryFields returns the fields of a query. They leave out the page, so that all pages form one series.
func queryFields(q admin.MailQuery) map[string]string {
	fields := map[string]string{"query": auditPattern(q.Query)}
	setField(fields, "address", q.Account)
	setField(fields, "domain", q.Domain)
	if q.All {
		fields["all"] = "true"
	}
	return fields
}

func removalFields(r admin.MailRemoveRequest) map[string]string {
	fields := queryFields(r.MailQuery)
	fields["selected"] = strconv.Itoa(len(r.Refs))
	setField(fields, "removal", r.ID) // not "id", which is an account's
	if r.Permanent {
		fields["permanent"] = "true"
	}
	return fields
}

func undoFields(r admin.MailUndoRequest) map[string]string {
	fields := make(map[string]string)
	setField(fields, "removal", r.ID)
	return fields
}

func setField(fields map[string]string, name, value string) {
	if value != "" {
		fields[name] = clip(redact.URL(value), maxAuditValue)
	}
}

// isMailAccess reports whether an entry is that of a search, a removal or an undo, or has the result of one.
func isMailAccess(operation string) bool {
	operation = strings.TrimSuffix(operation, resultSuffix)
	return operation == admin.MailSearch || operation == admin.MailRemove || operation == admin.MailUndo
}

// addScope logs a domain admin's domains if the request names none. A single one becomes the entry's
// target. Without them, ownsEntry would hide the entry from the admin.
func addScope(fields map[string]string, c Caller) {
	switch {
	case c.Role != admin.DomainAdmin || auditTarget(fields) != "":
	case len(c.Domains) == 1:
		setField(fields, "domain", c.Domains[0])
	default:
		setField(fields, "domains", strings.Join(c.Domains, ", "))
	}
}

// ownsEntry reports whether the target of an entry was in the scope, or all domains that addScope has logged.
func (d *scope) ownsEntry(e directory.AuditEntry) bool {
	if e.Target != "" || !isMailAccess(e.Operation) {
		return d.ownedAt(e.Target, e.Time)
	}
	var fields map[string]string
	_ = json.Unmarshal([]byte(e.Request), &fields) // on error, the name is empty, which no scope has
	for name := range strings.SplitSeq(fields["domains"], ", ") {
		if !d.ownedAt(name, e.Time) {
			return false
		}
	}
	return true
}

// recordCount adds an entry for the messages that a call has removed or restored. The call's own entry
// is written before they are known, and only its outcome can change afterwards.
func (s *Server) recordCount(ctx context.Context, operation string, fields map[string]string, messages int) {
	if messages == 0 {
		return
	}
	fields["messages"] = strconv.Itoa(messages)
	call := s.newAuditCall(CallerOf(ctx), operation+resultSuffix, fields)
	_ = s.audit.admit(call) // it counts toward the limit, but the change has been made
	s.recordResult(ctx, call, nil, nil)
}
