package routes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/node/admin"
)

// maxSteps limits the explanation for a large list.
const maxSteps = 1000

// An explanation follows one message through the directory and the route table.
type explanation struct {
	dir     *directory.Service
	table   *routing.Table
	node    Node
	steps   []admin.RouteStep
	domains []string // the hosted domains that send or receive the message

	envelope covey.Address // the envelope sender, if an account sends the message and may use it
}

// Test explains where a message would go. It does not consider quotas, filters, spam, who may post to
// a list, or mail rules that need more than the query has.
func (s *Service) Test(ctx context.Context, q admin.RouteQuery) (admin.RoutePath, error) {
	to, err := directory.Applications{Directory: s.cfg.Directory}.ParseRecipient(q.To)
	if err != nil {
		return admin.RoutePath{}, err
	}
	e := explanation{dir: s.cfg.Directory, table: s.cfg.Directory.Routes(), node: s.cfg.Host.Describe()}
	sender, err := e.sender(ctx, q)
	if err != nil {
		return admin.RoutePath{}, err
	}
	x, err := e.dir.Expand(ctx, to)
	hosting := directory.Hosting{Directory: e.dir}
	remote := !e.dir.Local(to.Domain) || hosting.Pending(to.Domain) && !sender.IsZero()
	switch {
	case remote && sender.IsZero():
		e.add(q.To, "", "rejected: only an account or a device may send to other domains")
	case e.rejects(e.ruleOrigin(q, sender), to):
	case remote:
		if hosting.Pending(to.Domain) {
			e.add(q.To, "", "is treated as external, because its domain is pending")
		}
		e.remote(e.senderDomain(sender), to, "sent")
		e.journals(sender.Domain)
	case errors.Is(err, covey.NotFound):
		e.add(q.To, "", "rejected: no such user")
	case err != nil:
		return admin.RoutePath{}, err
	case x.SendOnly:
		e.add(q.To, "", "rejected: the address is send-only, and accepts only bounces")
	default:
		e.local(x)
		e.journals(sender.Domain, to.Domain)
	}
	return admin.RoutePath{Steps: e.steps}, nil
}

// ruleOrigin returns what the query says about a message's origin. The account is zero if none sends it.
func (e *explanation) ruleOrigin(q admin.RouteQuery, account covey.Address) (o mailrule.Origin) {
	o.Sender, _ = covey.ParseSender(q.From) // explanation.sender has checked both
	o.Client, _ = netip.ParseAddr(q.Client)
	if !account.IsZero() {
		o.Accounts = []covey.Address{account}
	}
	return o
}

// rejects reports whether a mail rule rejects a recipient, and if so adds a step that names it.
func (e *explanation) rejects(from mailrule.Origin, to covey.Address) bool {
	_, relayed := e.table.ForRelay(from.Client)
	relayed = relayed && len(from.Accounts) == 0
	if relayed { // the rules see the relay's client
		from.Client = netip.Addr{}
	}
	recipient, err := delivery.RuleRecipient(e.dir, from, to)
	if err != nil {
		return false // the next step repeats the lookup, and reports the error
	}
	rule := directory.MailRules{Directory: e.dir}.Table().Begin(from, nil).Recipient(recipient)
	switch {
	case rule == nil || rule.Action != mailrule.Reject:
		return false
	case from.Forward:
		e.add(to.String(), "", fmt.Sprintf("not forwarded by %s, but kept in a mailbox: rejected by rule %s", from.Sender, rule.Name))
	case relayed:
		e.add(to.String(), "", "filed in Junk by rule "+rule.Name+", because a rejection would make the relay bounce it")
	default:
		e.add(to.String(), "", "rejected by rule "+rule.Name+": "+rule.Text)
	}
	return true
}

func (e *explanation) add(address, route, result string) {
	switch {
	case len(e.steps) < maxSteps:
		e.steps = append(e.steps, admin.RouteStep{Address: address, Result: result, Route: route})
	case len(e.steps) == maxSteps:
		e.steps = append(e.steps, admin.RouteStep{Result: "further steps are not shown"})
	}
}

// sender returns the address of the account that sends the message, or the zero Address for a stranger.
func (e *explanation) sender(ctx context.Context, q admin.RouteQuery) (none covey.Address, _ error) {
	from, err := covey.ParseSender(q.From)
	if err != nil && q.From != "" && q.From != "<>" {
		return none, err
	}
	if q.Client == "" && (directory.Hosting{Directory: e.dir}).Pending(from.Domain) {
		e.add(q.From, "", "arrives from another server, because its domain is pending and cannot send from here")
		return none, nil
	}
	if q.Client == "" {
		if owners, _ := e.dir.Owners(ctx, from); len(owners) > 0 {
			e.add(q.From, "", "submitted by the account "+owners[0].Address.String())
			e.envelope = from
			return owners[0].Address, nil
		}
		e.add(q.From, "", "arrives from another server, because no account has this address")
		return none, nil
	}
	client, err := netip.ParseAddr(q.Client)
	if err != nil {
		return none, covey.Errorf(covey.Invalid, "%.80q is not an IP address", q.Client)
	}
	if r, ok := e.table.ForClient(routing.Device, client); ok {
		c, err := e.dir.ActiveSender(ctx, r.Account)
		if err != nil {
			return none, covey.Errorf(covey.Invalid, "route %s rejects all mail: %v", r.Name(), err)
		}
		e.add(q.Client, r.Name(), "sends as "+c.Address.String()+", on the listener for devices")
		if allowed, _ := e.dir.MaySendAs(ctx, c.ID, from); allowed {
			e.envelope = from
		}
		return c.Address, nil
	}
	if r, ok := e.table.ForRelay(client); ok {
		e.add(q.Client, r.Name(), "the sender checks use the client that this server saw")
		if r.SpamHeader {
			e.add(q.Client, r.Name(), "this server's spam header can send the message to Junk")
		}
	} else {
		e.add(q.Client, "", "is neither a device nor a gateway")
	}
	return none, nil
}

// senderDomain returns the domain whose sender route applies to the message of an account.
func (e *explanation) senderDomain(account covey.Address) string {
	if r, ok := e.table.ForEnvelope(e.envelope.Domain, e.dir.AliasOf); ok {
		return r.Match
	}
	return account.Domain
}

func (e *explanation) local(x directory.Expansion) {
	for _, a := range x.Accounts {
		e.domains = append(e.domains, a.Address.Domain)
		r, split := e.table.ForDomain(routing.Split, a.Address.Domain)
		switch address := a.Address.String(); {
		case a.OnOldServer && split:
			e.add(address, r.Name(), "sent to the old server "+via(r.Hop)+", because the account has not moved")
		case a.Migrating:
			e.add(address, "", "deferred until the account's import is finished")
		case !slices.ContainsFunc(x.External, func(f directory.Forward) bool { return f.Account == a.ID && f.NoCopy }):
			e.add(address, "", "delivered to the mailbox")
		}
	}
	for _, f := range x.External {
		if f.Application {
			e.application(f)
			continue
		}
		from := mailrule.Origin{Sender: f.Via, Forward: true}
		if f.Account != 0 {
			from.Accounts = []covey.Address{f.Via}
		}
		if e.rejects(from, f.To) {
			continue
		}
		e.remote(cmp.Or(e.dir.AliasOf(f.Via.Domain), f.Via.Domain), f.To, fmt.Sprintf("forwarded by %s", f.Via))
	}
}

func (e *explanation) remote(senderDomain string, to covey.Address, verb string) {
	switch r, ok := e.table.Outbound(senderDomain, to.Domain); {
	case ok:
		e.add(to.String(), r.Name(), verb+" through "+via(r.Hop))
	case e.node.Smarthost != "":
		e.add(to.String(), "", verb+" through the smarthost "+e.node.Smarthost+", because no route matches")
	default:
		e.add(to.String(), "", verb+" to the MX hosts of "+to.Domain+", because no route matches")
	}
	if e.node.NoOutbound {
		e.add(to.String(), "", "but not by this node, where outbound mail is disabled")
	}
}

func (e *explanation) journals(domains ...string) {
	seen := make(map[string]bool)
	for _, domain := range append(domains, e.domains...) {
		if r, ok := e.table.ForDomain(routing.Journal, domain); ok && !seen[r.Match] {
			seen[r.Match] = true
			e.add(r.Archive.String(), r.Name(), reportOutcome(e.dir, r))
		}
	}
}
