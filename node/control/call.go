package control

import (
	"context"
	"maps"
	"net/http"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// An access is the kind of an operation. It determines who may call the operation and how the call
// is recorded in the audit log. Domain admins may call only operations that have a scope.
type access int

const (
	// reads changes nothing and returns no secrets. Read-only admins may call it.
	reads access = iota + 1
	// readsCluster changes nothing, but concerns nodes, backups, account sources or a user's private
	// settings. Read-only admins may not call it.
	readsCluster
	// changesDirectory changes the directory before it changes anything else. Its audit entry is
	// committed with the change.
	changesDirectory
	// changesOther changes something else, or returns secrets. The request is recorded first and
	// the result afterwards.
	changesOther
	// combines makes changes only by running other operations as the same caller, and those are recorded.
	// Read-only admins may not call it.
	combines
)

// An operation is a row that is bound to a Server.
type operation struct {
	access access
	scoped bool // domain admins may call it

	call   any // the Operation, wrapped in the checks and the audit log; its type depends on the operation
	handle func(*http.ServeMux)
}

// A rule applies a row of the table to requests.
type rule[Req, Resp any] struct {
	s      *Server
	name   string
	access access
	op     Operation[Req, Resp]
	limit  scoped[Req, Resp]
}

func (r *rule[Req, Resp]) call(ctx context.Context, req Req) (resp Resp, err error) {
	in := &invocation{s: r.s, name: r.name, access: accessOf(r.access, req), request: req}
	if err := in.catchUp(ctx); err != nil {
		return resp, err
	}
	run := func(ctx context.Context, req Req) (resp Resp, err error) {
		err = in.run(ctx, req, func(ctx context.Context) (err error) {
			resp, err = r.op(ctx, req)
			return err
		})
		return resp, err
	}
	allowed := in.authorize(ctx, r.limit != nil)
	switch {
	case !allowed:
		err = errNotAllowed
	case in.caller.Role == admin.DomainAdmin:
		resp, err = r.limit(ctx, in.scope, req, run)
	default:
		resp, err = run(ctx, req)
		// Not for domain admins, because a removed account may be that of a previous customer.
		err = r.s.states.ExplainMissing(ctx, r.name, in.request, err)
	}
	if err == nil {
		r.s.states.NoteEffects(ctx, r.name, in.request)
	}
	if err == nil || in.caller.Via == ViaCLI {
		return resp, err
	}
	in.logFailure(ctx, err)
	if in.caller.Role == admin.DomainAdmin {
		var none Resp
		return none, in.scope.safeError(err)
	}
	return resp, err
}

// accessOf returns the access that a request needs. Some operations only show the current state if
// the request has no change in it.
func accessOf(a access, req any) access {
	shows := false
	switch r := req.(type) {
	case admin.OutgoingRequest:
		shows = r.Change == ""
	case admin.Settings:
		shows = r == admin.Settings{}
	case admin.Replies:
		shows = r.Own == nil
	case admin.JunkFilingRequest:
		shows = r.Filing == ""
	case admin.UndeleteRequest:
		shows = r.DryRun
	case ops.DomainRemoval:
		if r.DryRun {
			return readsCluster
		}
	case admin.RecoverRequest:
		if r.Survivors == nil {
			return readsCluster
		}
	}
	if shows {
		return reads
	}
	return a
}

var errNotAllowed = covey.Errorf(covey.Denied, "%w", covey.Bound("your role does not allow this"))

// May reports whether a caller's role allows an operation, so that a front end can hide what it
// does not. Call can still reject a particular request, and it lets read-only admins list the
// outbound queue and show settings, although those operations can also make changes.
func (s *Server) May(c Caller, name string) bool {
	op, ok := s.operations[name]
	return ok && op.allows(c.Role)
}

func (op operation) allows(role admin.Role) bool {
	switch role {
	case admin.Operator:
		return true
	case admin.DomainAdmin:
		return op.scoped
	case admin.ReadOnly:
		return op.access == reads
	}
	return false
}

// Operations returns the names of all operations, sorted.
func (s *Server) Operations() []string { return slices.Sorted(maps.Keys(s.operations)) }

// Call runs an operation on behalf of the caller in ctx. The name and the types of the request and
// response are those in package admin. Call returns Denied if there is no caller or if the caller's
// role does not allow the request. Show errors to users only through Message.
func Call[Resp, Req any](ctx context.Context, s *Server, name string, req Req) (resp Resp, err error) {
	op, ok := s.operations[name]
	if !ok {
		return resp, errNotAllowed
	}
	call, ok := op.call.(Operation[Req, Resp])
	if !ok {
		return resp, covey.Errorf(covey.Internal, "operation %s called with %T and %T, but its type is %T", name, req, resp, op.call)
	}
	return call(ctx, req)
}

// Run is Call with types that the compiler checks.
func Run[Req, Resp any](ctx context.Context, s *Server, op ops.Op[Req, Resp], req Req) (Resp, error) {
	return Call[Resp](ctx, s, string(op), req)
}
