package control

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/domainremoval"
	"github.com/covey-mail/covey/node/internal/pickup"
)

// domainRemovalOperations needs the Server, because the removal runs other operations in the caller's name.
func domainRemovalOperations(s *Server) []row {
	svc := &domainremoval.Service{
		Directory:     s.cfg.Directory,
		Outbound:      s.queues.WholeQueue,
		LocalQueue:    s.queues.LocalQueue,
		InSource:      func(ctx context.Context, a covey.Address) bool { return s.logins.LookupExternal(ctx, a).There },
		SendsHostMail: func(a directory.Account) bool { return pickup.SendsAs(s.cfg.Directory, a) },
		UserRemove:    withoutNotices(runByName(s, ops.UserRemove)),
		AliasRemove:   runByName(s, ops.AliasRemove),
		DomainRemove:  runByName(s, ops.DomainRemove),
	}
	return []row{newRow(ops.DomainRemoveAll, changesOther, svc.Remove, nil)}
}

func runByName[Resp any](s *Server, op ops.Op[admin.Name, Resp]) func(context.Context, string) error {
	return func(ctx context.Context, name string) error {
		_, err := Run(ctx, s, op, admin.Name{Name: name})
		return err
	}
}

// withoutNotices drops the notices about single accounts, which would crowd out those about other domains.
func withoutNotices(run func(context.Context, string) error) func(context.Context, string) error {
	return func(ctx context.Context, name string) error { return run(notice.With(ctx, func(string) {}), name) }
}
