package delivery

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/srs"
	"github.com/covey-mail/covey/storage"
)

// maxLocalHops is the number of this cluster's addresses in Delivered-To fields at which a message is
// no longer redirected to a local address. Such hops add no Received field and do not count against
// the hourly limit.
const maxLocalHops = 5

// A Redirect is the request of a Sieve script or a filter to pass a message on.
type Redirect struct {
	Account covey.AccountID // the owner of the script or filter
	To      covey.Address
	Sender  covey.Address // the envelope sender; zero for <>
	Prefix  []byte        // of the account's copy, with the cluster-wide verdict
	Summary *message.Summary

	Delivery covey.DeliveryID // for the mail log
}

// A Redirector applies the rules for forwarding to redirects. Only Hostnames and Logger are optional.
type Redirector struct {
	Directory *directory.Service
	Outbound  func() bool     // as OutgoingConfig.Supported
	Hostnames func() []string // as in ForwardConfig
	Logger    *slog.Logger    // for the mail log
}

// Addressee returns the outbound recipient for a redirect, or the reason why the message must stay in
// the account. Local addresses go through the outbound queue too, because the shard that decides
// about the redirect can commit nothing else with the delivery; see DeliverHere.
func (d Redirector) Addressee(ctx context.Context, r Redirect) (storage.Addressee, error) {
	owner, err := d.owner(ctx, r.Account)
	if err != nil {
		return storage.Addressee{}, err
	}
	// The report on a failed redirect goes to the owner, and would fail in turn, forever.
	if r.Sender.IsZero() && r.Summary.Root.Media == "multipart/report" {
		return storage.Addressee{}, covey.Errorf(covey.Loop, "delivery reports are not redirected")
	}
	report := inbound.ReadReport(r.Prefix)
	f := storage.Forward{Via: owner.Address.String(), Account: owner.ID}
	if feature.WiderHolds.On(d.Directory.Level()) {
		f.Cause = storage.Cause{Writer: writerOf(r.Prefix), Forwarder: owner.ID}
	}
	if report.Decision.SenderVerified {
		f.Sender = storage.SenderVerified
		if feature.AccountReferences.On(d.Directory.Level()) {
			f.SenderAccount = senderID(d.Directory, r.Sender)
		}
	}
	f.Fields = signingFields(r.Prefix)
	var claimed []string
	switch {
	case delivers(d.Directory, r.To.Domain):
		f.Fields, err = verdictFields(r.Prefix), d.checkLocal(ctx, &r)
		f.Resolution = d.resolution(ctx, r.To)
	case !d.Outbound():
		err = errOutboundDisabled
	case !strings.Contains(r.To.Domain, ".") || strings.HasPrefix(r.To.Domain, "["):
		err = covey.Errorf(covey.Invalid, "%q is not a fully qualified domain name", r.To.Domain)
	default:
		if claimed = claimedDomains(r.Summary, r.Prefix); r.Sender.IsZero() {
			err = nullSenderProblem(claimed, d.Hostnames)
		}
	}
	if err == nil {
		err = forwardProblem(r.Summary, claimed, directory.Forward{To: r.To, Via: owner.Address})
	}
	if err == nil {
		err = forwardCheck{d.Directory, d.Logger, r.Delivery}.check(directory.Forward{To: r.To, Via: owner.Address, Account: owner.ID})
	}
	domain, _ := queueDomain(r.To.Domain) // forwardProblem has checked it
	return storage.Addressee{Address: r.To.String(), Domain: domain, Notify: NotifyFailure, Forward: f}, err
}

// resolution returns the account that has a local address now, or nil. The members of a list are left
// out to keep the command small: if one of them cannot accept the message, it waits by its ID anyway.
func (d Redirector) resolution(ctx context.Context, to covey.Address) *storage.Resolution {
	x, err := d.Directory.Members(ctx, to)
	if err != nil || len(x.Accounts) != 1 || len(x.External) > 0 || !feature.AccountReferences.On(d.Directory.Level()) {
		return nil
	}
	return resolutionOf(x)
}

// owner returns an account if it may forward its own mail.
func (d Redirector) owner(ctx context.Context, id covey.AccountID) (directory.Account, error) {
	if !d.Directory.UserForwarding() {
		return directory.Account{}, covey.Errorf(covey.Denied, "the administrator has turned off forwarding")
	}
	if d.Directory.SendHold(id).Active() {
		return directory.Account{}, errOnHold
	}
	c, err := d.Directory.ActiveSender(ctx, id)
	if errors.Is(err, directory.ErrSuspended) { // the queue holds the message
		err = nil
	}
	if err == nil && c.Forwarding().SetBy == directory.SetBySource {
		err = covey.Errorf(covey.Denied, "the account's forwarding is set in the SQL database or LDAP directory")
	}
	return c.Account, err
}

// checkLocal returns an error if a message cannot be redirected to a local address.
func (d Redirector) checkLocal(ctx context.Context, r *Redirect) error {
	if srs.Is(r.To) {
		return covey.Errorf(covey.Denied, "%s accepts only bounces", r.To)
	}
	x, err := d.Directory.Expand(ctx, r.To)
	switch {
	case err != nil:
		return err
	case x.SendOnly:
		return directory.ErrSendOnly
	case len(x.Restricted) > 0:
		return ErrMembersOnly
	case len(x.Accounts) == 0 && needsOutbound(x.External) && !d.Outbound(): // DeliverHere would bounce it
		return errOutboundDisabled
	case len(x.Accounts) == 1 && len(x.External) == 0 && x.Accounts[0].ID == r.Account:
		return covey.Errorf(covey.Loop, "mail loop: %s is an address of the same account", r.To)
	}
	visited := make(map[covey.Address]bool)
	for _, s := range r.Summary.DeliveredTo {
		if a, err := covey.ParseAddress(s); err == nil && d.Directory.Local(a.Domain) {
			visited[a.Key()] = true
		}
	}
	// Checking the target, and not only the owner, keeps the members of a list who redirect to that
	// list from multiplying the message.
	if i := slices.IndexFunc(x.Accounts, func(a directory.Account) bool { return visited[a.Address.Key()] }); i >= 0 {
		return covey.Errorf(covey.Loop, "mail loop: the message has already been delivered to %s", x.Accounts[i].Address)
	}
	if len(visited) >= maxLocalHops {
		return covey.Errorf(covey.Loop, "mail loop: the message has been redirected %d times", len(visited))
	}
	return nil
}

// verdictFields returns the part of a recipient's prefix that withFields added.
func verdictFields(prefix []byte) string {
	for _, name := range []string{"Return-Path: ", "Delivered-To: ", "X-Original-To: "} {
		if bytes.HasPrefix(prefix, []byte(name)) {
			_, prefix, _ = bytes.Cut(prefix, []byte("\r\n"))
		}
	}
	return string(prefix)
}

// redirectedBy returns the address that redirected a message to a local recipient in the outbound
// queue, or "".
func redirectedBy(a *storage.Addressee) string {
	if a.Forward.Member != 0 {
		return ""
	}
	return a.Forward.Via
}
