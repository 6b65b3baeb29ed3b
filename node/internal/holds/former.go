package holds

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/queues"
)

// This file handles the held mail of accounts that have been removed, or handed over to another person.

// keepHeld holds each queued message of an account on hold, before the account is removed or handed over
// and its hold no longer applies. It returns the number of messages. For a removal, handedOver is zero.
func (s *Service) keepHeld(ctx context.Context, a directory.Account, handedOver time.Time) (int, error) {
	h := s.cfg.Directory.SendHold(a.ID)
	if h.Since.IsZero() {
		return 0, nil
	}
	if h.Active() {
		if _, err := s.cfg.Queues.WholeQueue().Change(ctx, admin.OutgoingRequest{Author: a.ID, Change: admin.HoldOutgoing}); err != nil {
			return 0, err
		}
	}
	held, err := s.countHeld(ctx, queues.Author{ID: a.ID})
	if err != nil || held.Messages == 0 && !s.outlastsMail(ctx, a) {
		return 0, err
	}
	return held.Messages, s.cfg.Directory.AddFormerHold(ctx, directory.FormerHold{
		Account:    a.ID,
		Address:    a.Address.String(),
		Reason:     h.Reason,
		Since:      h.Since,
		By:         h.By,
		HandedOver: handedOver,
	})
}

// outlastsMail reports whether the hold of an account that the caller removes is recorded even without mail,
// so that the caller cannot end it by creating the account again.
func (s *Service) outlastsMail(ctx context.Context, a directory.Account) bool {
	h := s.cfg.Directory.SendHold(a.ID)
	return h.Active() && s.binds(ctx, a.Address.String(), h.By)
}

// countHeld counts the mail in the available shards that a hold on its author covers.
func (s *Service) countHeld(ctx context.Context, a queues.Author) (admin.HeldMail, error) {
	const limit = 1_000_000 // stop counting here
	var r admin.OutgoingRequest
	a.Limit(&r)
	t, err := s.cfg.Queues.WholeQueue().Count(ctx, r, limit)
	return admin.HeldMail(t), err
}

// formerHolds omits the accounts that have been recovered, because their own hold applies again.
func (s *Service) formerHolds() (list []admin.AccountHold) {
	for _, h := range s.cfg.Directory.FormerHolds() {
		if !h.HandedOver.IsZero() || s.cfg.Directory.SendHold(h.Account).Since.IsZero() {
			list = append(list, s.describeFormerHold(h))
		}
	}
	return list
}

func (s *Service) describeFormerHold(h directory.FormerHold) admin.AccountHold {
	return admin.AccountHold{Address: h.Address, Reason: h.Reason, Since: h.Since, FormerID: h.Account, PlacedBy: s.describeOrigin(h.Address, h.By)}
}

// endFormerHold is endHold for a former user.
func (s *Service) endFormerHold(ctx context.Context, a queues.Author, change admin.OutgoingChange) (admin.HeldMail, error) {
	if s.binds(ctx, a.Former.Address, a.Former.By) {
		return admin.HeldMail{}, errOperatorHold
	}
	if change == admin.ReleaseOutgoing && s.cfg.Directory.SendHold(a.ID).Active() {
		return admin.HeldMail{}, covey.Errorf(covey.Conflict, "%w",
			covey.Bound("the account's current user is on hold too; end that hold first"))
	}
	r := admin.OutgoingRequest{Change: change, OnlyAuthorHeld: change == admin.ReleaseOutgoing}
	r.KeepOperatorHolds = s.isDomainAdmin(ctx) && s.hasPlan(a.Former.Address)
	a.Limit(&r)
	res, err := s.cfg.Queues.WholeQueue().Change(ctx, r)
	if err != nil {
		return admin.HeldMail(res.Tally), err
	}
	s.cfg.Logger.Info("hold on a removed account ended", "account", a.Former.Address, "outcome", string(change), "messages", res.Messages)
	return admin.HeldMail(res.Tally), s.cfg.Directory.RemoveFormerHold(ctx, a.ID)
}

// KeepHeldMail keeps the mail of an account on hold from being sent once the account is removed.
// If there is such mail, it returns a function that adds it to the report of the removal.
func (s *Service) KeepHeldMail(ctx context.Context, a directory.Account) (func(*admin.Removed), error) {
	held, err := s.keepHeld(ctx, a, time.Time{})
	if err != nil || held == 0 {
		return nil, err
	}
	outlasts := s.outlastsMail(ctx, a)
	return func(removed *admin.Removed) {
		if left, err := s.countHeld(ctx, queues.Author{ID: a.ID}); err == nil { // the removal has canceled scheduled messages
			held = left.Messages
		}
		if held == 0 && !outlasts {
			_ = s.cfg.Directory.RemoveFormerHold(ctx, a.ID) // otherwise it is listed until the operator ends it
		}
		removed.ID = a.ID
		removed.HeldMessages = held
	}, nil
}
