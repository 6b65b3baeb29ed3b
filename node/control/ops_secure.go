package control

import (
	"context"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/secure"
)

func secureOperations(svc *secure.Service) []row {
	return []row{
		newRow(ops.UserReview, readsCluster, byName(svc.Review), reviewOwnUser), // quotes filters and signatures
		newRow(ops.UserSecure, changesOther, svc.Secure, secureOwnUser),
		newRow(ops.UserUnblock, changesDirectory, svc.Unblock, checking[admin.Unblocked]((*scope).changeLogin, unblockAddress)),
	}
}

func unblockAddress(r admin.UnblockRequest) string { return r.Address }

// reviewOwnUser shows a user's private settings only to a domain admin who could log in as that user.
func reviewOwnUser(ctx context.Context, d *scope, r admin.Name, op Operation[admin.Name, admin.Review]) (admin.Review, error) {
	review, err := checking[admin.Review]((*scope).changeLogin, nameOf)(ctx, d, r, op)
	return d.review(review), err
}

// review removes from a review what concerns other domains, and the tokens, which only operators see.
func (d *scope) review(r admin.Review) admin.Review {
	d.sessions(r.Logins)
	r.Settings = slices.DeleteFunc(r.Settings, func(s admin.AccountSetting) bool { return s.Kind == admin.SettingToken })
	for i := range r.Settings {
		r.Settings[i].Detail = d.redact(r.Settings[i].Detail)
	}
	r.Problem = d.redact(r.Problem)
	return r
}

// secureOwnUser lets a domain admin remove only what the separate operations would let them remove.
func secureOwnUser(ctx context.Context, d *scope, r admin.SecureRequest, op Operation[admin.SecureRequest, admin.Secured]) (admin.Secured, error) {
	if r.RemoveTokens {
		return admin.Secured{}, errNotAllowed
	}
	if err := d.changeLogin(ctx, r.Address); err != nil {
		return admin.Secured{}, err
	}
	if r.RemoveShares {
		shares, err := d.s.users.Shares(ctx, r.Address)
		if err != nil {
			return admin.Secured{}, err
		}
		calendars, err := d.s.users.CalendarShares(ctx, r.Address)
		if err != nil {
			return admin.Secured{}, err
		}
		foreignCalendar := slices.ContainsFunc(calendars, func(s admin.CalendarShare) bool { return d.foreign(s.Delegate) })
		if foreignCalendar || slices.ContainsFunc(shares, func(s admin.Share) bool { return d.foreign(s.Delegate) }) {
			return admin.Secured{}, covey.Errorf(covey.Denied, "%w",
				covey.Bound("only an operator can remove a share with another domain; secure the account without removing shares"))
		}
	}
	report, err := op(ctx, r)
	report.Before = d.review(report.Before)
	for i := range report.Steps {
		report.Steps[i].Detail = d.redact(report.Steps[i].Detail)
	}
	return report, err
}
