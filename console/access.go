package console

import (
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

// call runs an operation of node/admin as the logged-in administrator.
func call[Req, Resp any](v *request, op ops.Op[Req, Resp], req Req) (Resp, error) {
	return control.Run(v.ctx, v.s.cfg.Control, op, req)
}

// callIfAllowed is like call, for a part of a page that some roles do not see. They get the zero
// value.
func callIfAllowed[Req, Resp any](v *request, op ops.Op[Req, Resp], req Req) (resp Resp, err error) {
	if !v.may(string(op)) {
		return resp, nil
	}
	return call(v, op, req)
}

func (v *request) may(op string) bool { return v.s.cfg.Control.May(v.caller, op) }

// callerOf returns an account's current role, or Denied if it has none. It also reports whether the
// account must set up two-factor authentication before it does anything else.
func (v *request) callerOf(a directory.Account) (c control.Caller, mustEnroll bool, err error) {
	c, err = v.s.cfg.Control.AccountCaller(v.ctx, a.ID, v.client.Remote)
	if err == nil {
		mustEnroll, err = v.s.cfg.Logon.MustEnroll(v.ctx, a)
	}
	return c, mustEnroll, err
}

func roleLabel(r admin.Role) string {
	switch r {
	case admin.Operator:
		return "Operator"
	case admin.DomainAdmin:
		return "Domain admin"
	case admin.ReadOnly:
		return "Read-only"
	}
	return string(r)
}
