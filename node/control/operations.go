package control

import (
	"context"
	"net/http"
	"slices"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// table returns all operations. The rows of each subject are in its ops_*.go file.
func (s *Server) table() []row {
	return slices.Concat(
		aliasOperations(s.aliases),
		backupOperations(s.backups, s.cfg.Backups),
		compactionOperations(s.compaction),
		domainOperations(s.domains),
		holdOperations(s.holds),
		hostMailOperations(s.hostMail),
		lifecycleOperations(s.lifecycle),
		loginOperations(s.logins),
		moveOperations(s.moves),
		queueOperations(s.queues),
		receiverOperations(s.receivers),
		routeOperations(s.routes),
		ruleOperations(s.rules),
		secretOperations(s.secrets),
		secureOperations(s.secure),
		shardOperations(s.view, s.contents),
		spamOperations(s.spam),
		statusOperations(s.status),
		traceOperations(s.tracing),
		undeleteOperations(s.undelete),

		// These also need the Server, because they manage roles or act in the caller's name.
		domainRemovalOperations(s),
		mailOperations(s),
		s.invitationOperations(s.invite),
		s.leaverOperations(s.leavers),
		s.roleOperations(),
		s.settingOperations(),
		s.topologyOperations(s.topology),
		s.userOperations(s.users),
	)
}

// A row is an entry in the table of operations.
type row struct {
	name string
	bind func(*Server) operation // adds the role check and the audit log
}

// newRow returns the row for an operation, given its kind of access, the method that does the work, and
// the function that limits it to a domain admin's domains. If limit is nil, domain admins may not call it.
func newRow[Req, Resp any](op ops.Op[Req, Resp], a access, method Operation[Req, Resp], limit scoped[Req, Resp]) row {
	name := string(op)
	bind := func(s *Server) operation {
		r := &rule[Req, Resp]{s, name, a, method, limit}
		return operation{
			access: a,
			scoped: limit != nil,
			call:   r.call,
			handle: func(mux *http.ServeMux) { admin.Handle(mux, name, r.call) },
		}
	}
	return row{name, bind}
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
