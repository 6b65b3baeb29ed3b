package delivery

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/storage"
)

// Report delivers a delivery status notification (DSN) to the account that sent a message in a
// shard's outbound queue, even if its address has a new owner. It atomically marks the recipients
// that it covers as reported. It returns covey.NotFound or covey.Denied if the sender has been
// purged, and covey.Conflict if the DSN has already been delivered.
func (s *Service) Report(ctx context.Context, shard covey.ShardID, to covey.Address, text []byte, about storage.Report) error {
	if s.cfg.Forward == nil { // accounts can be looked up only by address
		accounts, err := s.cfg.Directory.Resolve(ctx, to)
		if err != nil {
			return err
		}
		return s.reportTo(ctx, shard, accounts, bytes.NewReader(text), about)
	}
	m, err := s.reported(shard, about)
	if err != nil {
		return err
	}
	// A waiting copy is queued in its recipient's shard, where the envelope names no account.
	sender := cmp.Or(m.Account, m.Recipients[0].Forward.SenderAccount)
	switch application, err := s.sendingApplication(ctx, sender, to, m.Time); {
	case err != nil:
		return err
	case len(application) > 0:
		return s.queueReport(ctx, shard, bytes.NewReader(text), about, reportAddressees(application)...)
	}
	accounts, err := s.senders(ctx, sender, to, m.Time)
	if err == nil {
		accounts, err = s.reportReaders(ctx, accounts)
	}
	if err != nil {
		return err
	}
	return s.reportTo(ctx, shard, accounts, bytes.NewReader(text), about)
}

// reportReaders follows the local forwarding of senders, because nobody reads the mailbox of a device.
func (s *Service) reportReaders(ctx context.Context, accounts []directory.Account) ([]directory.Account, error) {
	x, err := s.followForwarding(ctx, directory.Expansion{Accounts: accounts})
	if len(x.Accounts) == 0 {
		return accounts, err
	}
	return x.Accounts, err
}

// reported returns the message that a report is about, with only the recipients that it covers.
func (s *Service) reported(shard covey.ShardID, about storage.Report) (m storage.OutgoingMessage, err error) {
	r, err := s.cfg.Shards.Local(shard)
	if err != nil {
		return m, err
	}
	if m, err = r.Outgoing(about.Message); err != nil && !errors.Is(err, covey.NotFound) {
		return m, err
	}
	m.Recipients = slices.DeleteFunc(m.Recipients, func(r storage.OutgoingRecipient) bool { return !slices.Contains(about.Recipients, r.Number) })
	if len(m.Recipients) == 0 {
		return m, covey.Errorf(covey.Conflict, "message %d has left the outbound queue", about.Message)
	}
	return m, nil
}

// ReportForward is like Report for failed forwards, with the address from BounceAddress, which may be
// external. Forwarding is followed only for a sender who logged in, and only to local mailboxes, or two
// accounts could pass reports to each other forever.
func (s *Service) ReportForward(ctx context.Context, shard covey.ShardID, to covey.Address, text io.Reader, about storage.Report) error {
	m, err := s.reported(shard, about)
	if err != nil {
		return err
	}
	f := m.Recipients[0].Forward
	if f.Sender == storage.SenderUnverified || m.Sender == "" {
		return s.reportToOwner(ctx, shard, &m, text, about)
	}
	if f.Sender == storage.SenderLoggedIn {
		f.SenderAccount = cmp.Or(f.SenderAccount, m.Account)
	}
	if f.SenderAccount != 0 || delivers(s.cfg.Forward.Directory, to.Domain) {
		switch application, err := s.sendingApplication(ctx, f.SenderAccount, to, m.Time); {
		case err != nil:
			return err
		case len(application) > 0:
			return s.queueReport(ctx, shard, text, about, reportAddressees(application)...)
		}
		accounts, err := s.senders(ctx, f.SenderAccount, to, m.Time)
		if err == nil && f.Sender == storage.SenderLoggedIn {
			accounts, err = s.reportReaders(ctx, accounts)
		}
		if err != nil {
			return err
		}
		return s.reportTo(ctx, shard, accounts, text, about)
	}
	domain, err := queueDomain(to.Domain)
	if err != nil {
		return covey.Errorf(covey.NotFound, "%v", err)
	}
	return s.queueReport(ctx, shard, text, about, storage.Addressee{Address: to.String(), Domain: domain, Notify: NotifyNever})
}

// reportToOwner delivers a report on the forwards of m to the account that forwarded it or, for an
// alias, to the postmaster. A report that encloses spam is filed like spam.
func (s *Service) reportToOwner(ctx context.Context, shard covey.ShardID, m *storage.OutgoingMessage, text io.Reader, about storage.Report) error {
	if s.onlyPurgedMembers(ctx, m) { // the postmaster must not get their mail
		return covey.Errorf(covey.NotFound, "the recipient's account has been purged")
	}
	f, spam := m.Recipients[0].Forward, spamField(m)
	via, _ := covey.ParseSender(f.Via) // it was valid when it was queued
	owner, err := s.owner(ctx, f.Account, via.Domain, m.Time)
	switch {
	case errors.Is(err, errNoPostmaster):
		to, err := s.awaitPostmaster(via, storage.AwaitsMailbox, spam)
		if err != nil {
			return err
		}
		return s.queueReport(ctx, shard, text, about, to)
	case err != nil:
		return err
	case spam == nil:
		return s.reportTo(ctx, shard, []directory.Account{owner}, text, about)
	}
	addr := owner.Address.String()
	if owner.Shard == shard && !owner.Migrating {
		to := storage.Recipient{Account: owner.ID, Mailbox: storage.Inbox, Prefix: withFields(prefix("", addr), spam)}
		return s.storeReport(ctx, shard, text, storage.Deliver{Recipients: []storage.Recipient{to}, Reports: []storage.Report{about}})
	}
	// The outbound queue keeps the field.
	domain, _ := queueDomain(owner.Address.Domain) // a local domain is valid
	return s.queueReport(ctx, shard, text, about, storage.Addressee{
		Address: addr, Domain: domain, Notify: NotifyNever, Forward: storage.Forward{Via: addr, Member: owner.ID, Fields: string(spam)},
	})
}

// onlyPurgedMembers reports whether all recipients of m are waiting members that have been purged.
func (s *Service) onlyPurgedMembers(ctx context.Context, m *storage.OutgoingMessage) bool {
	return !slices.ContainsFunc(m.Recipients, func(r storage.OutgoingRecipient) bool {
		if r.Forward.Member == 0 {
			return true
		}
		_, err := s.account(ctx, r.Forward.Member)
		return !errors.Is(err, covey.NotFound)
	})
}

// spamField returns the X-Covey-Spam field of a forwarded message if it is spam, and otherwise nil.
func spamField(m *storage.OutgoingMessage) []byte {
	for _, to := range m.Recipients {
		if d := inbound.ReadReport([]byte(to.Forward.Fields)).Decision; d.Spam {
			return d.Field(inbound.MaxSpamField)
		}
	}
	return nil
}

// reportTo delivers a notification to accounts, even if they are over quota.
func (s *Service) reportTo(ctx context.Context, shard covey.ShardID, accounts []directory.Account, text io.Reader, about storage.Report) error {
	cmd := storage.Deliver{Reports: []storage.Report{about}}
	accounts = s.cfg.Forward.queueForOldServer(&cmd, accounts)
	if err := s.checks.checkMigrating(accounts); err != nil {
		return err
	}
	for _, t := range accounts {
		if t.Shard == shard {
			cmd.Recipients = append(cmd.Recipients, storage.Recipient{Account: t.ID, Mailbox: storage.Inbox, Prefix: prefix("", t.Address.String())})
		} else {
			cmd.Rest = append(cmd.Rest, storage.Rest{Shard: t.Shard, Account: t.ID, Mailbox: storage.Inbox, Address: t.Address.String()})
		}
	}
	// A shard accepts the delivery ID once, so the queue must find its accounts together.
	slices.SortStableFunc(cmd.Rest, func(a, b storage.Rest) int { return cmp.Compare(a.Shard, b.Shard) })
	return s.storeReport(ctx, shard, text, cmd)
}

// queueReport adds a notification to the outbound queue.
func (s *Service) queueReport(ctx context.Context, shard covey.ShardID, text io.Reader, about storage.Report, to ...storage.Addressee) error {
	out := &storage.Outgoing{Envelope: storage.Envelope{Expires: s.cfg.Outgoing.expiry(s.cfg.Now())}, Recipients: to}
	err := s.storeReport(ctx, shard, text, storage.Deliver{Outgoing: out, Reports: []storage.Report{about}})
	if err == nil {
		s.cfg.Outgoing.Ready(shard)
	}
	return err
}

// storeReport completes cmd with the text of a notification and commits it.
func (s *Service) storeReport(ctx context.Context, shard covey.ShardID, text io.Reader, cmd storage.Deliver) error {
	up := s.cfg.Mailboxes.NewUpload([]covey.ShardID{shard}, nil)
	defer up.Close()
	if err := up.ReadFrom(ctx, text); err != nil {
		return err
	}
	if err := up.Err(shard); err != nil {
		return err
	}
	cmd.ID, cmd.Time, cmd.Summary, cmd.Heading, cmd.Body = up.ID(), s.cfg.Now(), up.Summary().Encode(), up.Heading(), up.Body()
	if len(cmd.Rest) > 0 { // the cross-shard queue follows the accounts' forwarding
		cmd.Fields = s.cfg.automaticFields(up.Summary())
	}
	cmd.Journal = journalOfCommand(&s.cfg, "", &cmd, up.Summary())
	_, err := s.cfg.Mailboxes.Insist(ctx, shard, cmd)
	if err == nil || covey.KindOf(err) == covey.Unknown {
		up.Keep()
	}
	if err == nil {
		s.confirmLater(shard, cmd.ID) // there will be no resend
	}
	return err
}
