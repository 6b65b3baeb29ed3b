package setup

import (
	"context"
	"slices"
	"strings"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/setupfile"
	"github.com/covey-mail/covey/node/admin"
)

// roleNames is indexed by directory.Role.
var roleNames = []admin.Role{
	directory.NoRole: "none", directory.Operator: admin.Operator, directory.DomainAdmin: admin.DomainAdmin, directory.ReadOnly: admin.ReadOnly,
}

func (p *plan) planRole(ctx context.Context, a *account) {
	if !a.Role.IsSet() {
		return
	}
	want := directory.Grant{Role: directory.Role(slices.Index(roleNames, a.Role.Value))}
	for _, f := range a.Domains {
		domain := p.Directory.DomainName(f.Value)
		if !p.requireDomain(f.Line, domain) {
			return
		}
		want.Domains = append(want.Domains, domain)
	}
	slices.Sort(want.Domains)
	want.Domains = slices.Compact(want.Domains)

	current := p.Directory.Role(a.current.ID)
	if current.Role == want.Role && slices.Equal(current.Domains, want.Domains) {
		return
	}
	if !a.isNew && !p.grantRoles {
		p.skip(a.Role.Line, "the role of %s stays %s instead of %s, because the account already existed and may have a new owner: check that, then use --grant-roles",
			a.addr, describeGrant(current), describeGrant(want))
		return
	}
	p.validate(ctx, a.Role.Line, func(ctx context.Context) error { return p.Directory.SetRole(ctx, a.current.ID, want) })
	request := admin.RoleRequest{Address: a.addr.String(), Role: a.Role.Value, Domains: want.Domains}
	addStep(p, a.change(setupfile.Set, a.Role.Line, difference("role", describeGrant(current), describeGrant(want))), ops.RoleSet, request)
}

func describeGrant(g directory.Grant) string {
	name := string(roleNames[g.Role])
	if len(g.Domains) == 0 {
		return name
	}
	return name + " of " + strings.Join(g.Domains, ", ")
}
