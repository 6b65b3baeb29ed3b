package control

import (
	"context"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/invite"
)

func (s *Server) invitationOperations(svc *invite.Service) []row {
	return []row{
		newRow(ops.UserInvite, changesDirectory, withIssuer(s, svc.Invite),
			checking[admin.Invitation]((*scope).changeLogin, func(r admin.InviteRequest) string { return r.Address })),
		newRow(ops.UserInviteAll, changesDirectory, withIssuer(s, svc.InviteAll), inviteOwnUsers),
		newRow(ops.UserUninvite, changesDirectory, byName(noResult(svc.Cancel)), checking[admin.Done]((*scope).changeAddress, nameOf)),
	}
}

func inviteOwnUsers(ctx context.Context, d *scope, r admin.InviteAllRequest, op Operation[admin.InviteAllRequest, []admin.Invitation]) ([]admin.Invitation, error) {
	for _, address := range r.Addresses {
		if err := d.changeLogin(ctx, address); err != nil {
			return nil, err
		}
	}
	return op(ctx, r)
}
