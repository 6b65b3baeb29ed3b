package api

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/node/admin"
)

func (s *Server) addAccounts() {
	handle(s, route{pattern: "GET /accounts", id: "list_accounts", summary: "List or search accounts, by domain and name", needs: admin.UserList}, s.listAccounts)
	handle(s, route{pattern: "POST /accounts/bulk", id: "change_accounts", summary: "Apply an action to several accounts, with a result for each", needs: admin.UserBulk}, s.changeAccounts)
	handle(s, route{pattern: "POST /accounts", id: "create_account", summary: "Create an account", needs: admin.UserAdd, status: http.StatusCreated}, s.createAccount)
	handle(s, route{pattern: "GET /accounts/{address}", id: "get_account", summary: "Show an account", needs: admin.UserShow}, s.getAccount)
	handle(s, route{pattern: "PATCH /accounts/{address}", id: "update_account", summary: "Change an account", needs: admin.UserSet}, s.updateAccount)
	handle(s, route{pattern: "DELETE /accounts/{address}", id: "delete_account", summary: "Remove an account; undelete can recover it for a limited time", needs: admin.UserRemove}, s.deleteAccount)
	handle(s, route{pattern: "PUT /accounts/{address}/password", id: "set_password", summary: "Set an account's password", needs: admin.UserSet}, s.setPassword)
	handle(s, route{pattern: "DELETE /accounts/{address}/two-factor", id: "delete_two_factor", summary: "Turn off two-factor authentication", needs: admin.UserSet}, s.deleteTwoFactor)
	handle(s, route{pattern: "DELETE /accounts/{address}/app-passwords", id: "delete_app_passwords", summary: "Remove all app passwords", needs: admin.UserSet}, s.deleteAppPasswords)
	handle(s, route{pattern: "POST /accounts/{address}/rename", id: "rename_account", summary: "Change an account's address; the old one becomes an alias", needs: admin.UserRename}, s.renameAccount)
	handle(s, route{pattern: "POST /accounts/{address}/move", id: "move_account", summary: "Move an account to another shard, and wait until that is complete", needs: admin.UserMove, long: true}, s.moveAccount)
}

type account struct {
	Address     string    `json:"address"`
	ID          uint64    `json:"id"`
	Shard       uint32    `json:"shard"`
	QuotaBytes  int64     `json:"quota_bytes" doc:"0 means no limit."`
	UsedBytes   *int64    `json:"used_bytes,omitempty" doc:"Absent if the shard is unavailable."`
	Messages    *int64    `json:"messages,omitempty" doc:"Absent if the shard is unavailable."`
	Disabled    bool      `json:"disabled"`
	Room        bool      `json:"room" doc:"It is a meeting room."`
	Migrating   bool      `json:"migrating" doc:"Its mail is being imported from another server."`
	OnOldServer bool      `json:"on_old_server" doc:"Its mail follows the split route of its domain."`
	Source      string    `json:"source" enum:"local,external,withdrawn" doc:"External accounts come from SQL or LDAP; withdrawn ones have been deleted there."`
	Role        string    `json:"role,omitempty" enum:"operator,domain-admin,read-only"`
	CreatedAt   time.Time `json:"created_at"`

	LastLoginAt time.Time `json:"last_login_at,omitzero" doc:"Only in lists with details. Absent if the login history, which covers 30 days, has none."`

	Profile      map[string]string `json:"profile,omitempty" doc:"Fields such as name and phone. Lists with details have only the name, and other lists nothing."`
	Forwarding   *forwarding       `json:"forwarding,omitempty" doc:"Not in lists."`
	Blocked      string            `json:"blocked,omitempty" enum:"incomplete,password" doc:"Logins are blocked until securing the account completes, or until its password is changed in SQL or LDAP and it is unblocked."`
	TwoFactor    bool              `json:"two_factor,omitempty" doc:"In lists, only with details."`
	AppPasswords []string          `json:"app_passwords,omitempty" doc:"Their names. Not in lists."`

	DomainSuspended bool `json:"domain_suspended,omitempty" doc:"Its domain is suspended, so it can neither log in nor send."`

	InvitationExpiresAt time.Time `json:"invitation_expires_at,omitzero" doc:"Present if the account has an unused invitation."`

	Inherited map[string]inheritedOption `json:"inherited,omitempty" doc:"The values that apply instead of the options that it has not set itself."`
	options   admin.Options
}

type forwarding struct {
	To        []string `json:"to"`
	KeepCopy  bool     `json:"keep_copy"`
	Missing   []string `json:"missing,omitempty" doc:"Addresses that receive no mail because their account or alias is gone."`
	Suspended bool     `json:"suspended" doc:"The user set it up, but the account is disabled or on hold, or users may no longer forward."`
}

var sources = map[string]string{"": "local", "outside": "external", "withdrawn": "withdrawn"}

func accountOf(u admin.User) account {
	a := account{
		Address: u.Address, ID: uint64(u.ID), Shard: uint32(u.Shard), QuotaBytes: u.Quota, Disabled: u.Disabled, Migrating: u.Migrating, OnOldServer: u.OnOldServer,
		Source: sources[u.Origin], Role: string(u.Role), CreatedAt: u.Created, Profile: u.Info, TwoFactor: u.SecondFactor, AppPasswords: u.AppPasswords,
		Blocked: string(u.Blocked), InvitationExpiresAt: u.InvitationExpires, Room: u.Room, DomainSuspended: u.DomainSuspended,
		Inherited: inheritedOptions(settings.AccountOptions(), u.Options), options: u.Options,
	}
	if u.Bytes >= 0 {
		a.UsedBytes, a.Messages = &u.Bytes, &u.Messages
	}
	if f := u.Forward; f != nil {
		a.Forwarding = &forwarding{To: orEmpty(valueOf(f.To)), KeepCopy: valueOf(f.KeepCopy), Missing: f.MissingTargets(), Suspended: f.Suspended}
	}
	return a
}

type addressPath struct {
	Address string `path:"address"`
}

// An addressInput is a request body for one account or alias.
type addressInput[T any] struct {
	Address string `path:"address"`
	Body    T
}

type newAccount struct {
	Address      string  `json:"address"`
	Password     *string `json:"password,omitempty" writeOnly:"true"`
	PasswordHash *string `json:"password_hash,omitempty" writeOnly:"true" doc:"Instead of password: a hash with a {SCHEME} prefix, as in Dovecot."`
	NoPassword   bool    `json:"no_password,omitempty" doc:"Instead of password: the account logs in only through single sign-on."`
	QuotaBytes   *int64  `json:"quota_bytes,omitempty" minimum:"0" doc:"0 means no limit. The default is the cluster's setting."`
	Disabled     *bool   `json:"disabled,omitempty"`
}

func (s *Server) createAccount(ctx context.Context, in *struct{ Body newAccount }) (*created[account], error) {
	b := in.Body
	u, err := call(ctx, s, ops.UserAdd, admin.UserRequest{
		Address: b.Address, Password: b.Password, Hash: b.PasswordHash, NoPassword: b.NoPassword, Quota: b.QuotaBytes, Disabled: b.Disabled,
	})
	return &created[account]{location("/accounts", u.Address), accountOf(u)}, err
}

func (s *Server) getAccount(ctx context.Context, in *addressPath) (*response[account], error) {
	u, err := call(ctx, s, ops.UserShow, admin.Name{Name: in.Address})
	return respond(accountOf(u), err)
}

type accountChange struct {
	Password     *string           `json:"password,omitempty" writeOnly:"true"`
	PasswordHash *string           `json:"password_hash,omitempty" writeOnly:"true"`
	Profile      map[string]string `json:"profile,omitempty" doc:"An empty value removes a field. Fields that are not listed are kept."`
	Forwarding   *forwardingChange `json:"forwarding,omitempty"`

	all settings.Values // every field of the body, including the account options
}

// TransformSchema implements huma.SchemaTransformer.
func (accountChange) TransformSchema(_ huma.Registry, s *huma.Schema) *huma.Schema {
	return withOptionChanges(withSettings(s, settings.Account()), settings.AccountOptions())
}

// UnmarshalJSON implements json.Unmarshaler.
func (c *accountChange) UnmarshalJSON(b []byte) error {
	type fields accountChange
	return cmp.Or(json.Unmarshal(b, (*fields)(c)), json.Unmarshal(b, &c.all))
}

type forwardingChange struct {
	To       *[]string `json:"to,omitempty" doc:"An empty list turns forwarding off."`
	KeepCopy *bool     `json:"keep_copy,omitempty"`
}

func (s *Server) updateAccount(ctx context.Context, in *addressInput[accountChange]) (*response[account], error) {
	b := in.Body
	req, err := requestOf[admin.UserRequest](settings.Account(), b.all)
	if err != nil {
		return nil, err
	}
	req.Address, req.Password, req.Hash, req.Info = in.Address, b.Password, b.PasswordHash, b.Profile
	req.Options = optionTexts(settings.AccountOptions(), b.all)
	if f := b.Forwarding; f != nil {
		req.Forward = &admin.Forwarding{To: f.To, KeepCopy: f.KeepCopy}
	}
	u, err := call(ctx, s, ops.UserSet, req)
	return respond(accountOf(u), err)
}

func (s *Server) deleteAccount(ctx context.Context, in *addressPath) (*noContent, error) {
	return do(ctx, s, ops.UserRemove, admin.Name{Name: in.Address})
}

type newPassword struct {
	Password string `json:"password" writeOnly:"true"`
}

func (s *Server) setPassword(ctx context.Context, in *addressInput[newPassword]) (*noContent, error) {
	return do(ctx, s, ops.UserSet, admin.UserRequest{Address: in.Address, Password: &in.Body.Password})
}

func (s *Server) deleteTwoFactor(ctx context.Context, in *addressPath) (*noContent, error) {
	return do(ctx, s, ops.UserSet, admin.UserRequest{Address: in.Address, NoSecondFactor: true})
}

func (s *Server) deleteAppPasswords(ctx context.Context, in *addressPath) (*noContent, error) {
	return do(ctx, s, ops.UserSet, admin.UserRequest{Address: in.Address, NoAppPasswords: true})
}

type newAddress struct {
	Address string `json:"address"`
}

func (s *Server) renameAccount(ctx context.Context, in *addressInput[newAddress]) (*response[account], error) {
	u, err := call(ctx, s, ops.UserRename, admin.RenameRequest{Address: in.Address, To: in.Body.Address})
	return respond(accountOf(u), err)
}

type moveRequest struct {
	Shard          uint32 `json:"shard" minimum:"1"`
	BytesPerSecond int64  `json:"bytes_per_second,omitempty" minimum:"0" doc:"0 means no limit."`
}

type moveResult struct {
	Address   string `json:"address"`
	FromShard uint32 `json:"from_shard"`
	Shard     uint32 `json:"shard"`
	Messages  int64  `json:"messages"`
	Bytes     int64  `json:"bytes"`
}

func (s *Server) moveAccount(ctx context.Context, in *addressInput[moveRequest]) (*response[moveResult], error) {
	m, err := call(ctx, s, ops.UserMove, admin.MoveRequest{Address: in.Address, Shard: covey.ShardID(in.Body.Shard), Rate: in.Body.BytesPerSecond})
	return respond(moveResult{Address: m.Address, FromShard: uint32(m.From), Shard: uint32(m.Shard), Messages: m.Messages, Bytes: m.Bytes}, err)
}
