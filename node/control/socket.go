package control

import (
	"context"
	"net/http"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/transfer"
)

// Handler returns the admin socket's handler. Anyone who can open the socket is an operator, and is
// named by admin.UnixUser.
func (s *Server) Handler() http.Handler {
	mux := http.NewServeMux()
	for _, op := range s.operations {
		op.handle(mux)
	}
	// These two stream data and exist only on the socket.
	admin.HandleDump(mux, s.auditedDump)
	admin.HandleTransfer(mux, s.auditedTransfer)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := Caller{Name: admin.UnixUser(r.Context()), Role: admin.Operator, Via: ViaCLI}
		mux.ServeHTTP(w, r.WithContext(WithCaller(r.Context(), c)))
	})
}

// transferOperation is the audit log's name for the writes of an import or restore of mail.
const transferOperation = "mail.write"

// auditedTransfer is Transfer for the admin socket.
func (s *Server) auditedTransfer(ctx context.Context, shard covey.ShardID, request []byte) (response []byte, err error) {
	if !transfer.Writes(request) {
		return s.transfers.Transfer(ctx, shard, request)
	}
	err = s.audited(ctx, changesOther, s.newAuditCall(CallerOf(ctx), transferOperation, nil), func(ctx context.Context) error {
		response, err = s.transfers.Transfer(ctx, shard, request)
		return err
	})
	return response, err
}

// auditedDump is DumpDirectory for the admin socket. It changes nothing, but is logged because it
// hands out every secret.
func (s *Server) auditedDump(ctx context.Context, fn func(*directory.Dump) error) error {
	return s.backups.DumpDirectory(ctx, func(page *directory.Dump) error {
		if page.Head != nil {
			s.recordResult(ctx, s.newAuditCall(CallerOf(ctx), admin.DirectoryDump, nil), nil, nil)
		}
		return fn(page)
	})
}
