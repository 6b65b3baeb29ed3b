package control

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
	"github.com/covey-mail/covey/node/internal/undelete"
)

func undeleteOperations(svc *undelete.Service) []row {
	return []row{
		newRow(ops.FindAccount, reads, byName(svc.FindAccount), checking[admin.Found]((*scope).account, nameOf)),
		newRow(ops.DeletedList, reads, svc.Deleted, checking[admin.DeletedPage]((*scope).changeMail, deletedName)),
		newRow(ops.DeletedAccounts, reads, svc.DeletedAccounts, ownDeleted),
		newRow(ops.DeletedPurge, changesOther, svc.PurgeDeleted, checking[admin.DeletedTotal]((*scope).changeMail, deletedName)),
	}
}

func deletedName(r admin.DeletedRequest) string { return r.Name }

// ownsAccount reports whether a current or removed account is in the scope.
func (d *scope) ownsAccount(a admin.Account) bool {
	_, domain, _ := naming.CutAddress(a.Address)
	if a.Removed.IsZero() {
		return d.owns(domain)
	}
	return d.ownsRetained(directory.Retained{
		Account: directory.Account{Address: covey.Address{Domain: domain}},
		Removed: a.Removed,
	})
}

// ownDeleted is like ownRemoved.
func ownDeleted(ctx context.Context, d *scope, r admin.DeletedAccountsRequest, op Operation[admin.DeletedAccountsRequest, []admin.DeletedAccount]) ([]admin.DeletedAccount, error) {
	for {
		list, err := op(ctx, r)
		if err != nil || len(list) == 0 {
			return []admin.DeletedAccount{}, err
		}
		r.Shard = list[len(list)-1].Shard
		r.After = list[len(list)-1].ID
		list = slices.DeleteFunc(list, func(a admin.DeletedAccount) bool { return !d.ownsAccount(a.Account) })
		if len(list) > 0 {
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
