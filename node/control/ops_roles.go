package control

import (
	"context"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func (s *Server) roleOperations() []row {
	return []row{
		newRow(ops.RoleSet, changesDirectory, s.SetRole, nil),
		newRow(ops.RoleRemove, changesDirectory, byName(noResult(s.RemoveRole)), nil),
		newRow(ops.RoleList, reads, s.Admins, nil),
		newRow(ops.TokenCreate, changesDirectory, s.CreateToken, nil),
		newRow(ops.TokenList, readsCluster, noRequest(s.Tokens), nil),
		newRow(ops.TokenRevoke, changesDirectory, byName(noResult(s.RevokeToken)), nil),
		newRow(ops.DomainRequire, changesDirectory, noResult(s.RequireTwoFactor), nil),
		newRow(ops.AuditList, reads, s.AuditLog, ownAudit),
	}
}

// ownAudit lists only the admin's own entries, because the requests of others can name other domains.
func ownAudit(ctx context.Context, d *scope, r admin.AuditRequest, _ Operation[admin.AuditRequest, admin.AuditPage]) (admin.AuditPage, error) {
	c := CallerOf(ctx)
	page, err := d.s.searchAudit(ctx, r, func(e directory.AuditEntry) bool {
		// The name may have belonged to an admin of other domains before.
		return e.Who == c.Name && e.Via == string(c.Via) && e.Role == string(admin.DomainAdmin) && d.ownsEntry(e)
	})
	for i := range page.Entries {
		e := &page.Entries[i]
		for name, value := range e.Request {
			e.Request[name] = d.redact(value)
		}
		e.Node = ""
	}
	return page, err
}
