package control

import (
	"context"
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/redact"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/secure"
)

// An invocation is one call of a rule. It is not generic, because the compiler would copy its methods
// for each of over a hundred request types.
type invocation struct {
	s       *Server
	name    string
	access  access
	request any // as the caller sent it

	// authorize sets these.
	caller       Caller
	scope        *scope
	rolesVersion uint64

	ran bool
}

func (in *invocation) changes() bool {
	return in.access == changesDirectory || in.access == changesOther
}

// catchUp updates the local replica of the directory before a change.
func (in *invocation) catchUp(ctx context.Context) error {
	if in.changes() && CallerOf(ctx).Via != ViaCLI { // see every role change that has been acknowledged
		if err := in.s.catchUp(ctx); err != nil {
			return covey.Errorf(covey.Unavailable, "confirm the caller's role: %v", err)
		}
	} else if in.access == changesDirectory { // for changesOther, recording the request catches up
		// On a replica that is behind, an operation could find nothing to do and report success. Without a
		// quorum it still runs, because its write waits longer for an election and has the better error.
		_ = in.s.catchUp(ctx)
	}
	return nil
}

// authorize looks up the caller's current role, and reports whether it allows the operation.
func (in *invocation) authorize(ctx context.Context, scoped bool) bool {
	in.rolesVersion = in.s.cfg.Directory.RolesVersion() // read before anything that it guards
	caller, err := in.s.refresh(ctx, CallerOf(ctx))
	in.caller = caller
	in.scope = &scope{in.s, caller.Domains}
	return err == nil && operation{access: in.access, scoped: scoped}.allows(caller.Role)
}

// run calls op, and records a change in the audit log. A domain admin's scope may have narrowed req.
func (in *invocation) run(ctx context.Context, req any, op func(context.Context) error) error {
	in.ran = true
	if !in.changes() {
		return op(ctx)
	}
	call := in.s.newAuditCall(in.caller, in.name, auditFields(in.s, req))
	if in.caller.Role == admin.DomainAdmin {
		call.guard = in.rolesVersion
	}
	switch r := req.(type) {
	case admin.OutgoingRequest:
		call.shard = r.Shard
		call.entry.Operation = clip(queueChangePrefix+redact.URL(string(r.Change)), directory.MaxAuditField)
	case admin.MailSearchRequest:
		call.first = r.After == ""
	case admin.MailUndoRequest:
		call.first = r.After == ""
	}
	err := in.s.audited(ctx, in.access, call, op)
	if errors.As(err, new(secure.IncompleteError)) { // a failure for the audit log, but the caller needs the report
		return nil
	}
	return err
}

func (in *invocation) logFailure(ctx context.Context, err error) {
	s := in.s
	kind := covey.KindOf(err)
	unexpected := kind == covey.Internal || kind == covey.Corrupt
	switch {
	case in.changes() && !in.ran: // logged only locally, so that rejected requests cannot push entries out of the audit log
		s.logCall(ctx, s.newAuditCall(CallerOf(ctx), in.name, auditFields(s, in.request)), err, err)
	case unexpected && ctx.Err() == nil:
		s.log.Error("admin operation failed", "operation", in.name, "who", in.caller.Name, "err", err) // Message hides the cause
	}
}
