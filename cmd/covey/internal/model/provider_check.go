package model

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/transfer"
)

// customerMark is in a customer's passwords, people's names, correspondents and private addresses.
var customerMark = regexp.MustCompile(`(cust\d+)-`)

// A view is a domain as the operator sees it, without what changes when mail arrives.
type view struct {
	Accounts map[string]admin.User
	Aliases  map[string]admin.Alias
	Holds    map[string]admin.AccountHold
	Shares   []admin.Share
}

func (v view) String() string {
	text, _ := json.Marshal(v) // these types always encode
	return string(text)
}

func (v view) addresses() []string { return slices.Sorted(maps.Keys(v.Accounts)) }

// dropInvitations removes what backups leave out.
func (v view) dropInvitations() {
	for addr, u := range v.Accounts {
		u.InvitationExpires = time.Time{}
		u.AwaitsPassword = false
		v.Accounts[addr] = u
	}
}

// usage is what a plan limits.
type usage struct {
	accounts, aliases int
	quota             int64
	unlimited         int // accounts without a quota
}

func (v view) usage() usage {
	u := usage{accounts: len(v.Accounts), aliases: len(v.Aliases)}
	for _, a := range v.Accounts {
		u.quota += a.Quota
		if a.Quota == 0 {
			u.unlimited++
		}
	}
	return u
}

// allows reports whether a plan allows a change. It may stay exceeded, but not by more.
func (plan usage) allows(from, to usage) bool {
	return to.accounts <= max(plan.accounts, from.accounts) && to.aliases <= max(plan.aliases, from.aliases) &&
		to.quota <= max(plan.quota, from.quota) && to.unlimited <= from.unlimited
}

// look reads a customer's domain, and checks the mailboxes that have changed.
func (p *provider) look(c *customer) view {
	w, prefix := p.world, "@"+c.domain
	v := view{Accounts: make(map[string]admin.User), Aliases: make(map[string]admin.Alias), Holds: make(map[string]admin.AccountHold)}
	for _, u := range pages(w, "accounts", func(u admin.User) string { return u.Address }, func(last admin.User) []admin.User {
		return call(w, ops.UserList, admin.Page{Prefix: prefix, After: last.Address})
	}) {
		user := call(w, ops.UserShow, admin.Name{Name: u})
		p.checkAccount(c, user)
		user.Bytes, user.Messages, user.Deleted = 0, 0, nil
		user.Shard, user.Leader, user.Host, user.Nodes = 0, "", "", nil
		if user.Forward != nil {
			user.Forward.Missing = nil // as for aliases
		}
		v.Accounts[u] = user
	}
	pages(w, "aliases", func(a admin.Alias) string {
		// Whether a target is missing depends on the domain that it is in.
		targets := slices.Compact(slices.Sorted(slices.Values(slices.Concat(a.Targets, a.Missing))))
		v.Aliases[a.Address] = admin.Alias{Targets: targets, Senders: a.Senders, List: a.List}
		return a.Address
	}, func(last admin.Alias) []admin.Alias {
		return call(w, ops.AliasList, admin.Page{Prefix: prefix, After: last.Address})
	})
	for _, h := range call(w, ops.SendingHeld, admin.Empty{}) {
		if v.Accounts[h.Address].ID != 0 && h.FormerID == 0 {
			v.Holds[h.Address] = h
		}
	}
	v.Shares = slices.DeleteFunc(call(w, ops.UserShares, admin.Name{}), func(s admin.Share) bool { return domainOf(s.Address) != c.domain })
	return v
}

// checkAccount checks that an account of a domain is its present owner's, with all of its mail.
func (p *provider) checkAccount(c *customer, u admin.User) {
	if owner := p.owners[u.ID]; owner != nil && owner != c {
		p.failf(customersApart, "%s has the account %s of %s", c.name, u.Address, owner.name)
	}
	p.owners[u.ID] = c
	local, _ := splitAddress(u.Address)
	c.ids[local] = u.ID
	if contents := fmt.Sprint(u.Messages, u.Bytes); p.scanned[u.ID] != contents {
		p.scanned[u.ID] = contents
		p.checkVisible(c, "a mailbox", p.mailOf(u))
	}
}

// mailOf returns all mail of an account. It needs no login, which a suspension would deny.
func (p *provider) mailOf(u admin.User) string {
	var all strings.Builder
	client := admin.NewClient(p.front().Config.Node.Data)
	defer client.Close()
	source := transfer.NewClient(client.Transfer).Source(transfer.Account{ID: u.ID, Shard: u.Shard})
	folders, err := source.Folders(p.t.Context())
	p.must(err)
	for _, f := range folders {
		if f.Messages == 0 {
			continue
		}
		p.must(source.Messages(p.t.Context(), f, func(m *transfer.Message) error {
			r, err := m.Open()
			if err != nil {
				return err
			}
			defer r.Close()
			_, err = io.Copy(&all, r)
			return err
		}))
	}
	return all.String()
}

// checkVisible fails if a text that a customer has got has another's mark or message.
func (p *provider) checkVisible(c *customer, where, text string) {
	// An admin may direct mail to the other domain while that is not hosted here.
	gives := func(from *customer) bool { return from == c || from.targets[c.domain] && c.activated }
	for _, mark := range customerMark.FindAllStringSubmatch(text, -1) {
		if !gives(p.customer(mark[1])) {
			p.failf(customersApart, "%s sees a name of %s in %s:\n%s", c.name, mark[1], where, text)
		}
	}
	for _, mark := range messageMark.FindAllStringSubmatch(text, -1) {
		if !slices.ContainsFunc(p.mail[mark[1]].audience, gives) {
			p.failf(customersApart, "%s sees the message %s in %s:\n%s", c.name, mark[1], where, text)
		}
	}
}

// check runs after each step.
func (p *provider) check() {
	p.syncDirectory()
	p.settleQueues()
	p.checkSent()
	for _, c := range p.customers {
		if c.left {
			continue
		}
		before := c.view
		c.view = p.look(c)
		if from, to := before.usage(), c.view.usage(); !c.plan.allows(from, to) {
			p.failf(withinPlan, "%s went from %+v to %+v with the plan %+v", c.name, from, to, c.plan)
		}
		if c != p.changing && c.view.String() != before.String() {
			p.failf(customersApart, "the step changed the domain of %s from\n%s\nto\n%s", c.name, before, c.view)
		}
		p.checkVisible(c, "its accounts and aliases", c.view.String())
		p.checkImposed(c)
	}
	p.changing = nil
}

// checkImposed checks that the plan, the states and the holds are as the operator left them.
func (p *provider) checkImposed(c *customer) {
	domain := call(p.world, ops.DomainSearch, ops.DomainQuery{Only: []string{c.domain}, Limit: 1}).Domains
	if len(domain) == 0 || domain[0].Options == nil {
		p.failf(imposedStays, "the domain of %s is gone or has no options", c.name)
	}
	want := map[string]any{
		option.Pending: c.pending, option.Suspended: c.suspended, option.MaxAccounts: c.plan.accounts, option.MaxAliases: c.plan.aliases,
		option.TotalQuota: c.plan.quota, option.DefaultQuota: mebibyte, option.HourlyRecipients: c.hourly,
	}
	for name, value := range want {
		got := strings.Trim(string((*domain[0].Options)[name].Value), `"`)
		if got != fmt.Sprint(value) && (got != "" || value != false) {
			p.failf(imposedStays, "%s of %s is %s, want %v", name, c.name, got, value)
		}
	}
	for addr, u := range c.view.Accounts {
		if h, held := c.view.Holds[addr]; p.holds[u.ID] && (!held || h.Ending) {
			p.failf(imposedStays, "the operator's hold on %s has ended", addr)
		}
	}
	if len(c.frozen) == 0 {
		return
	}
	for _, key := range p.queued(c, "waiting") {
		if slices.Contains(c.frozen, key) {
			p.failf(imposedStays, "the operator's hold on the queued message %s has ended", key)
		}
	}
}

// awaitCopies waits for the copies of a leaver's mail, so that they do not change a domain during a later step.
func (p *provider) awaitCopies(c *customer) {
	for _, u := range c.view.Accounts {
		p.must(poll(func() bool {
			job, _ := try(p.world, ops.UserCopy, admin.Name{Name: idName(u.ID)}, covey.NotFound)
			return !job.Running()
		}))
	}
}
