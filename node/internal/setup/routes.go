package setup

import (
	"cmp"
	"context"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/setupfile"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/routes"
)

func (p *plan) planRoutes(ctx context.Context, list []setupfile.Field[admin.RouteRequest]) {
	lines := make(map[string]int)
	for _, f := range list {
		r, err := routes.Parse(f.Value)
		if err = cmp.Or(err, feature.Routes.Require(p.Directory.Level())); err != nil {
			p.problems.Add(f.Line, "%v", err)
			continue
		}
		if first, ok := lines[r.Name()]; ok {
			p.problems.Add(f.Line, "route %s is also declared on line %d", r.Name(), first)
		}
		lines[r.Name()] = f.Line
		if p.checkRouteDomain(f.Line, r) && !routes.Unchanged(ctx, p.Directory, p.Keys, f.Value) {
			p.planRoute(ctx, f, r)
		}
	}
}

func (p *plan) planRoute(ctx context.Context, f setupfile.Field[admin.RouteRequest], r routing.Route) {
	change := setupfile.Change{Line: f.Line, Action: setupfile.Create, Kind: setupfile.KindRoute, Name: r.Name(), Detail: f.Value.Summary()}
	current, exists := p.Directory.Routes().Get(r.Kind, r.Match)
	if exists {
		change.Action = setupfile.Set
	}
	if p.past.changedByHand(r.Name()) {
		p.skip(f.Line, "route %s was changed by hand, and is left as it is", r.Name())
		return
	}
	if addr := p.canonical(cmp.Or(f.Value.Account, f.Value.To)); r.Kind == routing.Device || p.isLocal(addr.Domain) {
		if current.Account != 0 {
			p.skip(f.Line, "route %s keeps its account, because %s may have a new owner: check that, then use covey route add --replace", r.Name(), addr)
			return
		}
		if _, err := p.Directory.Credentials(ctx, addr); err != nil && !p.created[addr] {
			p.problems.Add(f.Line, "%v", err)
		}
	}
	addStep(p, change, ops.RouteAdd, f.Value)
}

// checkRouteDomain reports whether a route fits the domains that the cluster will have.
func (p *plan) checkRouteDomain(line int, r routing.Route) bool {
	domain := p.Directory.DomainName(cmp.Or(r.Domain, r.Match))
	switch r.Kind {
	case routing.Device, routing.Gateway:
		return true
	case routing.Recipient:
		if p.isLocal(domain) {
			p.problems.Add(line, "%s is hosted here, so it cannot have a recipient route", domain)
		}
		return !p.isLocal(domain)
	}
	return p.requireDomain(line, domain)
}
