package userfile

import (
	"context"
	"encoding/csv"
	"io"
	"slices"
	"time"

	"github.com/covey-mail/covey/node/admin"
)

// WithoutPassword returns the addresses of the enabled accounts for which the file has no password.
func (f *File) WithoutPassword() (addresses []string) {
	for a, err := range f.All() {
		if err == nil && a.Secret == "" && !a.Disabled {
			addresses = append(addresses, a.Address)
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// An InviteFunc runs the operation admin.UserInviteAll.
type InviteFunc func(context.Context, admin.InviteAllRequest) ([]admin.Invitation, error)

// Invite creates invitations for those of the accounts that still have no way to log in. On error, it
// returns the ones that it has created.
func Invite(ctx context.Context, call InviteFunc, addresses []string) (all []admin.Invitation, _ error) {
	for part := range slices.Chunk(addresses, maxLines) {
		list, err := call(ctx, admin.InviteAllRequest{Addresses: part})
		if err != nil {
			return all, err
		}
		all = append(all, list...)
	}
	return all, nil
}

// WriteInvitations writes invitations as a CSV file with a header row.
func WriteInvitations(w io.Writer, list []admin.Invitation) error {
	rows := [][]string{{"address", "name", "link", "expires"}}
	for _, i := range list {
		rows = append(rows, []string{SpreadsheetText(i.Address), SpreadsheetText(i.Name), i.URL, i.Expires.UTC().Format(time.RFC3339)})
	}
	out := csv.NewWriter(w)
	out.UseCRLF = true
	return out.WriteAll(rows)
}
