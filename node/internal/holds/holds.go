package holds

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/queues"
	"github.com/covey-mail/covey/node/internal/sendlimit"
)

// sender returns the current account with an address or id:N, as of now.
func (s *Service) sender(ctx context.Context, name string) (directory.Account, error) {
	a, _, err := s.cfg.Undelete.Lookup(ctx, name)
	if err == nil && a.ID == 0 {
		err = covey.Errorf(covey.NotFound, "account %s has been removed", name)
	}
	if err != nil {
		return a, err
	}
	return a, s.cfg.Directory.CatchUp(ctx)
}

// heldAuthor returns a current account, or a former user who has left held mail, as of now.
func (s *Service) heldAuthor(ctx context.Context, name string) (queues.Author, error) {
	if err := s.cfg.Directory.CatchUp(ctx); err != nil {
		return queues.Author{}, err
	}
	a, err := s.cfg.Queues.Author(ctx, name)
	if err == nil && a.Current.ID == 0 && a.Former.Account == 0 {
		err = covey.Errorf(covey.NotFound, "account %s has been removed", name)
	}
	return a, err
}

// HeldAccounts returns the accounts that are on hold, and the removed ones that have held mail, sorted by address.
func (s *Service) HeldAccounts(context.Context, admin.Empty) ([]admin.AccountHold, error) {
	return s.heldAccounts(), nil
}

func (s *Service) heldAccounts() []admin.AccountHold {
	list := append([]admin.AccountHold{}, s.formerHolds()...)
	for _, a := range s.cfg.Directory.HeldAccounts() {
		if h := s.describeHold(a); h != nil {
			list = append(list, *h)
		}
	}
	slices.SortStableFunc(list, func(a, b admin.AccountHold) int { return strings.Compare(a.Address, b.Address) })
	return list
}

func (s *Service) describeHold(a directory.Account) *admin.AccountHold {
	h := s.cfg.Directory.SendHold(a.ID)
	if h.Since.IsZero() {
		return nil
	}
	address := a.Address.String()
	return &admin.AccountHold{Address: address, Reason: h.Reason, Since: h.Since, Ending: h.Ending, PlacedBy: s.describeOrigin(address, h.By)}
}

// HoldAccount holds an account's outbound and scheduled mail. An existing hold keeps its reason.
func (s *Service) HoldAccount(ctx context.Context, r admin.HoldAccountRequest) (admin.Done, error) {
	a, err := s.sender(ctx, r.Address)
	if err != nil {
		return admin.Done{}, err
	}
	started, err := sendlimit.Hold(ctx, s.cfg.Directory, a.ID, cmp.Or(r.Reason, "held by an administrator"), s.cfg.Origin(ctx))
	if started && err == nil {
		s.cfg.Logger.Info("account put on hold by an administrator", "account", a.Address.String())
	}
	return admin.Done{}, err
}

// ReleaseAccount ends an account's hold and sends its held mail. Messages that were held for another
// reason stay held. After an error, it can be called again.
func (s *Service) ReleaseAccount(ctx context.Context, name string) (admin.HeldMail, error) {
	return s.endHold(ctx, name, admin.ReleaseOutgoing)
}

// RemoveHeldMail deletes the mail that an account's hold covers, without bounces, and ends the hold.
// Other people's mail that the account was forwarding returns to its Inbox.
// After an error, it can be called again.
func (s *Service) RemoveHeldMail(ctx context.Context, name string) (admin.HeldMail, error) {
	return s.endHold(ctx, name, admin.DropOutgoing)
}

// endHold keeps the account listed as held until all shards have been changed, because mail to a list
// can be queued in any of them.
func (s *Service) endHold(ctx context.Context, name string, change admin.OutgoingChange) (total admin.HeldMail, err error) {
	d := s.cfg.Directory
	by, err := s.heldAuthor(ctx, name)
	if err != nil {
		return total, err
	}
	if by.Former.Account != 0 {
		return s.endFormerHold(ctx, by, change)
	}
	a := by.Current
	hold := d.SendHold(a.ID)
	since := hold.Since
	if since.IsZero() {
		return total, covey.Errorf(covey.Conflict, "%w", covey.Bound(fmt.Sprintf("account %s is not on hold", a.Address)))
	}
	if s.binds(ctx, a.Address.String(), hold.By) {
		return total, errOperatorHold
	}
	apply := func(r admin.OutgoingRequest) error {
		r.Change = change
		r.KeepOperatorHolds = s.isDomainAdmin(ctx) && s.hasPlan(a.Address.String())
		by.Limit(&r)
		res, err := s.cfg.Queues.WholeQueue().Change(ctx, r)
		total.Messages += res.Messages
		total.Recipients += res.Recipients
		return err
	}
	if change == admin.DropOutgoing { // first, because the queue holds a message only once it is due
		if err := apply(admin.OutgoingRequest{}); err != nil {
			return total, err
		}
	}
	takenOver := false // by an operator, since the check above
	err = d.UpdateSendHold(ctx, a.ID, func(h *directory.SendHold) {
		takenOver = h.Active() && s.binds(ctx, a.Address.String(), h.By)
		if h.Since.Equal(since) && !h.Ending && !takenOver {
			h.Ending = true
			h.Released = time.Now().UTC()
		}
	})
	if err != nil {
		return total, err
	}
	if takenOver {
		return total, errOperatorHold
	}
	if err := apply(admin.OutgoingRequest{OnlyAuthorHeld: true}); err != nil {
		return total, err
	}
	if by.Since.IsZero() { // the account may have been removed and recovered
		if err := d.RemoveFormerHold(ctx, a.ID); err != nil {
			return total, err
		}
	}
	s.cfg.Logger.Info("hold on an account ended", "account", a.Address.String(), "outcome", string(change), "messages", total.Messages)
	return total, d.UpdateSendHold(ctx, a.ID, func(h *directory.SendHold) {
		if h.Since.Equal(since) { // otherwise a new hold has begun
			*h = directory.SendHold{Released: h.Released}
		}
	})
}

// ResetSending keeps an account's hold, counts and limits from passing to the next user of its address.
func (s *Service) ResetSending(ctx context.Context, a directory.Account) error {
	d := s.cfg.Directory
	if !feature.SendLimits.On(d.Level()) {
		return nil
	}
	if _, err := s.keepHeld(ctx, a, time.Now()); err != nil {
		return err
	}
	endNow := func(h *directory.SendHold) { *h = directory.SendHold{Released: time.Now().UTC()} }
	if err := d.UpdateSendHold(ctx, a.ID, endNow); err != nil {
		return err
	}
	return d.UpdateAccountSendLimits(ctx, a.ID, func(l *directory.SendLimits) {
		l.Hourly = directory.InheritLimit
		l.Daily = directory.InheritLimit
		l.Bounces = directory.InheritLimit
	})
}

// AddStatus reports accounts on hold, and limits that are off because of an upgrade.
func (s *Service) AddStatus(_ context.Context, status *admin.Status) {
	if _, decided := s.cfg.Directory.ClusterSendLimits(); !decided && feature.SendLimits.On(s.cfg.Directory.Level()) {
		status.SendingAdvice = "sending limits are off; to hold the mail of compromised accounts, " +
			"run `covey cluster set --hourly-send-limit default --daily-send-limit default --bounce-limit default`"
	}
	held := s.heldAccounts()
	if len(held) == 0 {
		return
	}
	f := admin.Finding{
		Check:   "sending",
		Status:  admin.FindingProblem,
		Code:    admin.CodeAccountsHeld,
		Message: fmt.Sprintf("the outbound mail of %s is on hold (%s)", held[0].Name(), held[0].Reason),
		Fix:     "see `covey sending held`, then release or remove the mail",
	}
	if len(held) > 1 {
		f.Message = fmt.Sprintf("the outbound mail of %d accounts is on hold, including %s", len(held), held[0].Name())
	}
	status.Warnings = append(status.Warnings, f)
	status.Problems = append(status.Problems, f.Line())
}
