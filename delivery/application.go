package delivery

import (
	"context"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/storage"
)

// Mail for an application is queued like the forward of an alias, so the postmaster gets what can be neither
// passed on nor bounced. It does not leave the organization, so no account's sending limit or hold applies to it.

var errNoApplication = covey.Errorf(covey.Unavailable, "4.4.4 the domain no longer has an application route")

// verify returns NotFound if the recipient is an address that its domain's application does not have.
func (c *recipientChecker) verify(ctx context.Context, r *Recipient) error {
	to, unverified := directory.Expansion{External: r.forwards}.Unverified()
	if !unverified || c.s.cfg.Forward.VerifyRecipient == nil {
		return nil
	}
	return c.s.cfg.Forward.VerifyRecipient(ctx, to)
}

// needsOutbound reports whether one of the forwards goes to an external address.
func needsOutbound(forwards []directory.Forward) bool {
	return slices.ContainsFunc(forwards, func(f directory.Forward) bool { return !f.Application })
}

// storedForward restores the forward of an alias from a storage.Resolution.
func (c *ForwardConfig) storedForward(to, via covey.Address) directory.Forward {
	_, routed := c.Directory.Routes().ForDomain(routing.Application, to.Domain)
	followsMX := c.isPending(to.Domain) && to.Domain != via.Domain
	return directory.Forward{To: to, Via: via, Application: routed && !followsMX || to == via}
}

// markForApplication makes a.ForApplication true.
func markForApplication(a *storage.Addressee) {
	a.Forward.Resolution = new(storage.Resolution)
	a.Forward.Cause = storage.Cause{}
}

// applicationProblem returns the reason why the message cannot be passed to an application, or nil.
func (f *forwarder) applicationProblem(to directory.Forward) error {
	to.Via = to.To // a list sends the message on in the name of its own domain
	return forwardProblem(f.summary, f.claimed, to)
}

// sendingApplication returns the application that gets the reports about a message, because the envelope
// sender is one of its addresses, as with VERP. The ID is as in senders. An ordinary account gets its reports
// itself, even if it has given up the address.
func (s *Service) sendingApplication(ctx context.Context, id covey.AccountID, from covey.Address, sent time.Time) (_ []directory.Forward, err error) {
	dir := s.cfg.Forward.Directory
	if !dir.Routes().Has(routing.Application) {
		return nil, nil
	}
	if id != 0 {
		options, err := directory.Options{Directory: dir}.Account(id)
		if err != nil || options[option.AnySender].Text != option.On {
			return nil, onlyTemporary(err)
		}
	}
	x, err := s.membersAt(ctx, from, instant(sent))
	if err != nil || len(x.Accounts) > 0 {
		return nil, onlyTemporary(err)
	}
	return slices.DeleteFunc(x.External, func(f directory.Forward) bool { return !f.Application }), nil
}

func onlyTemporary(err error) error {
	if err != nil && temporary(err) {
		return err
	}
	return nil
}

// reportAddressees returns the queue entries for a report to an application. If one fails, the postmaster
// gets the report.
func reportAddressees(forwards []directory.Forward) (list []storage.Addressee) {
	for _, f := range forwards {
		domain, _ := queueDomain(f.To.Domain) // a local domain is valid
		a := storage.Addressee{Address: f.To.String(), Domain: domain, Notify: NotifyFailure, Forward: storage.Forward{Via: f.Via.String()}}
		markForApplication(&a)
		list = append(list, a)
	}
	return list
}
