package console

import (
	"context"
	"strconv"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/userfile"
)

// addInvitedAccount handles the form for a new account if its owner is to choose the password.
func (v *request) addInvitedAccount(address string, quota int64) error {
	return v.invite(admin.InviteRequest{Address: address, OnlyNew: true, FullName: v.field("name"), Quota: &quota})
}

// inviteAccount names the account that the form was shown for, so that a removed one is not created again.
func (v *request) inviteAccount() error {
	id, err := strconv.ParseUint(v.field(shownAccountField), 10, 63)
	if err != nil {
		return errNoAction
	}
	return v.invite(admin.InviteRequest{Address: v.field("address"), Account: covey.AccountID(id)})
}

// invite shows the new link, or where it was sent. The link is never stored, not even in the notice cookie.
func (v *request) invite(req admin.InviteRequest) error {
	req.To = v.field("invite_to")
	i, err := call(v, ops.UserInvite, req)
	if err != nil {
		return err
	}
	return v.show("account-invited", i.Address, i)
}

func (v *request) cancelInvitation() error {
	if _, err := call(v, ops.UserUninvite, admin.Name{Name: v.field("address")}); err != nil {
		return err
	}
	return v.done(accountURL("security", v.field("address")), "The link was canceled.")
}

// downloadInvitations invites the accounts of an import. The links are created only now, so that no node
// has to keep them.
func (v *request) downloadInvitations() error {
	job, err := v.s.cfg.Control.ImportStatus(v.ctx, v.field("job"))
	if err != nil {
		return err
	}
	links, err := userfile.Invite(v.ctx, func(_ context.Context, r admin.InviteAllRequest) ([]admin.Invitation, error) {
		return call(v, ops.UserInviteAll, r)
	}, job.WithoutPassword)
	if err != nil {
		return err
	} else if len(links) == 0 {
		return invalid("No account in this file needs a link. Each has a password or single sign-on, is disabled or external, or was not imported.")
	}
	v.setHeaders("text/csv; charset=utf-8")
	v.w.Header().Set("Content-Disposition", `attachment; filename="invitations.csv"`)
	_ = userfile.WriteInvitations(v.w, links) // the browser may have disconnected
	return nil
}
