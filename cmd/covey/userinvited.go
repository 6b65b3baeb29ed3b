package main

import (
	"context"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// listInvited prints the accounts that have an unused invitation.
func (c *userListCmd) listInvited(ctx context.Context, io stdio) error {
	if c.Search != nil || c.Removed {
		return usageError("--invited cannot be used with --search or --removed")
	}
	return listing[admin.User]{
		op: ops.UserList, name: func(u admin.User) string { return u.Address }, order: c.order(),
		heading: "address login link expires", rows: invitedRows,
		skip: func(u admin.User) bool { return u.InvitationExpires.IsZero() && u.InvitationExpired.IsZero() },
	}.print(ctx, io, c.dataFlags, c.Prefix)
}

func invitedRows(list []admin.User) (rows [][]string) {
	for _, u := range list {
		link, expires := "unused", u.InvitationExpires
		if expires.IsZero() {
			link, expires = "expired", u.InvitationExpired
		}
		rows = append(rows, []string{u.Address, loginCell(u), link, localTime(expires)})
	}
	return rows
}
