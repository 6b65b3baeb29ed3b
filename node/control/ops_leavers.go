package control

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/leavers"
)

func (s *Server) leaverOperations(svc *leavers.Service) []row {
	return []row{
		newRow(ops.UserLeaving, readsCluster, byName(svc.Leaving), showOwnLeaver), // quotes filters and signatures
		newRow(ops.UserLeave, changesOther, withIssuer(s, svc.Leave), leaveInScope),
		newRow(ops.UserCopy, reads, byName(svc.MailCopy), ownMailCopy),
	}
}

// authorizeCopy returns Denied unless the administrator who requested a copy could request it now.
func (s *Server) authorizeCopy(ctx context.Context, job directory.MailCopy, from, to directory.Account) error {
	c, err := s.issuerCaller(ctx, job.By, admin.UserLeave)
	if err == nil && c.Role == admin.DomainAdmin {
		err = (&scope{s, c.Domains}).leave(WithCaller(ctx, c), admin.LeaveRequest{
			Address: from.Address.String(),
			CopyTo:  to.Address.String(),
		})
	}
	if errors.Is(err, covey.Denied) {
		return covey.Errorf(covey.Denied, "the administrator who requested the copy is no longer allowed to")
	}
	return err
}

// retainLeaver removes an account in the name of the administrator who requested the copy.
func (s *Server) retainLeaver(ctx context.Context, a directory.Account, c directory.MailCopy) error {
	if err := s.cfg.Directory.CheckNotReceiving(a.ID); err != nil {
		return err
	}
	call := s.newAuditCall(Caller{
		Name: c.By.Name,
		Role: admin.Role(c.Role),
		Via:  Via(c.By.Via),
	}, admin.UserRemove, auditFields(s, admin.Name{Name: a.Address.String()}))
	return s.audited(ctx, changesDirectory, call, func(ctx context.Context) error {
		return s.lifecycle.Retain(ctx, a)
	})
}

func leaveInScope(ctx context.Context, d *scope, r admin.LeaveRequest, op Operation[admin.LeaveRequest, admin.MailCopy]) (admin.MailCopy, error) {
	if err := d.leave(ctx, r); err != nil {
		return admin.MailCopy{}, err
	}
	return op(ctx, r)
}

// leave lets a domain admin copy mail only between mailboxes that they could open anyway.
func (d *scope) leave(ctx context.Context, r admin.LeaveRequest) error {
	err := d.changeLogin(ctx, r.Address)
	if r.RemoveTokens {
		err = errNotAllowed
	}
	if err == nil && r.Forward != nil {
		err = d.targetsOf(r.Address, *r.Forward)
	}
	if err == nil && r.CopyTo != "" {
		err = d.changeAddress(ctx, r.CopyTo)
		if errors.Is(err, errHasRole) {
			if own, _ := d.s.users.Account(ctx, r.CopyTo); own.ID != 0 && own.ID == CallerOf(ctx).Account {
				err = nil
			}
		}
	}
	return err
}

func showOwnLeaver(ctx context.Context, d *scope, r admin.Name, op Operation[admin.Name, admin.Leaving]) (admin.Leaving, error) {
	l, err := checking[admin.Leaving]((*scope).changeLogin, nameOf)(ctx, d, r, op)
	l.Settings = slices.DeleteFunc(l.Settings, func(s admin.AccountSetting) bool {
		return s.Kind == admin.SettingList && d.redact(s.Detail) != s.Detail
	})
	review := d.review(admin.Review{Settings: l.Settings, Problem: l.Problem})
	l.Account = d.user(l.Account)
	l.Settings = review.Settings
	l.Problem = review.Problem
	l.Copy = d.mailCopy(l.Copy)
	l.Reply = d.redact(l.Reply)
	return l, err
}

func ownMailCopy(ctx context.Context, d *scope, r admin.Name, op Operation[admin.Name, admin.MailCopy]) (admin.MailCopy, error) {
	if !strings.HasPrefix(r.Name, "id:") {
		c, err := checking[admin.MailCopy]((*scope).account, nameOf)(ctx, d, r, op)
		return d.mailCopy(c), err
	}
	c, err := op(ctx, r) // the account may be purged, so only the copy tells whose it was
	if errors.Is(err, covey.NotFound) {
		err = cmp.Or(d.account(ctx, r.Name), err)
	} else if err == nil && !d.ownedAt(c.Address, c.Updated) {
		err = errOutside
	}
	return d.mailCopy(c), err
}

// mailCopy hides a colleague in another domain, whom an operator may have chosen.
func (d *scope) mailCopy(c admin.MailCopy) admin.MailCopy {
	if c.To != "" && !d.ownsAddress(c.To) {
		c.To = "an account in another domain"
	}
	c.Folder = d.redact(c.Folder)
	c.Problem = d.redact(c.Problem)
	return c
}
