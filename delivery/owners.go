package delivery

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/srs"
	"github.com/covey-mail/covey/storage"
)

// While mail waits in a queue, its addresses can change owners. The functions in this file find the
// accounts that it was meant for. They require Config.Forward.

// recordsOwners reports whether all nodes support storage.Resolution and Forward.SenderAccount.
func (s *Service) recordsOwners() bool {
	return s.cfg.Forward != nil && feature.AccountReferences.On(s.cfg.Forward.Directory.Level())
}

// account returns an account even if it has been removed, as long as its mail is kept. It returns
// NotFound only if the account has been purged.
func (s *Service) account(ctx context.Context, id covey.AccountID) (directory.Account, error) {
	dir := s.cfg.Forward.Directory
	if a, err := dir.ByID(ctx, id); !errors.Is(err, covey.NotFound) {
		return a, err
	}
	if r, err := dir.RetainedByID(id); !errors.Is(err, covey.NotFound) {
		r.Quota = 0 // nobody can free any space, so waiting for it would end in a bounce
		return r.Account, err
	}
	switch removed, err := dir.Removed(id); {
	case err != nil:
		return directory.Account{}, err
	case removed:
		return directory.Account{}, covey.Errorf(covey.NotFound, "account %d has been purged", id)
	}
	return directory.Account{}, covey.Errorf(covey.Unavailable, "account %d is not in this node's copy of the directory", id)
}

// purged reports whether the mail of a removed account is no longer kept.
func (s *Service) purged(ctx context.Context, id covey.AccountID) (bool, error) {
	if s.cfg.Forward == nil {
		return true, nil
	}
	_, err := s.account(ctx, id)
	if errors.Is(err, covey.NotFound) {
		return true, nil
	}
	return false, err
}

// resolutionOf returns the form in which the outbound queue stores a result of Members.
func resolutionOf(x directory.Expansion) *storage.Resolution {
	to := new(storage.Resolution)
	for _, a := range x.Accounts {
		to.Accounts = append(to.Accounts, a.ID)
	}
	for _, f := range x.External {
		if f.Account == 0 { // an account's own forwarding is looked up at delivery
			to.External = append(to.External, storage.AliasTarget{Address: f.To.String(), Via: f.Via.String()})
		}
	}
	return to
}

// resolved is the inverse of resolutionOf. It leaves out purged accounts, and returns NotFound if
// nothing remains.
func (s *Service) resolved(ctx context.Context, to *storage.Resolution) (x directory.Expansion, err error) {
	for _, id := range to.Accounts {
		switch a, err := s.account(ctx, id); {
		case err == nil:
			x.Accounts = append(x.Accounts, a)
		case !errors.Is(err, covey.NotFound):
			return x, err
		}
	}
	for _, t := range to.External {
		address, addressErr := covey.ParseSender(t.Address)
		via, viaErr := covey.ParseSender(t.Via)
		if err := cmp.Or(addressErr, viaErr); err != nil {
			return x, err
		}
		x.External = append(x.External, s.cfg.Forward.storedForward(address, via))
	}
	if len(x.Accounts)+len(x.External) == 0 {
		return x, covey.Errorf(covey.NotFound, "the recipient's account has been purged")
	}
	return x, nil
}

// instant returns the period of a time that is stored in whole seconds.
func instant(t time.Time) storage.Period {
	return storage.Period{From: t.Truncate(time.Second), To: t}
}

// membersAt is like directory.Service.Members for an address that was recorded without its accounts
// at some time in a period. A removed account that had the address then takes precedence, and an
// account that was created later cannot have been meant.
func (s *Service) membersAt(ctx context.Context, to covey.Address, when storage.Period) (directory.Expansion, error) {
	dir := s.cfg.Forward.Directory
	x, unknown := dir.Members(ctx, to)
	if unknown != nil && !errors.Is(unknown, covey.NotFound) && !errors.Is(unknown, covey.Denied) {
		return x, unknown
	}
	if (directory.Hosting{Directory: dir}).Activated(to.Domain).After(when.To) { // it was meant for none of the accounts of that time
		return x, unknown
	}
	// Mail that was queued for a remote domain follows that domain into this cluster. An address from
	// SQL or LDAP always means its current owner.
	if !dir.DomainCreated(to.Domain).After(when.To) {
		x.Accounts = slices.DeleteFunc(x.Accounts, func(a directory.Account) bool { return a.Origin == directory.FromCovey && a.Created.After(when.To) })
	}
	primary, err := directory.AliasIndex{Directory: dir}.AliasOf(to.Domain)
	if err != nil {
		return x, err
	}
	vacant := len(x.Accounts)+len(x.External) == 0
	base, _ := to.Base()
	for _, addr := range slices.Compact([]covey.Address{to, base, {Local: base.Local, Domain: cmp.Or(primary, to.Domain)}}) {
		former, err := dir.RetainedAt(addr)
		if err != nil {
			return x, err
		}
		for _, r := range slices.Backward(former) {
			if !r.Created.After(when.To) && (r.Removed.After(when.From) || vacant && r.Removed.Equal(when.From)) {
				a, err := s.account(ctx, r.ID)
				return directory.Expansion{Accounts: []directory.Account{a}}, err
			}
		}
	}
	if vacant {
		return x, cmp.Or(unknown, covey.Errorf(covey.NotFound, "%s has a new owner", to))
	}
	return x, nil
}

// mailboxesAt is like membersAt, but returns only accounts.
func (s *Service) mailboxesAt(ctx context.Context, to covey.Address, when storage.Period) ([]directory.Account, error) {
	x, err := s.membersAt(ctx, to, when)
	if err == nil && len(x.Accounts) == 0 {
		err = covey.Errorf(covey.NotFound, "address %s has no mailbox", to)
	}
	return x.Accounts, err
}

// expandAt is like expand for an address that was recorded without its accounts; see membersAt.
func (s *Service) expandAt(ctx context.Context, to covey.Address, when time.Time) (Recipient, error) {
	if !s.forwards() || when.IsZero() || srs.Is(to) || isPostmaster(to) {
		return s.expand(ctx, to)
	}
	x, err := s.membersAt(ctx, to, instant(when))
	if err != nil {
		return Recipient{}, err
	}
	return s.expandMembers(ctx, to, x)
}

// expandMembers is like expand for an address whose members are already known.
func (s *Service) expandMembers(ctx context.Context, to covey.Address, members directory.Expansion) (Recipient, error) {
	x, err := s.followForwarding(ctx, members)
	if err != nil {
		return Recipient{}, err
	}
	r, err := s.newRecipient(ctx, to, x)
	r.members = members.Accounts
	return r, err
}

// followForwarding applies the current forwarding of the accounts in a result of Members. A removed
// account forwards nothing.
func (s *Service) followForwarding(ctx context.Context, members directory.Expansion) (directory.Expansion, error) {
	dir := s.cfg.Forward.Directory
	x := directory.Expansion{External: members.External, Restricted: members.Restricted}
	found := make(map[covey.AccountID]bool)
	for _, member := range members.Accounts {
		own := directory.Expansion{Accounts: []directory.Account{member}}
		a, err := dir.Lookup(ctx, member.Address)
		if damage.Is(err) {
			return x, err
		}
		if err == nil && a.ID == member.ID && a.Origin != directory.Withdrawn {
			switch forwarded, err := dir.Expand(ctx, a.Address); {
			case err == nil:
				own = forwarded
			case temporary(err):
				return x, err
			}
		}
		for _, f := range own.External {
			if !found[f.Account] { // otherwise an earlier member has led to the same forwards
				x.External = append(x.External, f)
			}
		}
		for _, a := range own.Accounts {
			if !found[a.ID] {
				found[a.ID], x.Accounts = true, append(x.Accounts, a)
			}
		}
	}
	return x, nil
}

// senders returns the accounts that get the reports about a message: the account that sent it and,
// if that was a delegate, the shared mailbox whose address it used. The ID is 0 if it was not recorded.
func (s *Service) senders(ctx context.Context, id covey.AccountID, from covey.Address, sent time.Time) ([]directory.Account, error) {
	if id == 0 {
		return s.mailboxesAt(ctx, from, instant(sent))
	}
	a, err := s.account(ctx, id)
	if err != nil {
		return nil, err
	}
	dir, list := s.cfg.Forward.Directory, []directory.Account{a}
	owners, _ := dir.Owners(ctx, from) // the sender is notified in any case
	if slices.ContainsFunc(owners, func(o directory.Account) bool { return o.ID == id }) {
		return list, nil
	}
	if readers := bounceReaders(ctx, dir, a, owners, sent); len(readers) > 0 {
		return readers, nil
	}
	for _, o := range owners {
		if !o.Created.After(sent) && slices.ContainsFunc(dir.SharesOf(o.ID), func(sh directory.Share) bool { return sh.Delegate == id && sh.SendAs }) {
			list = append(list, o)
		}
	}
	return list, nil
}

// senderAccount returns the value of storage.Forward.SenderAccount for a message.
func (s *Service) senderAccount(e Envelope, trust storage.SenderTrust) covey.AccountID {
	switch {
	case !s.recordsOwners() || trust == storage.SenderUnverified:
	case e.Submission != nil:
		return e.Submission.Account.ID
	default:
		return senderID(s.cfg.Forward.Directory, e.From)
	}
	return 0
}
