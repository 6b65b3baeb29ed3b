package api

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/userfile"
)

func (s *Server) addInvitations() {
	handle(s, route{pattern: "POST /accounts/{address}/invitation", id: "create_invitation", summary: "Create a single-use link with which the owner chooses a password, and the account if necessary", needs: admin.UserInvite, status: http.StatusCreated}, s.createInvitation)
	handle(s, route{pattern: "DELETE /accounts/{address}/invitation", id: "delete_invitation", summary: "Cancel an account's invitation", needs: admin.UserUninvite}, s.deleteInvitation)
	handle(s, route{pattern: "POST /imports", id: "import_accounts", summary: "Create accounts from a user list, and optionally invite those without a password", needs: admin.UserImport, long: true}, s.importAccounts)
}

type invitationOptions struct {
	To         string    `json:"to,omitempty" doc:"Mail the link to this outside address instead of returning it."`
	ExpiresAt  time.Time `json:"expires_at,omitzero" required:"false" doc:"At most 30 days from now. The default is 7 days."`
	Name       string    `json:"name,omitempty" doc:"The person's name, if the account is new."`
	QuotaBytes *int64    `json:"quota_bytes,omitempty" minimum:"0" doc:"If the account is new. 0 means no limit. The default is the cluster's setting."`
}

type invitationInput struct {
	Address string `path:"address"`
	Body    *invitationOptions
}

type invitation struct {
	Address   string    `json:"address"`
	URL       string    `json:"url,omitempty" doc:"It cannot be retrieved later. Absent if it was mailed."`
	SentTo    string    `json:"sent_to,omitempty"`
	ExpiresAt time.Time `json:"expires_at"`
	Created   bool      `json:"account_created,omitempty"`
	Warning   string    `json:"warning,omitempty" doc:"For people to read."`
}

func invitationOf(i admin.Invitation) invitation {
	return invitation{i.Address, i.URL, i.SentTo, i.Expires, i.Created, i.Warning}
}

func (s *Server) createInvitation(ctx context.Context, in *invitationInput) (*response[invitation], error) {
	b := valueOf(in.Body)
	i, err := call(ctx, s, ops.UserInvite, admin.InviteRequest{Address: in.Address, To: b.To, Expires: b.ExpiresAt, FullName: b.Name, Quota: b.QuotaBytes})
	return respond(invitationOf(i), err)
}

func (s *Server) deleteInvitation(ctx context.Context, in *addressPath) (*noContent, error) {
	return do(ctx, s, ops.UserUninvite, admin.Name{Name: in.Address})
}

type importRequest struct {
	File    string   `json:"file" writeOnly:"true" doc:"The text of a file in one of the formats of covey user import."`
	Columns []string `json:"columns,omitempty" doc:"As in covey user import, if the file has no header row."`
	Invite  bool     `json:"invite,omitempty" doc:"Invite the enabled accounts in the file that have neither a password nor single sign-on. This replaces their earlier links."`
}

type importResult struct {
	Created        int          `json:"created"`
	Updated        int          `json:"updated"`
	Unchanged      int          `json:"unchanged"`
	Rejected       int          `json:"rejected"`
	Errors         []string     `json:"errors" doc:"Why lines were rejected."`
	IgnoredColumns []string     `json:"ignored_columns"`
	StillEnabled   []string     `json:"still_enabled" doc:"Existing accounts that stay enabled, although the file marks them as disabled."`
	Invitations    []invitation `json:"invitations"`
	InvitationsCSV string       `json:"invitations_csv,omitempty" doc:"The same invitations as a CSV file."`

	Aliases           int      `json:"aliases,omitempty" doc:"Aliases that were created for secondary addresses."`
	AliasConflicts    []string `json:"alias_conflicts,omitempty" doc:"Why secondary addresses did not become aliases."`
	ExternalAddresses []string `json:"external_addresses,omitempty" doc:"Secondary addresses that were skipped, because their domains are not local."`
}

func (s *Server) importAccounts(ctx context.Context, in *struct{ Body importRequest }) (*response[importResult], error) {
	file, err := userfile.Read(strings.NewReader(in.Body.File), userfile.Options{Columns: in.Body.Columns})
	if err != nil {
		return nil, fail(covey.Invalid, err.Error()) // the text concerns only the file
	}
	r, err := file.SendWith(ctx, func(ctx context.Context, part admin.ImportRequest) (admin.ImportResult, error) {
		return call(ctx, s, ops.UserImport, part)
	}, func(admin.ImportResult) {})
	if err == nil {
		err = file.AddAliases(ctx, s.aliasOps(), &r)
	}
	var links []admin.Invitation
	var table strings.Builder
	if err == nil && in.Body.Invite {
		links, err = userfile.Invite(ctx, func(ctx context.Context, r admin.InviteAllRequest) ([]admin.Invitation, error) {
			return call(ctx, s, ops.UserInviteAll, r)
		}, file.WithoutPassword())
		_ = userfile.WriteInvitations(&table, links) // writing to memory cannot fail
	}
	return respond(importResult{
		Created: r.Added, Updated: r.Updated, Unchanged: r.Same, Rejected: r.Failed, Errors: r.Errors, IgnoredColumns: orEmpty(r.IgnoredColumns),
		StillEnabled: orEmpty(r.StillEnabled), Invitations: convert(links, invitationOf), InvitationsCSV: table.String(),
		Aliases: r.Aliases, AliasConflicts: r.AliasConflicts, ExternalAddresses: r.ExternalAddresses,
	}, err)
}

func (s *Server) aliasOps() userfile.AliasOps {
	return userfile.AliasOps{
		User: func(ctx context.Context, r admin.Name) (admin.User, error) {
			return call(ctx, s, ops.UserShow, r)
		},
		Alias: func(ctx context.Context, r admin.Name) (admin.Alias, error) {
			return call(ctx, s, ops.AliasShow, r)
		},
		Add: func(ctx context.Context, r admin.Alias) (admin.Done, error) {
			return call(ctx, s, ops.AliasAdd, r)
		},
	}
}
