package control

import (
	"context"
	"errors"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/node/admin"
)

// maxBulkOutages is the number of accounts in a row that may fail because the cluster is unavailable
// before a bulk change gives up. Each such failure can take a full timeout.
const maxBulkOutages = 3

// changeUsers applies an action to several accounts. It runs the operation for a single account as the
// caller, so that the rules and audit entries of that operation apply.
func (s *Server) changeUsers(ctx context.Context, r admin.BulkRequest) ([]admin.BulkOutcome, error) {
	change, err := s.bulkChange(r)
	if err != nil {
		return nil, err
	}
	outcomes := make([]admin.BulkOutcome, len(r.Accounts))
	outages := 0
	for i, a := range r.Accounts {
		o := &outcomes[i]
		o.Address = a.Address
		if outages == maxBulkOutages || ctx.Err() != nil {
			o.Error = "not attempted, because the cluster is not responding"
			continue
		}
		err = s.checkBulkAccount(ctx, a)
		if err == nil {
			o.Warning, err = change.withNotices(ctx, a.Address)
		}
		outages++
		if !errors.Is(err, covey.Unavailable) && !errors.Is(err, covey.Unknown) {
			outages = 0
		}
		o.OK = err == nil
		switch {
		case o.OK:
		case CallerOf(ctx).Via == ViaCLI:
			o.Error = err.Error()
		default:
			o.Error = Message(err)
		}
	}
	return outcomes, nil
}

// checkBulkAccount makes sure that an address still belongs to the account that the caller selected.
func (s *Server) checkBulkAccount(ctx context.Context, a admin.BulkAccount) error {
	if a.ID == 0 {
		return nil
	}
	found, err := Run(ctx, s, ops.FindAccount, admin.Name{Name: a.Address})
	if err == nil && found.Current != nil && found.Current.ID != a.ID {
		return covey.Errorf(covey.Conflict, "this address now belongs to another account")
	}
	return err
}

// An accountChange changes one account.
type accountChange func(ctx context.Context, address string) (warning string, err error)

// withNotices makes the change, and adds its notices to the warning, so that each account has its own.
func (change accountChange) withNotices(ctx context.Context, address string) (string, error) {
	var warnings []string
	ctx = notice.With(ctx, func(text string) { warnings = append(warnings, text) })
	warning, err := change(ctx, address)
	if warning != "" {
		warnings = append(warnings, warning)
	}
	return strings.Join(warnings, "; "), err
}

// bulkChange validates a request and returns its change.
func (s *Server) bulkChange(r admin.BulkRequest) (accountChange, error) {
	switch {
	case len(r.Accounts) == 0 || len(r.Accounts) > admin.MaxBulk:
		return nil, covey.Errorf(covey.Invalid, "select 1 to %d accounts", admin.MaxBulk)
	case (r.Action == admin.BulkQuota) != (r.Quota != nil):
		return nil, covey.Errorf(covey.Invalid, "the quota action requires a quota, and other actions do not accept one")
	}
	set := admin.UserRequest{Quota: r.Quota}
	switch r.Action {
	case admin.BulkRemove:
		return s.removeInBulk, nil
	case admin.BulkLogout:
		return func(ctx context.Context, address string) (string, error) {
			_, err := Run(ctx, s, ops.UserLogout, admin.Name{Name: address})
			return "", err
		}, nil
	case admin.BulkDisable, admin.BulkEnable:
		set.Disabled = new(r.Action == admin.BulkDisable)
	case admin.BulkQuota:
	default:
		return nil, covey.Errorf(covey.Invalid, "unknown action %.40q", r.Action)
	}
	return func(ctx context.Context, address string) (string, error) {
		set.Address = address
		_, err := Run(ctx, s, ops.UserSet, set)
		return "", err
	}, nil
}

func (s *Server) removeInBulk(ctx context.Context, address string) (warning string, err error) {
	removed, err := Run(ctx, s, ops.UserRemove, admin.Name{Name: address})
	if removed.Outside {
		warning = "it will reappear unless you also remove it from the account source"
	}
	if removed.HeldMessages > 0 {
		if warning != "" {
			warning += ", and "
		}
		warning += "its outbound mail is still held"
	}
	return warning, err
}

// checkedLater is the scope of an operation that only runs other operations, which have their own.
func checkedLater[Req, Resp any](ctx context.Context, _ *scope, r Req, op Operation[Req, Resp]) (Resp, error) {
	return op(ctx, r)
}
