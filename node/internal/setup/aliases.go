package setup

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/setupfile"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/node/admin"
)

// An alias is an [[alias]] table, with what the directory has at its address.
type alias struct {
	setupfile.Alias
	addr    covey.Address
	current admin.Alias // zero if it does not exist

	visiting, planned bool // the state of the depth-first search in planAlias
}

func (a *alias) exists() bool { return a.current.Address != "" }

func (a *alias) isDomainAlias() bool {
	return a.addr.Local == "" && strings.HasPrefix(a.Targets[0].Value, "@")
}

// isOnlyCatchAll reports whether an alias is a catch-all that does not replace a domain alias. A target
// @domain has the same spelling, but does not depend on it.
func (p *plan) isOnlyCatchAll(a *alias) bool {
	return a.addr.Local == "" && !a.isDomainAlias() && p.aliasOf(a.addr.Domain) == ""
}

func (p *plan) planAliases(ctx context.Context, list []setupfile.Alias) {
	var aliases []*alias
	byAddress := make(map[covey.Address]*alias)
	for _, want := range list {
		if a := p.findAlias(ctx, want); a != nil {
			aliases = append(aliases, a)
			byAddress[a.addr] = a
		}
	}
	// Domain aliases come first, because they make the addresses in their domains valid targets.
	for _, a := range aliases {
		if a.isDomainAlias() {
			p.planAlias(ctx, a, byAddress)
		}
	}
	for _, a := range aliases {
		p.planAlias(ctx, a, byAddress)
	}
	for _, a := range aliases {
		if p.targets[a.addr] != nil {
			p.checkExpansion(a)
		}
	}
}

// findAlias returns nil if the table is invalid, or is not to be applied.
func (p *plan) findAlias(ctx context.Context, want setupfile.Alias) *alias {
	addr, ok := p.declare(want.Address)
	if !ok || len(want.Targets) == 0 {
		return nil
	}
	line := want.Address.Line
	if addr.Local != "" {
		// An existing alias may be another spelling of its account.
		if _, err := p.Directory.Credentials(ctx, addr); err == nil && p.targetsOf(addr) == nil {
			p.problems.Add(line, "%s is an account, so it cannot be an alias", addr)
			return nil
		}
	}
	current, err := p.Control.Alias(ctx, nameOf(addr))
	switch {
	case err != nil && !errors.Is(err, covey.NotFound):
		p.problems.Add(line, "%v", err)
		return nil
	case current.Origin != "":
		p.skip(line, "alias %s comes from SQL or LDAP, and is left as it is", nameOf(addr))
		return nil
	}
	return &alias{Alias: want, addr: addr, current: current}
}

// planAlias plans an alias after those that are its targets, since a target must exist.
func (p *plan) planAlias(ctx context.Context, a *alias, all map[covey.Address]*alias) {
	if a.planned || a.visiting {
		return
	}
	a.visiting = true
	defer func() { a.planned = true }()
	var targets []covey.Address
	usable := true
	for _, f := range a.Targets {
		target := p.canonical(f.Value)
		for _, candidate := range p.candidates(target) {
			if inner := all[candidate]; inner != nil && !p.isOnlyCatchAll(inner) {
				p.planAlias(ctx, inner, all)
			}
		}
		usable = p.checkTarget(ctx, a, target, f.Line) && usable
		targets = append(targets, target)
	}
	if usable {
		p.addAliasStep(ctx, a, targets)
	}
}

func (p *plan) addAliasStep(ctx context.Context, a *alias, targets []covey.Address) {
	request := admin.Alias{Address: nameOf(a.addr), List: a.List.Pointer(), MembersOnly: a.MembersOnly.Pointer()}
	for _, f := range a.Targets {
		request.Targets = append(request.Targets, f.Value) // only a remote server knows whether case matters
	}
	except, exceptChanges := p.planExceptions(ctx, a, targets)
	request.Except = except
	change := setupfile.Change{Line: a.Address.Line, Kind: setupfile.KindAlias, Name: request.Address}
	if !a.exists() {
		change.Action = setupfile.Create
		change.Detail = "targets " + abbreviate(request.Targets)
		if len(except) > 0 {
			change.Detail += "; except " + abbreviate(except)
		}
		p.validate(ctx, change.Line, func(ctx context.Context) error { return p.Control.AddAlias(ctx, request) })
		p.report(change.Line, p.limits.PutAlias(a.addr, targets))
		addStep(p, change, ops.AliasAdd, request)
		p.created[composed(a.addr)] = true
		p.targets[a.addr] = targets
		return
	}
	differences := append(p.aliasDifferences(ctx, a, targets), exceptChanges...)
	if len(differences) == 0 {
		return
	}
	change.Action = setupfile.Set
	change.Detail = strings.Join(differences, "; ")
	p.validate(ctx, change.Line, func(ctx context.Context) error { return p.Control.SetAlias(ctx, request) })
	p.report(change.Line, p.limits.PutAlias(a.addr, targets))
	addStep(p, change, ops.AliasSet, request)
	p.targets[a.addr] = targets
}

func (p *plan) aliasDifferences(ctx context.Context, a *alias, targets []covey.Address) (differences []string) {
	have := make(map[string]bool)
	for _, text := range a.current.Targets {
		// An address that is created again is a new target: the alias still refers to the removed account.
		if target := p.canonical(text); !p.created[composed(target)] {
			have[p.storedName(ctx, target)] = true
		}
	}
	want := make(map[string]bool)
	for _, target := range targets {
		want[p.storedName(ctx, target)] = true
	}
	if added := without(want, have); len(added) > 0 {
		differences = append(differences, "add targets "+abbreviate(added))
	}
	if dropped := without(have, want); len(dropped) > 0 {
		differences = append(differences, "drop targets "+abbreviate(dropped))
	}
	if isList := a.current.List != nil; a.List.IsSet() && a.List.Value != isList {
		differences = append(differences, difference("list", isList, a.List.Value))
	}
	if membersOnly := a.current.MembersOnly != nil; a.MembersOnly.IsSet() && a.MembersOnly.Value != membersOnly {
		differences = append(differences, difference("members_only", membersOnly, a.MembersOnly.Value))
	}
	return differences
}

// without returns the sorted members of a set that another set lacks.
func without(set, other map[string]bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(set)), func(name string) bool { return other[name] })
}

func abbreviate(names []string) string {
	const maxLength = 2000 // bytes
	return textclean.Abbreviate(strings.Join(names, ", "), maxLength)
}
