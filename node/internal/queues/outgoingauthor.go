package queues

import (
	"context"
	"errors"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/outbound"
	"github.com/covey-mail/covey/storage"
)

// This file applies the holds of accounts to requests for the outbound queue.

// selectAccount sets the filters that r.Account stands for.
func (s *Service) selectAccount(ctx context.Context, r *admin.OutgoingRequest) error {
	a, err := s.Author(ctx, r.Account)
	if errors.Is(err, covey.NotFound) { // any other kind would be reported as an unavailable shard
		return covey.Errorf(covey.Invalid, "%v", err)
	}
	a.Limit(r)
	return err
}

// dropByAuthor removes the recipients that selectsByAuthor rejects.
func (s *Service) dropByAuthor(r *admin.OutgoingRequest, list []storage.OutgoingMessage) []storage.OutgoingMessage {
	former := s.cfg.Directory.FormerHolds()
	for i := range list {
		m := &list[i]
		m.Recipients = slices.DeleteFunc(m.Recipients, func(rcpt storage.OutgoingRecipient) bool {
			return !s.selectsByAuthor(r, m, &rcpt, former)
		})
	}
	return slices.DeleteFunc(list, func(m storage.OutgoingMessage) bool { return len(m.Recipients) == 0 })
}

// selectsByAuthor reports whether a request selects a recipient, as far as accounts and their holds are
// concerned. Nothing is released while any hold covers it. What the hold of a removed account has left
// behind is released only by a request that names it.
func (s *Service) selectsByAuthor(r *admin.OutgoingRequest, m *storage.OutgoingMessage, rcpt *storage.OutgoingRecipient, former []directory.FormerHold) bool {
	if r.Author == 0 && r.Change != admin.ReleaseOutgoing {
		return true
	}
	holders := outbound.Holders(m, rcpt, s.delivers)
	marked := rcpt.Held && rcpt.Reply == fixedtext.AccountHeld
	switch {
	case r.Author != 0 && !slices.Contains(holders, r.Author), r.OnlyAuthorHeld && !marked:
		return false
	case r.Change == admin.WithdrawOutgoing: // it affects the whole message, which may be a colleague's
		return rcpt.Forward.Cause.Forwarder == 0
	case r.Change != admin.ReleaseOutgoing:
		return true
	}
	named := r.Author != 0 || len(r.Deliveries) > 0 || r.From != "" || r.To != ""
	leftBehind := marked
	for _, h := range former { // what was already held has no mark
		covers := slices.Contains(holders, h.Account) && (h.HandedOver.IsZero() || m.Time.Before(h.HandedOver))
		if covers && r.Author != 0 && r.Author != h.Account {
			return false
		}
		leftBehind = leftBehind || covers
	}
	onHold := func(id covey.AccountID) bool { return s.cfg.Directory.SendHold(id).Active() }
	return (named || !leftBehind) && !slices.ContainsFunc(holders, onHold)
}

// changeReason returns the reply that a hold or release records, so that an account's hold can be told
// from an operator's.
func changeReason(r *admin.OutgoingRequest, m *storage.OutgoingMessage) string {
	if r.Change == admin.HoldOutgoing && r.Author != 0 && r.Account == "" {
		return fixedtext.AccountHeld
	}
	for i := range m.Recipients {
		if r.Change == admin.ReleaseOutgoing && m.Recipients[i].Reply == fixedtext.AccountHeld {
			return fixedtext.AccountReleased
		}
	}
	return ""
}

// explainAuthorHold updates the description of a queued message for its author's current or last hold.
func (s *Service) explainAuthorHold(desc *admin.Outgoing, m *storage.OutgoingMessage) {
	for i := range desc.Recipients {
		r := &desc.Recipients[i]
		for _, id := range outbound.Holders(m, &m.Recipients[i], s.delivers) {
			h := s.cfg.Directory.SendHold(id)
			if h.Active() && r.State == "waiting" {
				r.State = "held"
				r.Next = nil
				r.Reply = fixedtext.AccountHeld
			}
			if expires := outbound.Expiry(m, h.Released); expires.After(desc.Expires) {
				desc.Expires = expires
			}
		}
	}
}
