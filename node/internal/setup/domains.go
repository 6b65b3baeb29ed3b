package setup

import (
	"cmp"
	"context"
	"strings"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/setupfile"
	"github.com/covey-mail/covey/node/admin"
)

func (p *plan) planDomains(ctx context.Context, list []setupfile.Domain) {
	existing := len(directory.DomainIndex{Directory: p.Directory}.Names())
	lines := make(map[string]int)
	for _, d := range list {
		name := p.Directory.DomainName(d.Name.Value)
		line := d.Name.Line
		if first, ok := lines[name]; ok {
			p.problems.Add(line, "domain %s is also declared on line %d", d.Name.Value, first)
			continue
		}
		lines[name] = line
		if p.past.changedByHand(name) {
			p.skip(line, "domain %s was changed by hand, and is left as it is", name)
			continue
		}
		if !p.Directory.Local(name) {
			p.newDomains[name] = true
			p.planNewDomain(line, name, d.Options)
		}
		if existing+len(p.newDomains) > directory.MaxDomains {
			p.problems.Add(line, "a cluster can have at most %d domains", directory.MaxDomains)
		}
		p.planTwoFactor(ctx, name, d.RequireTwoFactor)
		p.planLanguage(ctx, name, d.Language)
		p.planColleagues(ctx, name, d.Colleagues)
		p.planDomainOptions(name, d.Options)
	}
}

func (p *plan) planTwoFactor(ctx context.Context, domain string, want setupfile.Field[bool]) {
	current := p.Directory.DomainRequiresTwoFactor(domain)
	if !want.IsSet() || want.Value == current {
		return
	}
	request := admin.RequireRequest{Domain: domain, TwoFactor: want.Value}
	p.validate(ctx, want.Line, func(ctx context.Context) error { return p.Control.RequireTwoFactor(ctx, request) })
	detail := difference("require_two_factor", current, want.Value)
	addStep(p, setupfile.Change{Line: want.Line, Action: setupfile.Set, Kind: setupfile.KindDomain, Name: domain, Detail: detail}, ops.DomainRequire, request)
}

func (p *plan) planLanguage(ctx context.Context, domain string, want setupfile.Field[string]) {
	languages := p.Directory.Languages()
	current := cmp.Or(languages.Of(domain), "en")
	tag := strings.ToLower(want.Value)
	if !want.IsSet() || tag == current {
		return
	}
	p.validate(ctx, want.Line, func(ctx context.Context) error { return languages.Set(ctx, domain, tag) })
	change := setupfile.Change{Line: want.Line, Action: setupfile.Set, Kind: setupfile.KindDomain, Name: domain, Detail: difference("language", current, tag)}
	addStep(p, change, ops.DomainLanguage, admin.LanguageRequest{Domain: domain, Language: tag})
}

func (p *plan) planColleagues(ctx context.Context, domain string, want setupfile.Field[bool]) {
	calendars := directory.CalendarsOf(p.Directory)
	current := calendars.ColleaguesSetting(domain)
	if !want.IsSet() || want.Value == current {
		return
	}
	p.validate(ctx, want.Line, func(ctx context.Context) error {
		return calendars.SetColleagues(ctx, directory.SetColleagues{Domain: domain, On: want.Value})
	})
	change := setupfile.Change{Line: want.Line, Action: setupfile.Set, Kind: setupfile.KindDomain, Name: domain, Detail: difference("colleagues", current, want.Value)}
	addStep(p, change, ops.DomainColleagues, admin.ColleaguesRequest{Domain: domain, Colleagues: want.Value})
}

// isLocal reports whether a domain exists or is about to be created.
func (p *plan) isLocal(domain string) bool { return p.newDomains[domain] || p.Directory.Local(domain) }

// requireDomain is isLocal, and records why the entry on a line cannot be applied if that is false.
func (p *plan) requireDomain(line int, domain string) bool {
	switch {
	case p.isLocal(domain):
		return true
	case p.past.changedByHand(domain):
		p.skip(line, "domain %s was removed by hand", domain)
	default:
		p.problems.Add(line, "domain %s does not exist: declare it in a [[domain]] table", domain)
	}
	return false
}
