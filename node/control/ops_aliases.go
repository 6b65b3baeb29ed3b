package control

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/aliases"
)

func aliasOperations(svc *aliases.Service) []row {
	return []row{
		newRow(ops.AliasAdd, changesDirectory, noResult(svc.AddAlias), changeOwnAlias),
		newRow(ops.AliasSet, changesDirectory, noResult(svc.SetAlias), changeOwnAlias),
		newRow(ops.AliasMembersAdd, changesDirectory, noResult(svc.AddAliasMembers), changeOwnAlias),
		newRow(ops.AliasMembersRemove, changesDirectory, noResult(svc.RemoveAliasMembers), changeOwnAlias),
		newRow(ops.AliasRemove, changesDirectory, byName(svc.RemoveAlias), checking[admin.Removed]((*scope).changeAlias, nameOf)),
		newRow(ops.AliasList, reads, svc.Aliases, ownAliases),
		newRow(ops.AliasShow, reads, byName(svc.ShowAlias), showOwnAlias),
		newRow(ops.AliasesTo, reads, byName(svc.AliasesTo), ownAliasesTo),
		newRow(ops.DanglingList, readsCluster, svc.Dangling, nil),
		newRow(ops.AliasMembers, reads, svc.AliasMembers,
			checking[admin.Members]((*scope).address, func(r admin.MembersRequest) string { return r.Address })),
		newRow(ops.AliasSendersAdd, changesDirectory, noResult(svc.EditSenders(directory.AddTargets)), changeOwnSenders),
		newRow(ops.AliasSendersRemove, changesDirectory, noResult(svc.EditSenders(directory.RemoveTargets)), changeOwnSenders),
	}
}

func changeOwnSenders(ctx context.Context, d *scope, r admin.SendersRequest, op Operation[admin.SendersRequest, admin.Done]) (admin.Done, error) {
	alias := admin.Alias{Address: r.Address, Senders: r.Senders}
	return changeOwnAlias(ctx, d, alias, func(ctx context.Context, _ admin.Alias) (admin.Done, error) {
		return op(ctx, r)
	})
}

// alias removes the targets in other domains, which an operator may have added.
func (d *scope) alias(a admin.Alias) admin.Alias {
	hidden := d.foreignIn(a.Address)
	a.Targets = slices.DeleteFunc(a.Targets, hidden)
	a.Missing = slices.DeleteFunc(a.Missing, hidden)
	a.Removed = slices.DeleteFunc(a.Removed, d.foreign)
	a.Matching = slices.DeleteFunc(a.Matching, d.foreign)
	a.Senders = slices.DeleteFunc(a.Senders, d.foreign)
	a.MissingSenders = slices.DeleteFunc(a.MissingSenders, d.foreign)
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
	if err := cmp.Or(d.changeAddress(ctx, name), d.staysUnderPlan(name)); err != nil {
		return err
	}
	a, err := d.s.aliases.Alias(ctx, name)
	hiddenTarget := slices.ContainsFunc(slices.Concat(a.Targets, a.Missing), d.foreignIn(name))
	if hiddenTarget || slices.ContainsFunc(slices.Concat(a.Senders, a.MissingSenders), d.foreign) {
		return covey.Errorf(covey.Denied, "%w", covey.Bound("only an operator can change this alias"))
	} else if admin.NotFound(err) {
		return nil
	}
	return err
}

func changeOwnAlias(ctx context.Context, d *scope, r admin.Alias, op Operation[admin.Alias, admin.Done]) (admin.Done, error) {
	if err := cmp.Or(d.changeAlias(ctx, r.Address), d.targetsOf(r.Address, r.Targets), d.targets(r.Senders), d.targets(r.Except)); err != nil {
		return admin.Done{}, err
	}
	return op(ctx, r)
}
