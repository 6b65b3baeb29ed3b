package control

import (
	"context"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/holds"
	"github.com/covey-mail/covey/node/internal/naming"
)

func holdOperations(svc *holds.Service) []row {
	return []row{
		newRow(ops.SendingHeld, reads, svc.HeldAccounts, ownHeldAccounts),
		newRow(ops.SendingShow, reads, byName(svc.Sending), checking[admin.Sending]((*scope).accountOrDomain, nameOf)),
		newRow(ops.SendingHold, changesDirectory, svc.HoldAccount, checking[admin.Done]((*scope).changeAccount, heldAddress)),
		newRow(ops.SendingRelease, changesOther, byName(svc.ReleaseAccount), checking[admin.HeldMail]((*scope).changeAccount, nameOf)),
		newRow(ops.SendingRemove, changesOther, byName(svc.RemoveHeldMail), checking[admin.HeldMail]((*scope).changeAccount, nameOf)),
		newRow(ops.SendingLimits, reads, svc.SendLimitOverrides, ownSendLimits),
		newRow(ops.SendingSetLimits, changesDirectory, noResult(svc.SetSendLimits), nil), // all domains share the cluster's reputation
	}
}

func ownHeldAccounts(ctx context.Context, d *scope, r admin.Empty, op Operation[admin.Empty, []admin.AccountHold]) ([]admin.AccountHold, error) {
	list, err := op(ctx, r)
	return slices.DeleteFunc(list, func(h admin.AccountHold) bool {
		return !d.ownsAddress(h.Address) || h.FormerID != 0 && d.account(ctx, naming.AccountID(h.FormerID)) != nil
	}), err
}

func (d *scope) accountOrDomain(ctx context.Context, name string) error {
	if holds.IsDomain(name) {
		return d.domain(ctx, name)
	}
	return d.account(ctx, name)
}

func heldAddress(r admin.HoldAccountRequest) string { return r.Address }

func ownSendLimits(ctx context.Context, d *scope, r admin.Empty, op Operation[admin.Empty, []admin.SendLimitOverride]) ([]admin.SendLimitOverride, error) {
	list, err := op(ctx, r)
	return slices.DeleteFunc(list, func(o admin.SendLimitOverride) bool {
		return !d.owns(o.Name[strings.LastIndexByte(o.Name, '@')+1:])
	}), err
}
