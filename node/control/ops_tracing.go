package control

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/tracing"
)

func traceOperations(svc *tracing.Service) []row {
	return []row{
		newRow(ops.Trace, reads, svc.Trace, ownTrace),
	}
}

// ownTrace has each node select the scope's entries, so that the limit counts only those. It then
// removes the recipients in other domains, which the nodes' logs cannot tell from remote ones.
func ownTrace(ctx context.Context, d *scope, r admin.TraceRequest, op Operation[admin.TraceRequest, admin.TraceAnswer]) (admin.TraceAnswer, error) {
	if len(d.domains) == 0 {
		return admin.TraceAnswer{Entries: []admin.Traced{}, Silent: []admin.SilentNode{}}, nil
	}
	r.Domains = d.domains
	all, err := op(ctx, r)
	kept := []admin.Traced{}
	for _, e := range all.Entries {
		if e.Subject != "" && d.involvesClosedMailbox(ctx, e) {
			e.Subject = ""
		}
		had := len(e.To)
		sent := d.ownedAt(cmp.Or(e.Via, e.From), e.Time)
		e.To = slices.DeleteFunc(e.To, func(to admin.TracedRecipient) bool {
			if d.ownsAddress(to.Address) {
				return !d.ownedAt(to.Address, e.Time)
			}
			return !sent || d.foreign(to.Address) && !d.wasPendingElsewhere(to.Address, e.Time)
		})
		if len(e.To) == 0 && (had > 0 || !sent) {
			continue
		}
		e.Node = ""
		e.Route = ""
		e.Recipients = len(e.To)
		e.Resent = 0
		e.Queued = min(e.Queued, len(e.To))
		e.About = min(e.About, len(e.To))
		e.Reason = d.redact(e.Reason)
		e.Reply = d.redact(e.Reply)
		e.Verdict = d.redact(e.Verdict)
		kept = append(kept, e)
	}
	all.Entries = kept
	hideNodes(all.Silent)
	return all, err
}

// involvesClosedMailbox reports whether a traced message is from a protected account, or is now
// delivered to one, or through one of the scope's aliases to another domain. A domain admin cannot read
// such mail, and a subject may hold a login code.
func (d *scope) involvesClosedMailbox(ctx context.Context, e admin.Traced) bool {
	dir := d.s.cfg.Directory
	closed := func(name string) bool {
		addr, err := covey.ParseAddress(name)
		if err != nil || !dir.Local(addr.Domain) {
			return false
		}
		accounts, err := dir.Resolve(ctx, addr)
		return err != nil && !errors.Is(err, covey.NotFound) || slices.ContainsFunc(accounts, func(a directory.Account) bool {
			return d.unprotected(ctx, a.ID) != nil || d.ownsAddress(name) && !d.ownsAddress(a.Address.String())
		})
	}
	return closed(e.User) || closed(e.From) || slices.ContainsFunc(e.To, func(to admin.TracedRecipient) bool {
		return closed(to.Address)
	})
}
