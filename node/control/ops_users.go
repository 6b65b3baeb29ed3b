package control

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/users"
)

func (s *Server) userOperations(svc *users.Service) []row {
	return []row{
		newRow(ops.UserAdd, changesDirectory, svc.AddUser, keepingHolds(changeOwnUser, addedAddress)),
		newRow(ops.UserSet, changesDirectory, svc.UpdateUser, keepingDenials),
		newRow(ops.UserShow, reads, byName(svc.User), showOwnUser),
		newRow(ops.UserList, reads, svc.Users, ownUsers),
		newRow(ops.UserSearch, reads, svc.SearchUsers, searchOwnUsers),
		newRow(ops.UserNearlyFull, reads, svc.NearlyFull, ownNearlyFull),
		newRow(ops.UserBulk, combines, s.changeUsers, checkedLater),
		newRow(ops.UserInShard, readsCluster, svc.UsersInShard, nil),
		newRow(ops.UserImport, changesDirectory, svc.ImportUsers, keepingHolds(importOwnUsers, importedAddresses)),
		newRow(ops.UserShare, changesDirectory, svc.Share, shareInScope),
		newRow(ops.UserUnshare, changesDirectory, noResult(svc.Unshare), unshareInScope),
		newRow(ops.UserShares, reads, byName(svc.Shares), sharesInScope),
		newRow(ops.CalendarGrant, changesDirectory, svc.ShareCalendar, calendarInScope[admin.CalendarShare]),
		newRow(ops.CalendarRevoke, changesDirectory, noResult(svc.UnshareCalendar), calendarInScope[admin.Done]),
		newRow(ops.CalendarShares, reads, byName(svc.CalendarShares), calendarSharesInScope),
		newRow(ops.UserRemoved, reads, svc.RemovedUsers, ownRemoved),
		newRow(ops.UserRevive, changesDirectory, svc.ReviveUser, keepingHolds(reviveOwnUser, revivedAddress)),
		newRow(ops.UserRename, changesDirectory, svc.RenameUser, keepingHolds(renameOwnUser, renamedAddress)),
	}
}

// user removes the nodes, and forwarding to other domains, from an account's description.
func (d *scope) user(u admin.User) admin.User {
	u.Nodes = []string{}
	u.Leader = ""
	u.Host = ""
	if u.Forward != nil {
		hidden := d.foreignIn(u.Address)
		*u.Forward.To = slices.DeleteFunc(*u.Forward.To, hidden)
		u.Forward.SetMissingTargets(slices.DeleteFunc(u.Forward.MissingTargets(), hidden))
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
	if settings.AccountOptions().Has(r.Options, isOperatorOnly) {
		return admin.User{}, errNotAllowed
	}
	check := d.changeAddress
	if r.Password != nil || r.Hash != nil || r.NoPassword || r.NoSecondFactor { // adding an account detaches it from its source
		check = d.changeLogin
	}
	err := check(ctx, r.Address)
	if err == nil && r.Forward != nil && r.Forward.To != nil {
		err = d.targetsOf(r.Address, *r.Forward.To)
	}
	if err != nil {
		return admin.User{}, err
	}
	u, err := op(ctx, r)
	return d.user(u), err
}

func isOperatorOnly(o settings.Setting) bool { return o.OperatorOnly }

func renameOwnUser(ctx context.Context, d *scope, r admin.RenameRequest, op Operation[admin.RenameRequest, admin.User]) (admin.User, error) {
	if err := cmp.Or(d.changeLogin(ctx, r.Address), d.changeAddress(ctx, r.To)); err != nil {
		return admin.User{}, err
	}
	u, err := op(ctx, r)
	return d.user(u), err
}

// importOwnUsers rejects the whole request if any line is for an account that the admin may not change.
func importOwnUsers(ctx context.Context, d *scope, r admin.ImportRequest, op Operation[admin.ImportRequest, admin.ImportResult]) (admin.ImportResult, error) {
	if r.OnOldServer {
		return admin.ImportResult{}, errNotAllowed
	}
	r.Lines = slices.Clone(r.Lines)
	for i, line := range r.Lines {
		// The importer must see exactly the lines that are checked here.
		line = strings.TrimRight(strings.TrimLeft(line, "\ufeff"), "\r")
		r.Lines[i] = line
		if strings.Contains(line, "\n") {
			return admin.ImportResult{}, covey.Errorf(covey.Invalid, "line %d contains a line break", r.First+i)
		}
		if addr, ok := users.ImportedAddress(r, i); ok {
			if err := d.changeLogin(ctx, addr.String()); err != nil {
				return admin.ImportResult{}, covey.Errorf(covey.KindOf(err), "line %d: %s", r.First+i, Message(err))
			}
		}
	}
	return op(ctx, r)
}

// ownRemoved skips pages without any of the scope's accounts, because an empty page marks the end.
func ownRemoved(ctx context.Context, d *scope, p admin.RemovedPage, op Operation[admin.RemovedPage, []admin.Account]) ([]admin.Account, error) {
	for {
		list, err := op(ctx, p)
		if err != nil || len(list) == 0 {
			return []admin.Account{}, err
		}
		p.After = list[len(list)-1]
		list = slices.DeleteFunc(list, func(a admin.Account) bool { return !d.ownsAccount(a) })
		if len(list) > 0 {
			return list, nil
		}
	}
}

func reviveOwnUser(ctx context.Context, d *scope, r admin.ReviveRequest, op Operation[admin.ReviveRequest, admin.Account]) (admin.Account, error) {
	if err := d.revivable(ctx, r.ID, r.Address); err != nil {
		return admin.Account{}, err
	}
	return op(ctx, r)
}

func searchOwnUsers(ctx context.Context, d *scope, r admin.SearchRequest, op Operation[admin.SearchRequest, admin.SearchResult]) (admin.SearchResult, error) {
	r.Domains = append([]string{}, d.domains...) // not nil, even if the admin's last domain has been removed
	result, err := op(ctx, r)
	for i := range result.Users {
		result.Users[i].User = d.user(result.Users[i].User)
	}
	return result, err
}

func ownNearlyFull(ctx context.Context, d *scope, r admin.NearlyFullRequest, op Operation[admin.NearlyFullRequest, admin.NearlyFull]) (admin.NearlyFull, error) {
	for _, name := range r.Domains {
		if err := d.domain(ctx, name); err != nil {
			return admin.NearlyFull{}, err
		}
	}
	if r.Domains == nil {
		r.Domains = append([]string{}, d.domains...) // not nil, even if the admin's last domain has been removed
	}
	return op(ctx, r)
}

// share checks both accounts of a share. The delegate may have a role, because their own account
// does not change.
func (d *scope) share(ctx context.Context, address, delegate string) error {
	if err := cmp.Or(d.address(ctx, delegate), d.changeAddress(ctx, address)); err != nil {
		return err
	}
	return d.targets([]string{delegate})
}

func shareInScope(ctx context.Context, d *scope, r admin.Share, op Operation[admin.Share, admin.Share]) (admin.Share, error) {
	if err := d.share(ctx, r.Address, r.Delegate); err != nil {
		return admin.Share{}, err
	}
	return op(ctx, r)
}

func unshareInScope(ctx context.Context, d *scope, r admin.UnshareRequest, op Operation[admin.UnshareRequest, admin.Done]) (admin.Done, error) {
	if err := d.share(ctx, r.Address, r.Delegate); err != nil {
		return admin.Done{}, err
	}
	return op(ctx, r)
}

// sharesInScope leaves out the shares that involve an account of another domain.
func sharesInScope(ctx context.Context, d *scope, r admin.Name, op Operation[admin.Name, []admin.Share]) ([]admin.Share, error) {
	if r.Name != "" {
		if err := d.address(ctx, r.Name); err != nil {
			return nil, err
		}
	}
	list, err := op(ctx, r)
	return slices.DeleteFunc(list, func(s admin.Share) bool {
		return !d.ownsAddress(s.Address) || !d.ownsAddress(s.Delegate)
	}), err
}

// scopedDelegate returns an address in the delegate's domain. Colleagues are in that of the owner.
func scopedDelegate(s admin.CalendarShare) string {
	if s.Delegate == admin.Everyone {
		return s.Address
	}
	return s.Delegate
}

func calendarInScope[Resp any](ctx context.Context, d *scope, r admin.CalendarShare, op Operation[admin.CalendarShare, Resp]) (none Resp, _ error) {
	if err := d.share(ctx, r.Address, scopedDelegate(r)); err != nil {
		return none, err
	}
	return op(ctx, r)
}

func calendarSharesInScope(ctx context.Context, d *scope, r admin.Name, op Operation[admin.Name, []admin.CalendarShare]) ([]admin.CalendarShare, error) {
	if r.Name != "" {
		if err := d.address(ctx, r.Name); err != nil {
			return nil, err
		}
	}
	list, err := op(ctx, r)
	return slices.DeleteFunc(list, func(s admin.CalendarShare) bool {
		return !d.ownsAddress(s.Address) || !d.ownsAddress(scopedDelegate(s))
	}), err
}
