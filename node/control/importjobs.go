package control

import (
	"context"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/importjob"
	"github.com/covey-mail/covey/node/userfile"
)

// StartImport imports a file in the background on behalf of the console user in ctx, and returns the ID
// for ImportStatus. Each part of the file is checked against the caller's current role, and audited.
func (s *Server) StartImport(ctx context.Context, file *userfile.File) (string, error) {
	c := CallerOf(ctx)
	if c.Via != ViaConsole || !s.May(c, admin.UserImport) {
		return "", errNotAllowed
	}
	return s.imports.Start(importjob.Request{
		Owner:   c.Account,
		File:    file,
		Explain: Message,
		Import: func(ctx context.Context, part admin.ImportRequest) (admin.ImportResult, error) {
			return Run(WithCaller(ctx, c), s, ops.UserImport, part)
		},
		Aliases: userfile.AliasOps{
			User: func(ctx context.Context, r admin.Name) (admin.User, error) {
				return Run(WithCaller(ctx, c), s, ops.UserShow, r)
			},
			Alias: func(ctx context.Context, r admin.Name) (admin.Alias, error) {
				return Run(WithCaller(ctx, c), s, ops.AliasShow, r)
			},
			Add: func(ctx context.Context, r admin.Alias) (admin.Done, error) {
				return Run(WithCaller(ctx, c), s, ops.AliasAdd, r)
			},
		},
	})
}

// ImportStatus returns the state of an import that the caller has started on any node. It returns
// NotFound if that node no longer knows the import, and Unavailable if it does not respond.
func (s *Server) ImportStatus(ctx context.Context, id string) (admin.ImportJob, error) {
	return s.imports.Status(ctx, CallerOf(ctx).Account, id)
}
