package control

// This file has the rules for domain admins that concern domains, accounts and aliases.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/node/admin"
)

// These functions select the name that a rule checks.
func nameOf(r admin.Name) string                  { return r.Name }
func dnsDomain(r admin.DNSRequest) string         { return r.Domain }
func keyDomain(r admin.KeyRequest) string         { return r.Domain }
func deletedName(r admin.DeletedRequest) string   { return r.Name }
func junkListName(r admin.JunkListRequest) string { return r.Name }
func filingName(r admin.JunkFilingRequest) string { return r.Name }

func ownDomains(ctx context.Context, d *scope, r admin.Empty, op Operation[admin.Empty, []admin.Domain]) ([]admin.Domain, error) {
	list, err := op(ctx, r)
	list = slices.DeleteFunc(list, func(domain admin.Domain) bool { return !d.owns(domain.Name) })
	for i := range list {
		if !d.owns(list[i].AliasOf) {
			list[i].AliasOf = ""
		}
	}
	return list, err
}

func ownKeys(ctx context.Context, d *scope, r admin.Name, op Operation[admin.Name, []admin.Key]) ([]admin.Key, error) {
	if r.Name != "" && !d.owns(r.Name) {
		return nil, errOutside
	}
	list, err := op(ctx, r)
	return slices.DeleteFunc(list, func(k admin.Key) bool { return !d.owns(k.Domain) }), err
}

// ownPage fills a page from the scope's domains, one after another. Other domains are never read, so
// neither the length of a page nor the time it takes depends on them.
func ownPage[T any](ctx context.Context, d *scope, p admin.Page, op Operation[admin.Page, []T]) ([]T, error) {
	local, only := splitListed(p.Prefix)
	if only == "" && d.owns(local) {
		local, only = "", local
	}
	limit := pageSize
	if p.Limit > 0 {
		limit = min(p.Limit, pageSize)
	}
	list := []T{}
	for _, domain := range d.domains {
		if len(list) == limit || only != "" && d.s.cfg.Directory.DomainName(only) != domain {
			continue
		}
		part, err := op(ctx, admin.Page{Prefix: aliasName(covey.Address{Local: local, Domain: domain}), After: p.After, Limit: limit - len(list), Names: p.Names})
		if err != nil {
			return nil, err
		}
		list = append(list, part...)
	}
	return list, nil
}

// user removes the nodes, and forwarding to other domains, from an account's description.
func (d *scope) user(u admin.User) admin.User {
	u.Nodes, u.Leader, u.Host = []string{}, "", ""
	if u.Forward != nil {
		*u.Forward.To = slices.DeleteFunc(*u.Forward.To, d.foreign)
		u.Forward.SetMissingTargets(slices.DeleteFunc(u.Forward.MissingTargets(), d.foreign))
	}
	return u
}

func ownUsers(ctx context.Context, d *scope, p admin.Page, op Operation[admin.Page, []admin.User]) ([]admin.User, error) {
	list, err := ownPage(ctx, d, p, op)
	for i := range list {
		list[i] = d.user(list[i])
	}
	return list, err
}

func showOwnUser(ctx context.Context, d *scope, r admin.Name, op Operation[admin.Name, admin.User]) (admin.User, error) {
	u, err := checking[admin.User]((*scope).address, nameOf)(ctx, d, r, op)
	return d.user(u), err
}

func changeOwnUser(ctx context.Context, d *scope, r admin.UserRequest, op Operation[admin.UserRequest, admin.User]) (admin.User, error) {
	values := settings.ValuesOf(r)
	if slices.ContainsFunc(settings.Account(), func(s settings.Setting) bool { return s.OperatorOnly && values[s.Field()] != nil }) {
		return admin.User{}, errNotAllowed
	}
	check := d.changeAddress
	if r.Password != nil || r.Hash != nil || r.NoPassword || r.NoSecondFactor { // adding an account detaches it from its source
		check = d.changeLogin
	}
	err := check(ctx, r.Address)
	if err == nil && r.Forward != nil && r.Forward.To != nil {
		err = d.targets(*r.Forward.To)
	}
	if err != nil {
		return admin.User{}, err
	}
	u, err := op(ctx, r)
	return d.user(u), err
}

func renameOwnUser(ctx context.Context, d *scope, r admin.RenameRequest, op Operation[admin.RenameRequest, admin.User]) (admin.User, error) {
	if err := cmp.Or(d.changeLogin(ctx, r.Address), d.changeAddress(ctx, r.To)); err != nil {
		return admin.User{}, err
	}
	u, err := op(ctx, r)
	return d.user(u), err
}

// importOwnUsers rejects the whole request if any line is for an account that the admin may not change.
func importOwnUsers(ctx context.Context, d *scope, r admin.ImportRequest, op Operation[admin.ImportRequest, admin.ImportResult]) (admin.ImportResult, error) {
	r.Lines = slices.Clone(r.Lines)
	for i, line := range r.Lines {
		// The importer must see exactly the lines that are checked here.
		line = strings.TrimRight(strings.TrimLeft(line, "\ufeff"), "\r")
		if r.Lines[i] = line; strings.Contains(line, "\n") {
			return admin.ImportResult{}, covey.Errorf(covey.Invalid, "line %d contains a line break", r.First+i)
		}
		if addr, ok := importedAddress(r, i); ok {
			if err := d.changeLogin(ctx, addr.String()); err != nil {
				return admin.ImportResult{}, covey.Errorf(covey.KindOf(err), "line %d: %s", r.First+i, Message(err))
			}
		}
	}
	return op(ctx, r)
}

func ownSessions(ctx context.Context, d *scope, r admin.SessionsRequest, op Operation[admin.SessionsRequest, admin.Sessions]) (admin.Sessions, error) {
	if err := d.address(ctx, r.Address); err != nil {
		return admin.Sessions{}, err
	}
	all, err := op(ctx, r)
	d.sessions(all)
	return all, err
}

// sessions removes the nodes, and the accounts of other domains, from a login history.
func (d *scope) sessions(all admin.Sessions) {
	for _, list := range [][]admin.Logon{all.Open, all.Past, all.Failed} {
		for i := range list {
			list[i].Node, list[i].Host = "", ""
			for _, address := range []*string{&list[i].Delegate, &list[i].Mailbox} {
				if *address != "" && !d.ownsAddress(*address) {
					*address = "an account in another domain"
				}
			}
		}
	}
	hideNodes(all.Silent)
}

// hideNodes leaves only the fact that some nodes did not respond.
func hideNodes(list []admin.SilentNode) {
	for i := range list {
		list[i] = admin.SilentNode{Reason: "no response"}
	}
}

// ownsAccount reports whether a current or removed account is in the scope.
func (d *scope) ownsAccount(a admin.Account) bool {
	_, domain, _ := cutAddress(a.Address)
	if a.Removed.IsZero() {
		return d.owns(domain)
	}
	return d.ownsRetained(directory.Retained{Account: directory.Account{Address: covey.Address{Domain: domain}}, Removed: a.Removed})
}

// ownRemoved skips pages without any of the scope's accounts, because an empty page marks the end.
func ownRemoved(ctx context.Context, d *scope, p admin.RemovedPage, op Operation[admin.RemovedPage, []admin.Account]) ([]admin.Account, error) {
	for {
		list, err := op(ctx, p)
		if err != nil || len(list) == 0 {
			return []admin.Account{}, err
		}
		p.After = list[len(list)-1]
		if list = slices.DeleteFunc(list, func(a admin.Account) bool { return !d.ownsAccount(a) }); len(list) > 0 {
			return list, nil
		}
	}
}

// ownDeleted is like ownRemoved.
func ownDeleted(ctx context.Context, d *scope, r admin.DeletedAccountsRequest, op Operation[admin.DeletedAccountsRequest, []admin.DeletedAccount]) ([]admin.DeletedAccount, error) {
	for {
		list, err := op(ctx, r)
		if err != nil || len(list) == 0 {
			return []admin.DeletedAccount{}, err
		}
		r.Shard, r.After = list[len(list)-1].Shard, list[len(list)-1].ID
		if list = slices.DeleteFunc(list, func(a admin.DeletedAccount) bool { return !d.ownsAccount(a.Account) }); len(list) > 0 {
			return list, nil
		}
	}
}

// revivable checks a removed account and the address at which it would return.
func (d *scope) revivable(ctx context.Context, id covey.AccountID, address string) error {
	if err := d.changeMail(ctx, fmt.Sprintf("id:%d", id)); err != nil {
		return err
	}
	if r, err := d.s.cfg.Directory.RetainedByID(id); err == nil {
		return d.changeAddress(ctx, cmp.Or(address, r.Address.String()))
	}
	return covey.Errorf(covey.NotFound, "account id:%d has not been removed", id)
}

func reviveOwnUser(ctx context.Context, d *scope, r admin.ReviveRequest, op Operation[admin.ReviveRequest, admin.Account]) (admin.Account, error) {
	if err := d.revivable(ctx, r.ID, r.Address); err != nil {
		return admin.Account{}, err
	}
	return op(ctx, r)
}

func undeleteOwn(ctx context.Context, d *scope, r admin.UndeleteRequest, op Operation[admin.UndeleteRequest, admin.Undeleted]) (admin.Undeleted, error) {
	ids, err := d.accounts(ctx, r.Name)
	err = cmp.Or(err, d.changeMail(ctx, r.Name))
	if err == nil && r.Into != "" {
		err = d.changeAccount(ctx, r.Into)
	} else if err == nil && ids[0] == 0 {
		err = d.revivable(ctx, ids[1], "")
	}
	if err != nil {
		return admin.Undeleted{}, err
	}
	u, err := op(ctx, r)
	if u.Error != "" {
		u.Error = "an operator can find the cause with the same request"
	}
	return u, err
}

// alias removes the targets in other domains, which an operator may have added.
func (d *scope) alias(a admin.Alias) admin.Alias {
	a.Targets, a.Missing = slices.DeleteFunc(a.Targets, d.foreign), slices.DeleteFunc(a.Missing, d.foreign)
	a.Removed, a.Matching = slices.DeleteFunc(a.Removed, d.foreign), slices.DeleteFunc(a.Matching, d.foreign)
	a.Senders, a.MissingSenders = slices.DeleteFunc(a.Senders, d.foreign), slices.DeleteFunc(a.MissingSenders, d.foreign)
	a.Problem = d.redact(a.Problem)
	return a
}

func ownAliases(ctx context.Context, d *scope, p admin.Page, op Operation[admin.Page, []admin.Alias]) ([]admin.Alias, error) {
	list, err := ownPage(ctx, d, p, op)
	for i := range list {
		list[i] = d.alias(list[i])
	}
	return list, err
}

func showOwnAlias(ctx context.Context, d *scope, r admin.Name, op Operation[admin.Name, admin.Alias]) (admin.Alias, error) {
	a, err := checking[admin.Alias]((*scope).address, nameOf)(ctx, d, r, op)
	a.Locked = err == nil && errors.Is(d.changeAlias(ctx, r.Name), covey.Denied)
	return d.alias(a), err
}

func ownAliasesTo(ctx context.Context, d *scope, r admin.Name, op Operation[admin.Name, []admin.Alias]) ([]admin.Alias, error) {
	list, err := checking[[]admin.Alias]((*scope).address, nameOf)(ctx, d, r, op)
	list = slices.DeleteFunc(list, func(a admin.Alias) bool { return !d.ownsAddress(a.Address) })
	for i := range list {
		list[i] = d.alias(list[i])
	}
	return list, err
}

// changeAlias checks an alias that is created, changed or removed. An alias with targets or senders in
// other domains is left to operators, because a domain admin cannot see what the change would do to it.
func (d *scope) changeAlias(ctx context.Context, name string) error {
	if err := d.changeAddress(ctx, name); err != nil {
		return err
	}
	a, err := d.s.Alias(ctx, name)
	if slices.ContainsFunc(slices.Concat(a.Targets, a.Missing, a.Senders, a.MissingSenders), d.foreign) {
		return covey.Errorf(covey.Denied, "%w", covey.Bound("only an operator can change this alias"))
	} else if admin.NotFound(err) {
		return nil
	}
	return err
}

func changeOwnAlias(ctx context.Context, d *scope, r admin.Alias, op Operation[admin.Alias, admin.Done]) (admin.Done, error) {
	if err := cmp.Or(d.changeAlias(ctx, r.Address), d.targets(r.Targets), d.targets(r.Senders)); err != nil {
		return admin.Done{}, err
	}
	return op(ctx, r)
}
