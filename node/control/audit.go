package control

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/redact"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/users"
)

const (
	// auditTimeout limits how long a call waits for the directory to record an entry, and
	// noQuorumTimeout replaces it while the directory has no leader.
	auditTimeout    = 5 * time.Second
	noQuorumTimeout = time.Second
)

// An auditCall is an operation that is being recorded.
type auditCall struct {
	caller Caller
	entry  directory.AuditEntry
	fields map[string]string
	shard  covey.ShardID // for a change to the outbound queue
	first  bool          // it asks for the first page, so it continues no series

	// guard is the directory.Actor's RolesVersion. It is set for domain admins, whose permission
	// depends on the roles of other accounts.
	guard uint64
}

func (s *Server) newAuditCall(c Caller, operation string, fields map[string]string) *auditCall {
	if isMailAccess(operation) {
		addScope(fields, c)
	}
	e := directory.AuditEntry{
		Call:      rand.Int64(),
		Time:      time.Now(),
		Who:       clip(c.Name, directory.MaxAuditField),
		Role:      string(c.Role),
		Via:       string(c.Via),
		Node:      clip(s.cfg.Hostname, directory.MaxAuditField),
		Operation: operation,
		Target:    clip(auditTarget(fields), directory.MaxAuditField),
		Request:   encodeFields(fields),
	}
	if c.Remote.IsValid() {
		e.Remote = c.Remote.WithZone("").String()
	}
	return &auditCall{caller: c, entry: e, fields: fields}
}

// audited runs an operation that changes something, and records it.
func (s *Server) audited(ctx context.Context, a access, call *auditCall, run func(context.Context) error) error {
	if isSeries(call.entry.Operation) {
		return s.auditedSeries(ctx, call, run)
	}
	if err := s.audit.admit(call); err != nil {
		s.logCall(ctx, call, err, err)
		return err
	}
	actor := &directory.Actor{Entry: call.entry, RolesVersion: call.guard}
	var started error
	if a == changesOther {
		actor.Entry.Outcome = directory.AuditStarted
		started = s.record(ctx, call, directory.AuditStarted, call.guard)
		if started != nil && call.caller.Via != ViaCLI {
			err := errNotStarted(started)
			s.recordResult(ctx, call, err, err)
			return err
		}
	}
	runCtx := ctx
	if feature.AuditLog.On(s.cfg.Directory.Level()) && (a == changesDirectory || call.guard != 0) {
		runCtx = directory.WithActor(ctx, actor)
	}
	err := run(runCtx)
	recorded := actor.End()
	switch {
	case recorded == directory.AuditOutcome(err):
		s.logCall(ctx, call, err, nil)
	case a == changesDirectory && errors.Is(err, covey.Unknown): // if the change commits, so does its entry
		s.logCall(ctx, call, err, err)
	default:
		s.recordResult(ctx, call, err, started)
	}
	return err
}

// errNotStarted rejects a call whose request could not be recorded. Only the CLI works without the log.
func errNotStarted(err error) error {
	if errors.Is(err, covey.Conflict) {
		return err
	}
	return covey.Errorf(covey.Unavailable, "write the audit log: %v", err)
}

func (s *Server) auditedSeries(ctx context.Context, call *auditCall, run func(context.Context) error) error {
	r, err := s.audit.join(call)
	if err != nil {
		s.logCall(ctx, call, err, err)
		return err
	}
	r.start.Do(func() { r.started = s.record(ctx, r.auditCall, directory.AuditStarted, 0) })
	if r.started != nil && call.caller.Via != ViaCLI {
		err = errNotStarted(r.started)
	} else {
		err = run(ctx)
	}
	s.audit.leave(r, call, err, time.Now())

	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.ended || err != nil && !r.failed {
		r.ended = true
		r.failed = err != nil
		s.recordResult(ctx, r.auditCall, err, r.started)
	}
	return err
}

// directoryContext limits the wait for the directory, so that the CLI does not hang without a quorum.
func (s *Server) directoryContext(ctx context.Context) (context.Context, context.CancelFunc) {
	if s.cfg.Table.Leaderless(covey.DirectoryShard) {
		return context.WithTimeout(ctx, noQuorumTimeout)
	}
	return context.WithTimeout(ctx, auditTimeout)
}

func (s *Server) catchUp(ctx context.Context) error {
	ctx, cancel := s.directoryContext(ctx)
	defer cancel()
	return s.cfg.Directory.CatchUp(ctx)
}

func (s *Server) record(ctx context.Context, call *auditCall, outcome string, guard uint64) error {
	ctx, cancel := s.directoryContext(ctx)
	defer cancel()
	e := call.entry
	e.Outcome = outcome
	return s.cfg.Directory.RecordAudit(ctx, e, guard)
}

// recordResult records the outcome of a call, even if the caller has disconnected. started is the
// error from recording the request.
func (s *Server) recordResult(ctx context.Context, call *auditCall, result, started error) {
	timeout := auditTimeout
	if started != nil {
		timeout = noQuorumTimeout
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	s.logCall(ctx, call, result, s.record(ctx, call, directory.AuditOutcome(result), 0))
}

// logCall writes a call to the node's own log. unrecorded is why it is not in the audit log, or nil.
func (s *Server) logCall(ctx context.Context, call *auditCall, result, unrecorded error) {
	attrs := []slog.Attr{slog.String("operation", call.entry.Operation), slog.String("outcome", directory.AuditOutcome(result))}
	for _, name := range slices.Sorted(maps.Keys(call.fields)) {
		attrs = append(attrs, slog.String("request."+name, call.fields[name]))
	}
	attrs = append(attrs, slog.String("who", call.entry.Who), slog.String("via", call.entry.Via))
	if call.entry.Remote != "" {
		attrs = append(attrs, slog.String("remote", call.entry.Remote))
	}
	if unrecorded != nil {
		attrs = append(attrs, slog.Bool("replicated", false))
	}
	s.log.LogAttrs(ctx, slog.LevelInfo, "admin command", attrs...)
}

// maxAuditValue limits the length of a logged value, in bytes.
const maxAuditValue = 512

// auditFields returns the fields of a request as they may be logged.
func auditFields(s *Server, req any) map[string]string {
	var raw map[string]json.RawMessage
	if b, err := json.Marshal(req); err == nil {
		_ = json.Unmarshal(b, &raw) // on error, log the operation without its fields
	}
	fields := make(map[string]string)
	for name, value := range raw {
		text := string(value)
		_ = json.Unmarshal(value, &text) // unquotes a string, and leaves other values in JSON
		if text == "null" && value[0] != '"' || text == "" {
			continue
		}
		fields[name] = "(not logged)"
		if _, isRule := req.(admin.RuleRequest); isRule {
			fields[name] = auditPattern(text)
		} else if isLoggable(name) && isFlat(value) {
			fields[name] = clip(redact.Field(name, text), maxAuditValue)
		}
	}
	switch r := req.(type) {
	case admin.MailSearchRequest:
		return queryFields(r.MailQuery)
	case admin.MailRemoveRequest:
		return removalFields(r)
	case admin.MailUndoRequest:
		return undoFields(r)
	case admin.OutgoingRequest: // they differ within a series
		delete(fields, "shard")
		delete(fields, "after")
	case admin.RestoreAccountRequest:
		fields["address"] = clip(redact.URL(cmp.Or(r.Address, r.Account.Address.String())), maxAuditValue)
	case admin.DomainRequest:
		addOptionFields(fields, settings.DomainOptions(), r.Options)
	case admin.UserRequest:
		addOptionFields(fields, settings.AccountOptions(), r.Options)
		if r.Forward != nil {
			b, _ := json.Marshal(admin.Forwarding{To: r.Forward.To, KeepCopy: r.Forward.KeepCopy}) // cannot fail
			fields["forward"] = clip(redact.URL(string(b)), maxAuditValue)
		}
	case admin.ImportRequest:
		fields["accounts"] = s.importedAddresses(r)
		delete(fields, "disabled") // one flag per line
	}
	return fields
}

// addOptionFields logs each option as a field of its own. An unknown or invalid one could be a secret
// in the wrong place, so it is left out.
func addOptionFields(fields map[string]string, table settings.Table, texts map[string]string) {
	delete(fields, "options")
	for name, text := range texts {
		if o, value, err := table.Parse(name, text); err == nil {
			fields[name] = o.Type.Format(value)
		}
	}
}

// isFlat reports whether a JSON value is a scalar or a list of strings. Requests share their field names, so
// a loggable name says nothing about what is nested under it: "account" is an address in a route, but has
// the password hash in a restore.
func isFlat(value json.RawMessage) bool {
	if value[0] == '[' {
		return json.Unmarshal(value, new([]string)) == nil
	}
	return value[0] != '{'
}

// importedAddresses lists the first addresses of an import. It skips unknown domains, because a
// malformed line may start with a password.
func (s *Server) importedAddresses(r admin.ImportRequest) (list string) {
	for i := range r.Lines {
		if addr, ok := users.ImportedAddress(r, i); ok && s.cfg.Directory.Local(addr.Domain) {
			list += addr.String() + " "
			if len(list) > maxAuditValue {
				break
			}
		}
	}
	return clip(strings.TrimSpace(list), maxAuditValue)
}

// isLoggable reports whether the value of a request's field may be logged. For other fields, such
// as passwords, keys and personal data, only the field name is logged.
func isLoggable(field string) bool {
	switch field {
	case "name", "address", "addresses", "targets", "domain", "selector", "node", "main", "by", "undo", "accept_loss", "finish",
		"id", "to", "forward", "list", "members_only", "everyone", "except", "named_senders",
		"into", "folder", "since", "until", "dry_run", "senders", "list_id", "filing", "every", "at", "keep", "state", "run",
		"remove_shares", "remove_tokens", "remove_second_factor", "disable", "copy_to", "remove", "cancel", "cancel_meetings",
		"postmaster", "untried", "hold", "shard", "survivors", "force", "confirm", "with_hash", "first",
		"issuer", "subject", "client_id", "noPassword", "delegate", "read_only", "send_as",
		"role", "domains", "expires", "two_factor", "change", "deliveries", "from", "all", "limit", "rate", "erase",
		"hourly", "daily", "bounces", "author", "sent_by", "language", "colleagues", "calendar",
		"kind", "match", "via", "tls", "clients", "account", "replace", "match_envelope", "spam_header", "lmtp",
		"receiver", "connections", "per_connection", "per_hour":
		return true
	}
	return slices.ContainsFunc(append(settings.Cluster(), settings.Account()...), func(s settings.Setting) bool {
		return s.Field() == field
	})
}

// auditTarget returns the name of what a request applies to, if it has one.
func auditTarget(fields map[string]string) string {
	if fields["match"] != "" { // a route, which the admins of its domain must not see
		return fields["kind"] + " " + fields["match"]
	}
	target := cmp.Or(fields["address"], fields["name"], fields["domain"], fields["node"], fields["main"])
	if target == "" && fields["id"] != "" {
		return "id:" + fields["id"]
	}
	return target
}

// encodeFields returns fields in JSON, with the values shortened until they fit in an entry.
func encodeFields(fields map[string]string) string {
	fields = maps.Clone(fields)
	for limit := maxAuditValue; limit > 0 && len(fields) > 0; limit /= 2 {
		for name, value := range fields {
			fields[name] = clip(value, limit)
		}
		var b strings.Builder
		enc := json.NewEncoder(&b)
		enc.SetEscapeHTML(false) // six bytes for each < would let a query push its own end out of the entry
		_ = enc.Encode(fields)   // strings cannot fail
		if text := strings.TrimSpace(b.String()); len(text) <= directory.MaxAuditRequest {
			return text
		}
	}
	return ""
}

// clip shortens a text to at most limit bytes, and marks the cut if there is space for that.
func clip(text string, limit int) string {
	const mark = "…"
	if len(text) <= limit {
		return text
	} else if limit < len(mark) {
		return ""
	}
	return strings.ToValidUTF8(text[:limit-len(mark)], "") + mark
}
