package control

// This file has the rules for domain admins that concern traces, queues and the audit log.

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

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
		had, sent := len(e.To), d.ownedAt(cmp.Or(e.Via, e.From), e.Time)
		e.To = slices.DeleteFunc(e.To, func(to admin.TracedRecipient) bool {
			if d.ownsAddress(to.Address) {
				return !d.ownedAt(to.Address, e.Time)
			}
			return !sent || d.foreign(to.Address)
		})
		if len(e.To) == 0 && (had > 0 || !sent) {
			continue
		}
		e.Node, e.Recipients, e.Resent = "", len(e.To), 0
		e.Queued, e.About = min(e.Queued, len(e.To)), min(e.About, len(e.To))
		e.Reason, e.Reply, e.Verdict = d.redact(e.Reason), d.redact(e.Reply), d.redact(e.Verdict)
		kept = append(kept, e)
	}
	all.Entries = kept
	hideNodes(all.Silent)
	return all, err
}

// involvesClosedMailbox reports whether a traced message is from an account that has a role, or is now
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
			return dir.IsAdmin(a.ID) || d.ownsAddress(name) && !d.ownsAddress(a.Address.String())
		})
	}
	return closed(e.User) || closed(e.From) || slices.ContainsFunc(e.To, func(to admin.TracedRecipient) bool { return closed(to.Address) })
}

// ownLocalQueue lists the deliveries that wait for the scope's accounts.
func ownLocalQueue(ctx context.Context, d *scope, r admin.QueueRequest, op Operation[admin.QueueRequest, admin.QueueAnswer]) (admin.QueueAnswer, error) {
	if r.Limit < 0 || r.Limit > maxQueued {
		return op(ctx, r) // rejects it
	}
	all, err := op(ctx, admin.QueueRequest{Limit: maxQueued})
	kept := []admin.Queued{}
	for _, q := range all.Deliveries {
		q.Recipients = slices.DeleteFunc(q.Recipients, func(to admin.QueuedRecipient) bool { return !d.ownsAddress(to.Address) })
		if q.Left = len(q.Recipients); q.Error != "" {
			q.Error = "the mailbox is temporarily unavailable"
		}
		if q.Left > 0 {
			kept = append(kept, q)
		}
	}
	all.Total, all.Deliveries = len(kept), oldest(kept, cmp.Or(r.Limit, defaultQueued))
	return all, err
}

// ownOutgoing has the shard's leader select the scope's recipients before it lists or changes them.
func ownOutgoing(ctx context.Context, d *scope, r admin.OutgoingRequest, op Operation[admin.OutgoingRequest, admin.OutgoingPage]) (admin.OutgoingPage, error) {
	switch {
	case r.Change == admin.WithdrawOutgoing: // it applies to whole messages
		return admin.OutgoingPage{}, errNotAllowed
	case len(d.domains) == 0:
		return admin.OutgoingPage{Messages: []admin.Outgoing{}}, nil
	case r.Account != "": // do not reveal which accounts other domains have
		if err := d.account(ctx, r.Account); errors.Is(err, covey.Unavailable) {
			return admin.OutgoingPage{}, err
		} else if err != nil {
			return admin.OutgoingPage{Messages: []admin.Outgoing{}}, nil
		}
	}
	r.Domains = d.domains
	page, err := op(ctx, r)
	for _, m := range page.Messages {
		for i := range m.Recipients {
			m.Recipients[i].Node, m.Recipients[i].Reply = "", d.redact(m.Recipients[i].Reply)
		}
	}
	return page, err
}

// ownAudit lists only the admin's own entries, because the requests of others can name other domains.
func ownAudit(ctx context.Context, d *scope, r admin.AuditRequest, _ Operation[admin.AuditRequest, admin.AuditPage]) (admin.AuditPage, error) {
	c := CallerOf(ctx)
	page, err := d.s.searchAudit(ctx, r, func(e *admin.AuditEntry) bool {
		// The name may have belonged to an admin of other domains before.
		return e.Who == c.Name && e.Via == string(c.Via) && e.Role == admin.DomainAdmin && d.ownedAt(e.Target, e.Time)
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
