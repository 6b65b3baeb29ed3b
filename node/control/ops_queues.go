package control

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/queues"
)

func queueOperations(svc *queues.Service) []row {
	return []row{
		newRow(ops.QueueList, reads, svc.LocalQueue, ownLocalQueue),
		newRow(ops.QueueHold, changesDirectory, svc.HoldOutbound, nil),
		newRow(ops.QueueReplies, changesDirectory, svc.ReplyRules, nil),
		newRow(ops.OutgoingMail, changesOther, svc.OutgoingPage, ownOutgoing),
	}
}

// OutboundQueue returns the part of the outbound queue that the caller of its methods may see.
func (s *Server) OutboundQueue() OutboundQueue {
	return OutboundQueue{
		Shards: int(s.cfg.Directory.Shards()),
		Page: func(ctx context.Context, r admin.OutgoingRequest) (admin.OutgoingPage, error) {
			return Run(ctx, s, ops.OutgoingMail, r)
		},
	}
}

// ownLocalQueue lists the deliveries that wait for the scope's accounts.
func ownLocalQueue(ctx context.Context, d *scope, r admin.QueueRequest, op Operation[admin.QueueRequest, admin.QueueAnswer]) (admin.QueueAnswer, error) {
	if r.Limit < 0 || r.Limit > queues.MaxQueued {
		return op(ctx, r) // rejects it
	}
	all, err := op(ctx, admin.QueueRequest{Limit: queues.MaxQueued})
	kept := []admin.Queued{}
	all.Incomplete = all.Total > len(all.Deliveries)
	for _, q := range all.Deliveries {
		if q.Left > len(q.Recipients) {
			all.Incomplete = true
		}
		q.Recipients = slices.DeleteFunc(q.Recipients, func(to admin.QueuedRecipient) bool { return !d.ownedAt(to.Address, q.Since) })
		q.Left = len(q.Recipients)
		if q.Error != "" {
			q.Error = "the mailbox is temporarily unavailable"
		}
		if q.Left > 0 {
			kept = append(kept, q)
		}
	}
	all.Total = len(kept)
	all.Deliveries = queues.Oldest(kept, cmp.Or(r.Limit, queues.DefaultQueued))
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
			m.Recipients[i].Node = ""
			m.Recipients[i].Reply = d.redact(m.Recipients[i].Reply)
		}
	}
	return page, err
}
