package control

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/mailremoval"
)

// errPermanent keeps a stolen session or token from destroying mail, as for deleted.purge.
var errPermanent = covey.Errorf(covey.Denied, "%w",
	covey.Bound("while deleted mail is kept, only the command line tool can remove mail permanently"))

// mailAccess calls the service that searches and removes mail, with the caller's limits.
type mailAccess struct{ s *Server }

func mailOperations(s *Server) []row {
	m := mailAccess{s}
	return []row{
		newRow(ops.MailSearch, changesOther, m.search, searchOwnMail),
		newRow(ops.MailRemove, changesOther, m.remove, removeOwnMail),
		newRow(ops.MailUndo, changesOther, m.undo, undoOwnRemoval),
	}
}

func (m mailAccess) caller(ctx context.Context) mailremoval.Caller {
	c := CallerOf(ctx)
	if c.Role == admin.Operator {
		return mailremoval.Caller{Operator: true}
	}
	d := &scope{m.s, c.Domains}
	mayChange := func(ctx context.Context, a directory.Account) bool {
		return d.owns(a.Address.Domain) && d.unprotected(ctx, a.ID) == nil
	}
	return mailremoval.Caller{Domains: c.Domains, MayChange: mayChange}
}

func (m mailAccess) search(ctx context.Context, r admin.MailSearchRequest) (admin.MailMatches, error) {
	return m.s.mailRemoval.Search(ctx, m.caller(ctx), r)
}

func (m mailAccess) remove(ctx context.Context, r admin.MailRemoveRequest) (admin.MailRemoval, error) {
	if r.Permanent && CallerOf(ctx).Via != ViaCLI && m.s.KeepDeleted() > 0 {
		return admin.MailRemoval{}, errPermanent
	}
	result, err := m.s.mailRemoval.Remove(ctx, m.caller(ctx), r)
	r.ID = result.ID
	m.s.recordCount(ctx, admin.MailRemove, removalFields(r), result.Removed)
	return result, err
}

func (m mailAccess) undo(ctx context.Context, r admin.MailUndoRequest) (admin.MailRestored, error) {
	result, err := m.s.mailRemoval.Undo(ctx, m.caller(ctx), r)
	m.s.recordCount(ctx, admin.MailUndo, undoFields(r), result.Restored)
	return result, err
}

// asCaller returns a context whose caller has only this scope. The caller in ctx has the role and the
// domains from the time of authentication, which may have been wider.
func (d *scope) asCaller(ctx context.Context) context.Context {
	c := CallerOf(ctx)
	c.Role = admin.DomainAdmin
	c.Domains = d.domains
	return WithCaller(ctx, c)
}

// mailQuery checks the account or the domain that a query names. The service checks each account.
func (d *scope) mailQuery(ctx context.Context, q admin.MailQuery) error {
	if q.Domain != "" && !d.owns(q.Domain) {
		return errOutside
	}
	if q.Account != "" {
		return d.changeMail(ctx, q.Account)
	}
	return nil
}

func searchOwnMail(ctx context.Context, d *scope, r admin.MailSearchRequest, op Operation[admin.MailSearchRequest, admin.MailMatches]) (admin.MailMatches, error) {
	if err := d.mailQuery(ctx, r.MailQuery); err != nil {
		return admin.MailMatches{}, err
	}
	return op(d.asCaller(ctx), r)
}

func removeOwnMail(ctx context.Context, d *scope, r admin.MailRemoveRequest, op Operation[admin.MailRemoveRequest, admin.MailRemoval]) (admin.MailRemoval, error) {
	if err := d.mailQuery(ctx, r.MailQuery); err != nil {
		return admin.MailRemoval{}, err
	}
	return op(d.asCaller(ctx), r)
}

func undoOwnRemoval(ctx context.Context, d *scope, r admin.MailUndoRequest, op Operation[admin.MailUndoRequest, admin.MailRestored]) (admin.MailRestored, error) {
	return op(d.asCaller(ctx), r)
}
