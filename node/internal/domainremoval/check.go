package domainremoval

import (
	"context"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
	"github.com/covey-mail/covey/node/internal/queues"
)

func inUse(format string, args ...any) error { return covey.Errorf(covey.InUse, format, args...) }

// checkDependents returns an error if an account or alias cannot be removed, or the rest of the cluster needs it.
func (r *removal) checkDependents(ctx context.Context) error {
	for _, d := range r.domains[1:] {
		if d.Accounts > 0 {
			return inUse("the domain alias %s has accounts of its own; first run `covey domain remove --with-accounts %[1]s`", d.Name)
		}
	}
	err := r.eachAliasPage(func(page []directory.Alias) error {
		for _, a := range page {
			if a.Origin == directory.FromOutside && r.InSource(ctx, a.Address) {
				return inUse("the alias %s comes from SQL or LDAP; remove the domain's aliases there first", a)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	routed := make(map[covey.AccountID]string)
	for _, route := range r.Directory.Routes().All() {
		if !r.includes(route.LocalDomain()) { // the domain's own routes are removed with it
			routed[route.Account] = route.Name()
		}
	}
	return r.eachAccountPage(func(page []directory.Account) error {
		for _, a := range page {
			if err := r.checkAccount(ctx, a, routed[a.ID]); err != nil {
				return err
			}
		}
		return nil
	})
}

// checkAccount is checkDependents for one account. route names a route that needs it, if there is one.
func (r *removal) checkAccount(ctx context.Context, a directory.Account, route string) error {
	switch {
	case r.Directory.Role(a.ID).Role == directory.Operator:
		return inUse("%s is an operator; first run `covey role remove %[1]s`", a.Address)
	case route != "":
		return inUse("the route %s needs the account %s; change or remove that route first", route, a.Address)
	case r.SendsHostMail(a):
		return inUse("%s is the sender of host mail; choose another account first", a.Address)
	case a.Origin == directory.FromOutside && r.InSource(ctx, a.Address):
		return inUse("the account %s comes from SQL or LDAP; remove the domain's accounts there first", a.Address)
	}
	err := r.Directory.CheckNotCopying(a.ID)
	if err == nil {
		err = r.Directory.CheckNotReceiving(a.ID)
	}
	if err != nil {
		return inUse("%s is in use: %v", a.Address, err)
	}
	return nil
}

// sent selects the outbound mail that the domains send or forward.
func (r *removal) sent() (req admin.OutgoingRequest) {
	for _, d := range r.domains {
		req.Domains = append(req.Domains, d.Name)
	}
	return req
}

// checkQueues reports whether a forced removal leaves mail queued. Without force, that is an error.
func (r *removal) checkQueues(ctx context.Context, force bool) (queued bool, err error) {
	err = r.searchQueues(ctx)
	if force {
		return err != nil, nil
	}
	return false, err
}

// searchQueues returns an error unless it is certain that no mail from or for the domains is queued.
func (r *removal) searchQueues(ctx context.Context) error {
	const remedy = "; try again later, or force the removal"
	name := r.domains[0].Name
	filters := []admin.OutgoingRequest{r.sent()}
	for _, d := range r.domains {
		filters = append(filters, admin.OutgoingRequest{To: d.Name})
	}
	complete := true
	for _, filter := range filters {
		list, err := r.Outbound().List(ctx, filter, 1)
		if err != nil {
			return err
		}
		if len(list.Messages) > 0 {
			return inUse("mail from or for %s is in the outbound queue, such as delivery %s"+remedy, name, list.Messages[0].Delivery)
		}
		complete = complete && len(list.Unavailable) == 0
	}
	local, err := r.LocalQueue(ctx, admin.QueueRequest{Limit: queues.MaxQueued})
	if err != nil {
		return err
	}
	inDomains := func(to admin.QueuedRecipient) bool { return r.includes(naming.DomainOf(to.Address)) }
	for _, q := range local.Deliveries {
		if r.includes(naming.DomainOf(q.Sender)) || slices.ContainsFunc(q.Recipients, inDomains) {
			return inUse("mail from or for %s is queued for local delivery, such as delivery %s"+remedy, name, q.Delivery)
		}
		complete = complete && q.Left <= len(q.Recipients)
	}
	if !complete || len(local.Silent) > 0 || local.Total > len(local.Deliveries) {
		return inUse("some queues are unavailable or too long to search, so mail from or for %s may be queued"+remedy, name)
	}
	return nil
}

// leaveQueued reports what a forced removal means for queued mail. A suspension ends with the domain, so
// the mail that it has stopped is put on hold.
func (r *removal) leaveQueued(ctx context.Context) {
	name := r.domains[0].Name
	notice.Add(ctx, "any mail from or for "+name+" stays queued, but the domain's DKIM keys no longer sign it, and bounces go to the domain's MX")
	hold := r.sent()
	hold.Change = admin.HoldOutgoing
	hold.Domains = slices.DeleteFunc(hold.Domains, func(name string) bool {
		return !directory.Hosting{Directory: r.Directory}.Suspension(name).Active
	})
	if len(hold.Domains) == 0 {
		return
	}
	name = hold.Domains[0]
	if _, err := r.Outbound().Change(ctx, hold); err != nil {
		notice.Add(ctx, "the suspension of "+name+" ends with the domain, and some of its outbound mail could not be put on hold: check the queue")
		return
	}
	notice.Add(ctx, name+" was suspended, so its outbound mail is now on hold: release or delete it in the queue")
}
