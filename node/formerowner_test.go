package node

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
	"github.com/covey-mail/covey/node/internal/naming"
)

// changeHands gives rival to a new customer, usually within the same second.
func changeHands(t *testing.T) *tenants {
	f := newLeavingTenant(t)
	call(t, f.n, ops.DomainRemoveAll, ops.DomainRemoval{Domain: rival})
	call(t, f.n, ops.DomainAdd, admin.Name{Name: rival})
	return f
}

func TestFormerOwnersAccountNeedsConfirmation(t *testing.T) {
	t.Parallel()
	f := changeHands(t)
	var notices []string
	operator := f.as(admin.Operator)
	check := func(what string, needsConfirmation bool, run func(context.Context) error) {
		t.Helper()
		notices = nil
		err := run(notice.With(operator, func(text string) { notices = append(notices, text) }))
		warned := strings.Contains(strings.Join(notices, "\n"), "former customer")
		if needsConfirmation && !errors.As(err, new(ops.FormerOwnerError)) || !needsConfirmation && (err != nil || !warned) {
			t.Errorf("%s: %v, notices %q", what, err, notices)
		}
	}
	undelete := func(local string, confirm bool) func(context.Context) error {
		return func(ctx context.Context) error {
			r := admin.UndeleteRequest{DeletedRequest: admin.DeletedRequest{Name: local + "@" + rival}, Confirm: confirm}
			_, err := control.Run(ctx, f.n.control, ops.Undelete, r)
			return err
		}
	}
	revive := func(address string) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := control.Run(ctx, f.n.control, ops.UserRevive, admin.ReviveRequest{ID: f.ids["d@"+rival], Address: address})
			return err
		}
	}
	restore := func(confirm bool) func(context.Context) error {
		saved := time.Now().Add(-time.Hour).Truncate(time.Second)
		a := directory.DumpedAccount{ID: 1000, Shard: 1, Address: directory.DumpedAddress{Local: "old", Domain: rival}, Created: saved}
		return func(ctx context.Context) error {
			_, err := control.Run(ctx, f.n.control, ops.RestoreAccount, admin.RestoreAccountRequest{Account: a, Saved: saved, Confirm: confirm})
			return err
		}
	}
	check("undelete without a plan", false, undelete("b", false))
	call(t, f.n, ops.DomainSet, admin.DomainRequest{Domain: rival, Options: map[string]string{"max_accounts": "10"}})
	check("undelete", true, undelete("c", false))
	check("confirmed undelete", false, undelete("c", true))
	check("revive", true, revive(""))
	check("revive at the same address", true, revive("D@"+strings.ToUpper(rival)))
	check("revive at another address", false, revive("d@example.org"))
	check("restore", true, restore(false))
	check("confirmed restore", false, restore(true))
}

func TestNewOwnerManagesReusedAddress(t *testing.T) {
	t.Parallel()
	const info = "info@" + rival
	f := changeHands(t)
	c := f.n.control
	call(t, f.n, ops.DomainSet, admin.DomainRequest{Domain: rival, Options: map[string]string{"max_accounts": "10"}})
	ctx := f.as(admin.DomainAdmin, rival)
	byName := admin.UndeleteRequest{DeletedRequest: admin.DeletedRequest{Name: info}, Confirm: true}
	if _, err := control.Run(ctx, c, ops.Undelete, byName); !errors.Is(err, covey.NotFound) {
		t.Errorf("undelete of the former owner's address: %v, want NotFound, as for any unused address", err)
	}
	own, err := control.Run(ctx, c, ops.UserAdd, admin.UserRequest{Address: info, Hash: new(cheapPassword)})
	_, holdErr := control.Run(ctx, c, ops.SendingHold, admin.HoldAccountRequest{Address: info})
	_, removeErr := control.Run(ctx, c, ops.UserRemove, admin.Name{Name: info})
	removed, listErr := control.Run(ctx, c, ops.UserRemoved, admin.RemovedPage{})
	byName.Confirm = false
	back, undeleteErr := control.Run(ctx, c, ops.Undelete, byName)
	if err := errors.Join(err, holdErr, removeErr, listErr, undeleteErr); err != nil {
		t.Fatal(err)
	}
	if len(removed) != 1 || back.Account.ID != own.ID || len(back.Previous) > 0 {
		t.Errorf("removed accounts %+v, recovered %+v; want only id:%d", removed, back, own.ID)
	}
	byName.Into = info
	if copied, err := control.Run(ctx, c, ops.Undelete, byName); err != nil || copied.Account.ID != own.ID {
		t.Errorf("undelete with into reads %+v, %v", copied.Account, err)
	}
	byName.Name = naming.AccountID(f.ids[info])
	if _, err := control.Run(ctx, c, ops.Undelete, byName); !errors.Is(err, covey.Denied) {
		t.Errorf("undelete of the former owner's ID: %v", err)
	}
}
