package api

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type deleteDomainInput struct {
	Domain       string `path:"domain"`
	WithAccounts bool   `query:"with_accounts" doc:"Also remove its accounts, aliases and domain aliases. After a failure or a timeout, repeat the request."`
	Force        bool   `query:"force" doc:"With with_accounts: remove the domain even if mail from or for it is queued. That mail stays queued."`
}

func (s *Server) deleteDomain(ctx context.Context, in *deleteDomainInput) (*noContent, error) {
	switch {
	case in.WithAccounts:
		return do(ctx, s, ops.DomainRemoveAll, ops.DomainRemoval{Domain: in.Domain, Force: in.Force})
	case in.Force:
		return nil, fail(covey.Invalid, "force requires with_accounts")
	}
	return do(ctx, s, ops.DomainRemove, admin.Name{Name: in.Domain})
}
