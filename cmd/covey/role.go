package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type roleCmd struct {
	Set    roleSetCmd    `cmd:"" help:"Give an account a role, in place of the one that it has."`
	List   roleListCmd   `cmd:"" help:"List the accounts that have a role."`
	Remove roleRemoveCmd `cmd:"" help:"Remove an account's role."`
}

// grantFlags limit a role to domains.
type grantFlags struct {
	Domain []string `help:"A domain that a domain admin manages. Repeat the flag, or separate domains with commas." placeholder:"DOMAIN"`
}

func (f grantFlags) domains() (list []string) {
	for _, name := range f.Domain {
		list = append(list, strings.TrimSuffix(name, "."))
	}
	return list
}

type roleSetCmd struct {
	dataFlags
	Address string `arg:"" help:"The account's address."`
	Role    string `arg:"" enum:"operator,domain-admin,read-only" help:"The role: operator, domain-admin or read-only."`
	grantFlags
}

func (c *roleSetCmd) Run(ctx context.Context, io stdio) error {
	a, err := call(ctx, c.dataFlags, ops.RoleSet, admin.RoleRequest{Address: c.Address, Role: admin.Role(c.Role), Domains: c.domains()})
	if err == nil && c.JSON {
		return io.json(a)
	}
	return done(io, c.dataFlags, err, a.Address+" now has the role "+string(a.Role))
}

type roleRemoveCmd struct {
	dataFlags
	Address string `arg:"" help:"The account's address."`
}

func (c *roleRemoveCmd) Run(ctx context.Context, io stdio) error {
	_, err := call(ctx, c.dataFlags, ops.RoleRemove, admin.Name{Name: c.Address})
	return done(io, c.dataFlags, err, "role of "+c.Address+" removed")
}

type roleListCmd struct{ dataFlags }

func (c *roleListCmd) Run(ctx context.Context, io stdio) error {
	list, err := call(ctx, c.dataFlags, ops.RoleList, admin.Empty{})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(list)
	}
	rows := make([][]string, len(list))
	for i, a := range list {
		rows[i] = []string{a.Address, string(a.Role), domainsText(a.Role, a.Domains), switchText(a.TwoFactor)}
	}
	return io.table("address role domains two_factor", rows)
}

func domainsText(role admin.Role, domains []string) string {
	if role != admin.DomainAdmin {
		return "all"
	}
	return cmp.Or(strings.Join(domains, ","), "none")
}

type tokenCmd struct {
	Create tokenCreateCmd `cmd:"" help:"Create an API token and print it. It cannot be shown again."`
	List   tokenListCmd   `cmd:"" help:"List API tokens."`
	Revoke tokenRevokeCmd `cmd:"" help:"Revoke an API token."`
}

type tokenCreateCmd struct {
	dataFlags
	Name string `arg:"" help:"A name for the token, which appears in the audit log."`
	Role string `required:"" enum:"operator,domain-admin,read-only" help:"The token's role: operator, domain-admin or read-only." placeholder:"ROLE"`
	grantFlags
	Expires expiryArg `help:"When the token expires: a duration such as 90d, or a time such as 2027-01-31T15:04 (default: never)." placeholder:"WHEN"`
}

// An expiryArg is a timeArg whose duration counts forward from now.
type expiryArg struct{ time.Time }

// UnmarshalText implements encoding.TextUnmarshaler.
func (e *expiryArg) UnmarshalText(b []byte) error {
	var t timeArg
	if string(b) == "never" {
		return nil
	} else if err := t.UnmarshalText(b); err != nil {
		return err
	}
	now := time.Now()
	if e.Time = t.at(now); !e.Equal(t.at(now.Add(time.Hour))) { // it is relative
		e.Time = now.Add(now.Sub(e.Time))
	}
	return nil
}

// Run prints only the token on standard output, so that a script can capture it.
func (c *tokenCreateCmd) Run(ctx context.Context, io stdio) error {
	t, err := call(ctx, c.dataFlags, ops.TokenCreate, admin.TokenRequest{
		Name: c.Name, Role: admin.Role(c.Role), Domains: c.domains(), Expires: c.Expires.Time,
	})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(t)
	}
	_, err = fmt.Fprintln(io.out, t.Secret)
	fmt.Fprintln(io.err, "Store this token now. It cannot be shown again.")
	return err
}

type tokenListCmd struct{ dataFlags }

func (c *tokenListCmd) Run(ctx context.Context, io stdio) error {
	list, err := call(ctx, c.dataFlags, ops.TokenList, admin.Empty{})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(list)
	}
	rows := make([][]string, len(list))
	for i, t := range list {
		expires := t.Expires.Local().Format(time.RFC3339)
		if t.Expires.IsZero() {
			expires = "never"
		} else if t.Expired {
			expires += " (expired)"
		}
		creator := "unknown"
		if t.CreatedVia != "" {
			creator = strings.TrimSpace(t.CreatedBy + " (" + t.CreatedVia + ")")
		}
		rows[i] = []string{t.Name, string(t.Role), domainsText(t.Role, t.Domains), t.Created.Local().Format(time.RFC3339), expires, creator}
	}
	return io.table("name role domains created expires creator", rows)
}

type tokenRevokeCmd struct {
	dataFlags
	Name string `arg:"" help:"The token's name."`
}

func (c *tokenRevokeCmd) Run(ctx context.Context, io stdio) error {
	_, err := call(ctx, c.dataFlags, ops.TokenRevoke, admin.Name{Name: c.Name})
	return done(io, c.dataFlags, err, "token "+c.Name+" revoked")
}
