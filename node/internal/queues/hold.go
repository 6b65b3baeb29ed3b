package queues

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/restorehold"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/outbound"
	"github.com/covey-mail/covey/storage"
)

// HoldOutbound starts or ends the cluster-wide hold on outbound mail.
func (s *Service) HoldOutbound(ctx context.Context, r admin.HoldRequest) (res admin.HoldResult, err error) {
	if !r.Hold {
		res.WasHeld, err = s.cfg.Directory.ReleaseOutbound(ctx)
		return res, err
	}
	res.WasHeld = s.cfg.Directory.OutboundHold().Held
	return res, s.cfg.Directory.HoldOutbound(ctx, cmp.Or(r.Reason, "by the operator"))
}

// OutboundHold returns the cluster-wide hold, or nil if there is none.
func (s *Service) OutboundHold() *admin.OutboundHold {
	if h := s.cfg.Directory.OutboundHold(); h.Held {
		return &admin.OutboundHold{Reason: h.Reason, Since: h.Since, AfterRestore: restorehold.IsReason(h.Reason)}
	}
	return nil
}

// explainHold updates the description of a queued message for the current or last cluster-wide hold.
func (s *Service) explainHold(desc *admin.Outgoing, m *storage.OutgoingMessage) {
	h := s.cfg.Directory.OutboundHold()
	if note := holdNote(restorehold.KindOf(m.Hash), h); note != "" {
		for i := range desc.Recipients {
			if r := &desc.Recipients[i]; r.State == "held" {
				r.Reply = strings.TrimSuffix(note+"; "+r.Reply, "; ")
			}
		}
	}
	if !h.Held {
		desc.Expires = outbound.Expiry(m, h.Since)
		return
	}
	for i := range desc.Recipients {
		if r := &desc.Recipients[i]; r.State == "waiting" && !s.delivers(r.Domain) {
			r.State = "held"
			r.Next = nil
		}
	}
}

// dropHeld removes the recipients that wait for a suspension, or the hold of the cluster or of an account,
// to end. A retry has ended their backoff, but does not send them.
func (s *Service) dropHeld(ctx context.Context, list []storage.OutgoingMessage) []storage.OutgoingMessage {
	dir := s.cfg.Directory
	clusterHeld := dir.OutboundHold().Held
	onHold := func(id covey.AccountID) bool { return dir.SendHold(id).Active() }
	for i := range list {
		m := &list[i]
		m.Recipients = slices.DeleteFunc(m.Recipients, func(rcpt storage.OutgoingRecipient) bool {
			if rcpt.State != storage.Waiting { // taken from a dead node, which the operator must be warned of
				return false
			}
			byCluster := clusterHeld && s.leavesCluster(ctx, &rcpt)
			return byCluster || s.suspension(m, &rcpt).Active || slices.ContainsFunc(outbound.Holders(m, &rcpt, s.delivers), onHold)
		})
	}
	return slices.DeleteFunc(list, func(m storage.OutgoingMessage) bool { return len(m.Recipients) == 0 })
}

// leavesCluster reports whether a recipient is external, or on the old server of a split domain.
func (s *Service) leavesCluster(ctx context.Context, rcpt *storage.OutgoingRecipient) bool {
	if rcpt.Forward.Member == 0 {
		return !s.delivers(rcpt.Domain)
	}
	a, err := s.cfg.Directory.ByID(ctx, rcpt.Forward.Member)
	return err == nil && a.OnOldServer
}

// holdNote explains a message's own hold, if that could be mistaken for another.
func holdNote(kind restorehold.Kind, cluster directory.OutboundHold) string {
	switch {
	case kind == restorehold.ByOperator:
		return "held before the backup or takeover: release it by its ID or address"
	case kind == restorehold.ForReview:
		return "restored from a backup or merged after a takeover: it may already have been sent"
	case cluster.Held:
		return "held individually"
	}
	return ""
}

// keepsHold reports whether a request to release mail leaves a message alone. A hold that was restored
// from a backup ends only if the request names the message, its sender or a recipient, because the
// instructions for a restore say to release everything.
func keepsHold(r *admin.OutgoingRequest, m *storage.OutgoingMessage) bool {
	if r.Change != admin.ReleaseOutgoing {
		return false
	}
	kind := restorehold.KindOf(m.Hash)
	named := len(r.Deliveries) > 0 || r.From != "" || r.To != "" || r.Account != ""
	return kind == restorehold.ByOperator && !named || r.OnlyRestored && kind != restorehold.ForReview
}

// explainSuspended gives the reason for a hold that no operator has placed.
func (s *Service) explainSuspended(desc *admin.Outgoing, m *storage.OutgoingMessage) {
	if !s.cfg.Scheduled.Holds(desc.Shard, m) {
		return
	}
	for i := range desc.Recipients {
		if r := &desc.Recipients[i]; r.State == "held" {
			r.Reply = "the sender's account is disabled or may not send: held until it is enabled"
		}
	}
}
