package api

import (
	"context"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

func (s *Server) addRoles() {
	handle(s, route{pattern: "GET /whoami", id: "get_caller", summary: "Show the name and role of the request's token"}, getCaller)
	handle(s, route{pattern: "GET /admins", id: "list_admins", summary: "List the accounts that have a role", needs: admin.RoleList}, s.listAdmins)
	handle(s, route{pattern: "GET /tokens", id: "list_tokens", summary: "List the API tokens and who created them", needs: admin.TokenList}, s.listTokens)
	handle(s, route{pattern: "PUT /accounts/{address}/role", id: "set_role", summary: "Give an account a role", needs: admin.RoleSet}, s.setRole)
	handle(s, route{pattern: "DELETE /accounts/{address}/role", id: "delete_role", summary: "Remove an account's role", needs: admin.RoleRemove}, s.deleteRole)
}

type caller struct {
	Name    string   `json:"name"`
	Role    string   `json:"role" enum:"operator,domain-admin,read-only"`
	Domains []string `json:"domains"`
}

func getCaller(ctx context.Context, _ *noInput) (*response[caller], error) {
	c := control.CallerOf(ctx)
	return respond(caller{Name: c.Name, Role: string(c.Role), Domains: orEmpty(c.Domains)}, nil)
}

type adminAccount struct {
	Address   string   `json:"address"`
	Role      string   `json:"role" enum:"operator,domain-admin,read-only"`
	Domains   []string `json:"domains"`
	TwoFactor bool     `json:"two_factor"`
}

func adminOf(a admin.Admin) adminAccount {
	return adminAccount{Address: a.Address, Role: string(a.Role), Domains: orEmpty(a.Domains), TwoFactor: a.TwoFactor}
}

func (s *Server) listAdmins(ctx context.Context, in *Paging) (*response[page[adminAccount]], error) {
	list, err := call(ctx, s, ops.RoleList, admin.Empty{})
	if err != nil {
		return nil, err
	}
	return pageOf(convert(list, adminOf), *in, func(a adminAccount) string { return a.Address })
}

type token struct {
	Name       string    `json:"name"`
	Role       string    `json:"role" enum:"operator,domain-admin,read-only"`
	Domains    []string  `json:"domains"`
	CreatedAt  time.Time `json:"created_at"`
	CreatedBy  string    `json:"created_by" doc:"A Unix user, an admin's address or a token's name. Empty if it is not known."`
	CreatedVia string    `json:"created_via" doc:"cli, console or api. Empty if it is not known."`
	ExpiresAt  time.Time `json:"expires_at,omitzero" doc:"Absent if the token never expires."`
}

func tokenOf(t admin.Token) token {
	return token{
		Name: t.Name, Role: string(t.Role), Domains: orEmpty(t.Domains), CreatedAt: t.Created, CreatedBy: t.CreatedBy, CreatedVia: t.CreatedVia, ExpiresAt: t.Expires,
	}
}

func (s *Server) listTokens(ctx context.Context, in *Paging) (*response[page[token]], error) {
	list, err := call(ctx, s, ops.TokenList, admin.Empty{})
	if err != nil {
		return nil, err
	}
	return pageOf(convert(list, tokenOf), *in, func(t token) string { return t.Name })
}

type newRole struct {
	Role    string   `json:"role" enum:"operator,domain-admin,read-only"`
	Domains []string `json:"domains,omitempty" doc:"Required for domain-admin, and not allowed otherwise."`
}

func (s *Server) setRole(ctx context.Context, in *addressInput[newRole]) (*response[adminAccount], error) {
	a, err := call(ctx, s, ops.RoleSet, admin.RoleRequest{Address: in.Address, Role: admin.Role(in.Body.Role), Domains: in.Body.Domains})
	return respond(adminOf(a), err)
}

func (s *Server) deleteRole(ctx context.Context, in *addressPath) (*noContent, error) {
	return do(ctx, s, ops.RoleRemove, admin.Name{Name: in.Address})
}
