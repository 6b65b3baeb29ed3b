package delivery

import (
	"context"
	"errors"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/srs"
	"github.com/covey-mail/covey/storage"
)

// AllowForward counts a forward against the hourly limit of the account or alias that forwards it.
// It reports false if the forward has to wait.
func (s *Service) AllowForward(f storage.Forward) bool {
	id := f.Account
	if id == 0 { // no account has an ID with the top bit set
		id = covey.AccountID(xxhash.Sum64String(s.aliasKey(f.Via)) | 1<<63)
	}
	via, _ := covey.ParseSender(f.Via) // it was valid when it was queued
	c := s.plans.chargeFor(via.Domain)
	// Check the plan first, so that a forward that waits for it does not use up the forwarder's limit.
	return s.plans.check(c) == nil && s.limiter.take(id, 1, s.cfg.Now()) == nil && s.plans.take(c) == nil
}

// aliasKey returns the name under which an alias is counted, so that a sender cannot get a new
// allowance by varying the address. A domain's catch-all and its SRS addresses count as one alias.
func (s *Service) aliasKey(via string) string {
	a, _ := covey.ParseSender(via)
	if alias, err := s.cfg.Forward.Directory.Alias(a); err == nil {
		return alias.String()
	}
	return "@" + a.Domain
}

// ForwardSender returns the envelope sender for a forward. A foreign sender is replaced by an SRS
// address in the forwarder's domain.
func (s *Service) ForwardSender(ctx context.Context, sender covey.Address, f storage.Forward) (covey.Address, error) {
	if sender.IsZero() || f.Sender == storage.SenderLoggedIn {
		return sender, nil
	}
	dir := s.cfg.Forward.Directory
	via, err := covey.ParseSender(f.Via)
	if err != nil {
		return covey.Address{}, err
	}
	key, err := dir.EnsureSRSKey(ctx)
	if err != nil {
		return covey.Address{}, err
	}
	r := srs.Return{Sender: sender, ToOwner: f.Sender == storage.SenderUnverified, Owner: f.Account}
	if f.SenderAccount != 0 { // the sender's address may have another owner when a bounce arrives
		r.ToOwner, r.Owner = true, f.SenderAccount
	}
	from, token := srs.Key(key).Rewrite(r, via.Domain, s.cfg.Now())
	if token != "" && !r.ToOwner && dir.StoreSender(ctx, token, sender, srs.Lifetime) != nil {
		r.ToOwner = true // a possible bounce is no reason to hold up the message
		from, _ = srs.Key(key).Rewrite(r, via.Domain, s.cfg.Now())
	}
	return from, nil
}

// returnRecipient returns the recipient for an SRS address.
func (s *Service) returnRecipient(ctx context.Context, to covey.Address) (Recipient, error) {
	x, err := s.expandReturn(ctx, to)
	switch {
	case errors.Is(err, errNoPostmaster):
		return s.waitingRecipient(to, storage.AwaitsMailbox)
	case err != nil:
		return Recipient{}, err
	}
	return s.newRecipient(ctx, to, x)
}

// expandReturn returns the destination of a bounce to an SRS address.
func (s *Service) expandReturn(ctx context.Context, to covey.Address) (directory.Expansion, error) {
	dir := s.cfg.Forward.Directory
	r, err := s.reverse(to)
	if err != nil || !r.ToOwner && r.Sender.IsZero() { // this node may not have the key or the token yet
		if err := dir.Confirm(ctx); err != nil {
			return directory.Expansion{}, err
		}
		if r, err = s.reverse(to); err != nil {
			return directory.Expansion{}, err
		}
	}
	if !r.ToOwner && !r.Sender.IsZero() {
		if delivers(dir, r.Sender.Domain) {
			from, until := srs.Issued(to, s.cfg.Now())
			if application, err := s.sendingApplication(ctx, 0, r.Sender, from); err != nil || len(application) > 0 {
				return directory.Expansion{External: application}, err
			}
			list, err := s.mailboxesAt(ctx, r.Sender, storage.Period{From: from, To: until})
			return directory.Expansion{Accounts: list}, err
		}
		return directory.Expansion{External: []directory.Forward{{To: r.Sender, Via: to}}}, nil
	}
	// The account's own forwarding is not followed, because that is what has just failed.
	owner, err := s.owner(ctx, r.Owner, to.Domain, time.Time{})
	return directory.Expansion{Accounts: []directory.Account{owner}}, err
}

// reverse decodes an SRS address and looks up its token.
func (s *Service) reverse(to covey.Address) (srs.Return, error) {
	dir := s.cfg.Forward.Directory
	r, err := srs.Key(dir.SRSKey()).Reverse(to, s.cfg.Now())
	if err == nil && r.Token != "" && !r.ToOwner {
		r.Sender, err = dir.StoredSender(r.Token)
	}
	return r, err
}

// owner returns the account that forwarded a message or, for an alias, the domain's postmaster.
func (s *Service) owner(ctx context.Context, id covey.AccountID, domain string, accepted time.Time) (directory.Account, error) {
	if id == 0 {
		return s.postmaster(ctx, domain, accepted)
	}
	return s.account(ctx, id)
}

// BounceAddress returns the address that is notified when a forward fails. That is the sender only
// if it was verified, because bounces to forged senders are backscatter.
func (s *Service) BounceAddress(ctx context.Context, sender covey.Address, f storage.Forward) (covey.Address, error) {
	if f.Sender != storage.SenderUnverified && !sender.IsZero() {
		return sender, nil
	}
	via, _ := covey.ParseSender(f.Via) // it was valid when it was queued
	owner, err := s.owner(ctx, f.Account, via.Domain, time.Time{})
	if errors.Is(err, errNoPostmaster) {
		return covey.Address{Local: postmasterName, Domain: via.Domain}, nil
	}
	return owner.Address, err
}
