package queues

import (
	"cmp"
	"context"
	"slices"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
	"github.com/covey-mail/covey/outbound"
	"github.com/covey-mail/covey/storage"
)

// This file keeps the admin of a domain with a plan from changing mail that an operator holds.

func byDomainAdmin(r *admin.OutgoingRequest) bool { return len(r.Domains) > 0 || r.KeepOperatorHolds }

// underPlan reports whether a domain with a plan has sent or forwarded a message to one of m.Recipients.
func (s *Service) underPlan(ctx context.Context, m *storage.OutgoingMessage) bool {
	hosting := directory.Hosting{Directory: s.cfg.Directory}
	if a, err := s.cfg.Directory.ByID(ctx, m.Account); err == nil && hosting.HasPlan(a.Address.Domain) {
		return true
	}
	return slices.ContainsFunc(m.Recipients, func(rcpt storage.OutgoingRecipient) bool {
		return hosting.HasPlan(naming.DomainOf(cmp.Or(rcpt.Forward.Via, m.Sender)))
	})
}

// holdMark returns the reply that records who holds a message, or "" if that is not recorded. A plan
// implies that all nodes store the mark.
func (s *Service) holdMark(ctx context.Context, r *admin.OutgoingRequest, m *storage.OutgoingMessage) string {
	marked := func(rcpt storage.OutgoingRecipient) bool { return rcpt.Reply == fixedtext.HeldByDomainAdmin }
	// The admins of a suspended domain cannot make requests, so one that names it is an operator's.
	suspended := func(name string) bool { return directory.Hosting{Directory: s.cfg.Directory}.Suspension(name).Active }
	switch {
	case !s.underPlan(ctx, m) && !slices.ContainsFunc(m.Recipients, marked): // the plan may come back
		return ""
	case byDomainAdmin(r) && !slices.ContainsFunc(r.Domains, suspended):
		return fixedtext.HeldByDomainAdmin
	}
	return fixedtext.HeldByOperator
}

// dropOperatorHolds removes the recipients that a domain admin may not change, and counts their messages.
func (s *Service) dropOperatorHolds(ctx context.Context, r *admin.OutgoingRequest, list []storage.OutgoingMessage) (_ []storage.OutgoingMessage, skipped int) {
	if r.Change == "" || !byDomainAdmin(r) {
		return list, 0
	}
	list = s.dropByAuthor(&admin.OutgoingRequest{Author: r.Author}, list) // count only the mail that r selects
	former := s.cfg.Directory.FormerHolds()
	for i := range list {
		m := &list[i]
		if !s.underPlan(ctx, m) {
			continue
		}
		selected := len(m.Recipients)
		disabled := s.cfg.Scheduled.Holds(r.Shard, m)
		m.Recipients = slices.DeleteFunc(m.Recipients, func(rcpt storage.OutgoingRecipient) bool {
			origins := s.holdOrigins(m, &rcpt, former)
			switch {
			case slices.ContainsFunc(origins, directory.HoldOrigin.IsOperator):
				return true
			case !rcpt.Held, rcpt.Suspended(), rcpt.Reply == fixedtext.HeldByDomainAdmin:
				return false
			case rcpt.Reply == fixedtext.AccountHeld: // the record of a removed account's hold can be lost
				return len(origins) == 0
			}
			return rcpt.Reply == fixedtext.HeldByOperator || !disabled // an unknown origin counts as the operator
		})
		if len(m.Recipients) < selected {
			skipped++
		}
	}
	return slices.DeleteFunc(list, func(m storage.OutgoingMessage) bool { return len(m.Recipients) == 0 }), skipped
}

// holdOrigins returns who placed each of the holds on current and former users that cover a recipient.
func (s *Service) holdOrigins(m *storage.OutgoingMessage, rcpt *storage.OutgoingRecipient, former []directory.FormerHold) (origins []directory.HoldOrigin) {
	for _, id := range outbound.Holders(m, rcpt, s.delivers) {
		if h := s.cfg.Directory.SendHold(id); !h.Since.IsZero() {
			origins = append(origins, h.By)
		}
		for _, h := range former {
			if h.Account == id && (h.HandedOver.IsZero() || m.Time.Before(h.HandedOver)) {
				origins = append(origins, h.By)
			}
		}
	}
	return origins
}
