package delivery

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/submitter"
)

// wantsBounce reports whether a NOTIFY value asks for a report of failure (RFC 3461 section 4.1).
func wantsBounce(n Notify) bool { return n == 0 || n&NotifyFailure != 0 }

// submitterFields formats a submitter field, or returns nil if nothing can need it.
func (c *Config) submitterFields(from string, by submitter.Field) []byte {
	needsAccount := by.Account != 0 && (from != "" || c.Forward.recordsCauses()) // the null sender gets no notice
	needed := needsAccount || by.Domain != ""
	if !needed || c.RejectSupported == nil || !c.RejectSupported() {
		return nil
	}
	return []byte(by.String())
}

// DeclinesBounces reports whether a recipient's prefix shows that the submitter wants no bounce.
func DeclinesBounces(prefix []byte) bool { return submitter.Parse(prefix).NoBounces }

// CutSubmitter returns the account that submitted a message, and a recipient's prefix without the field
// that names it. The account is 0 if the sender did not log in.
func CutSubmitter(prefix []byte) (rest []byte, id covey.AccountID) {
	i := bytes.Index(prefix, []byte("\r\n"+submitter.Name))
	if i < 0 {
		return prefix, 0
	}
	value, _, _ := strings.Cut(string(bytes.TrimSpace(prefix[i+2+len(submitter.Name):])), " ")
	n, _ := strconv.ParseUint(value, 10, 64) // 0 after an error
	return prefix[: i+2 : i+2], covey.AccountID(n)
}

// A Rejection describes a message that a Sieve script has rejected (RFC 5429).
type Rejection struct {
	Account   covey.AccountID // the owner of the script
	Recipient covey.Address   // as the sender wrote it
	Received  time.Time

	Sender        covey.Address
	SenderAccount covey.AccountID // 0 for an external sender
}

// AdmitRejection returns the reason why the sender of a rejected message cannot be notified, or nil.
// It sets r.SenderAccount for a local sender that did not log in, and counts a notice to an external
// sender against the hourly limit. The message is not kept after that, so NotifyRejection applies
// no policy of its own. Both require Config.Forward.
func (s *Service) AdmitRejection(ctx context.Context, r *Rejection) error {
	dir := s.cfg.Forward.Directory
	owner, err := dir.ActiveSender(ctx, r.Account)
	if err != nil {
		return err
	}
	if err := s.cfg.Forward.checkActivated(r.Recipient); err != nil { // the notice would be sent in that domain's name
		return err
	}
	isList, err := s.isList(r.Recipient)
	if err != nil {
		return err
	}
	if isList {
		return covey.Errorf(covey.Denied, "%s is a list", r.Recipient)
	}
	if err := s.cfg.Forward.checkAutomatic(owner.Account, r.Sender); err != nil {
		return err
	}
	switch {
	case r.SenderAccount != 0:
		return nil
	case delivers(dir, r.Sender.Domain):
		list, err := dir.Owners(ctx, r.Sender)
		if err == nil && len(list) != 1 {
			err = covey.Errorf(covey.Denied, "%s is not the address of one account", r.Sender)
		}
		if err == nil {
			r.SenderAccount = list[0].ID
		}
		return err
	case dir.SendHold(r.Account).Active(): // if the notice were removed, the message would vanish unreported
		return errOnHold
	}
	if _, err := s.Outside(r.Account, r.Sender, 0); err != nil {
		return err
	}
	return s.takeAutomatic(r.Account)
}

// isList reports whether an address is an alias that is marked as a list or restricted.
func (s *Service) isList(to covey.Address) (bool, error) {
	dir := s.cfg.Forward.Directory
	domain, err := directory.AliasIndex{Directory: dir}.AliasOf(to.Domain)
	if err != nil {
		return false, err
	}
	if domain != "" {
		to.Domain = domain
	}
	alias, err := dir.Alias(to)
	if base, _ := to.Base(); errors.Is(err, covey.NotFound) {
		alias, err = dir.Alias(base)
	}
	if errors.Is(err, covey.NotFound) {
		return false, nil
	}
	return alias.Options&(directory.List|directory.MembersOnly|directory.NamedSenders) != 0, err
}

// NotifyRejection sends the notice for a rejection that AdmitRejection has admitted. Like Answer, it is
// idempotent for one hash. It returns NotFound if the sender's account or the script's has been purged.
func (s *Service) NotifyRejection(ctx context.Context, r Rejection, text []byte, hash [16]byte) error {
	if err := s.cfg.Room(); err != nil {
		return err
	}
	owner, err := s.account(ctx, r.Account)
	if err != nil {
		return err
	}
	to, err := s.noticeRecipient(ctx, r)
	if err != nil {
		return err
	}
	a := Answer{Account: owner, Text: text, Hash: hash, UTF8: !charset.IsASCII(r.Sender.Local)}
	err = s.sendAnswer(ctx, a, to, func() error { return nil })
	if errors.Is(err, covey.NotFound) { // a shard that this node does not know yet
		return covey.Errorf(covey.Unavailable, "%v", err)
	}
	return err
}

// noticeRecipient returns the recipient of a notice. Like a delivery report, the notice goes to the
// account that sent the message, whoever has the address now, and even if that account is over quota.
func (s *Service) noticeRecipient(ctx context.Context, r Rejection) (Recipient, error) {
	if r.SenderAccount == 0 {
		domain, err := queueDomain(r.Sender.Domain)
		if !strings.HasPrefix(domain, "[") { // few remote servers accept non-ASCII domains
			r.Sender.Domain = domain
		}
		return Recipient{Address: r.Sender, externalDomain: domain, Notify: NotifyNever}, err
	}
	switch application, err := s.sendingApplication(ctx, r.SenderAccount, r.Sender, r.Received); {
	case err != nil:
		return Recipient{}, err
	case len(application) > 0:
		return s.newRecipient(ctx, r.Sender, directory.Expansion{External: application})
	}
	accounts, err := s.senders(ctx, r.SenderAccount, r.Sender, r.Received)
	if err != nil {
		return Recipient{}, err
	}
	x, err := s.followForwarding(ctx, directory.Expansion{Accounts: accounts})
	if len(x.Accounts) > 0 {
		accounts = x.Accounts
	}
	if s.cfg.Forward.onOldServer(accounts[0]) {
		return Recipient{Address: accounts[0].Address, Targets: accounts, route: route{shared: true}}, err
	}
	return Recipient{Address: accounts[0].Address, Targets: accounts}, errors.Join(err, s.checks.checkMigrating(accounts))
}
