package aliases

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
)

// AddAlias creates an alias. An address of the form @domain is a catch-all.
func (s *Service) AddAlias(ctx context.Context, r admin.Alias) error {
	return s.editAlias(ctx, r, directory.CreateAlias)
}

// SetAlias replaces the targets of an existing alias, changes its options, or both.
func (s *Service) SetAlias(ctx context.Context, r admin.Alias) error {
	return s.editAlias(ctx, r, directory.ReplaceTargets)
}

// RemoveAlias removes an alias.
func (s *Service) RemoveAlias(ctx context.Context, name string) (admin.Removed, error) {
	addr, err := naming.ParseAlias(name)
	if err != nil {
		return admin.Removed{}, err
	}
	if err := s.cfg.Directory.RemoveAlias(ctx, addr); err != nil {
		return admin.Removed{}, err
	}
	external := s.cfg.LookupExternal(ctx, addr)
	return admin.Removed{Outside: external.There && len(external.Targets) > 0}, nil
}

// Alias returns one alias.
func (s *Service) Alias(_ context.Context, name string) (admin.Alias, error) {
	addr, err := naming.ParseAlias(name)
	if err != nil {
		return admin.Alias{}, err
	}
	a, err := s.cfg.Directory.Alias(addr)
	if err != nil {
		return admin.Alias{}, err
	}
	return s.describeAlias(a)
}

// Aliases returns a page of aliases.
func (s *Service) Aliases(ctx context.Context, p admin.Page) ([]admin.Alias, error) {
	page, err := naming.DirectoryPage(s.cfg.Directory, p)
	if err != nil {
		return nil, err
	}
	list := []admin.Alias{}
	limit := page.Limit
	var describeErr error
	err = s.eachAlias(ctx, page, func(a directory.Alias) bool {
		alias, err := s.describeAlias(a)
		switch {
		case err == nil:
			list = append(list, alias)
		case !errors.Is(err, covey.NotFound): // removed meanwhile
			describeErr = err
		}
		return len(list) < limit && describeErr == nil
	})
	return list, cmp.Or(err, describeErr)
}

// AliasesTo returns the aliases that have the address as a target. For an account, that includes
// targets with a +detail or in a domain alias, but none that stand for a previous owner of the address.
func (s *Service) AliasesTo(ctx context.Context, name string) ([]admin.Alias, error) {
	to, err := covey.ParseAddress(name)
	if err != nil {
		return nil, err
	}
	to = to.Key()
	to.Domain = s.cfg.Directory.DomainName(to.Domain)
	owner, err := s.cfg.Directory.Lookup(ctx, to)
	if err != nil && !errors.Is(err, covey.NotFound) {
		return nil, err
	}
	matches := func(t directory.Target) bool {
		if owner.ID != 0 {
			return t.Account == owner.ID && !t.Missing
		}
		return t.Address == to && !t.Reassigned
	}
	candidates, err := directory.AliasIndex{Directory: s.cfg.Directory}.Candidates(to)
	if err != nil {
		return nil, err
	}
	list := []admin.Alias{}
	for _, addr := range candidates {
		a, err := s.cfg.Directory.Alias(addr)
		if errors.Is(err, covey.NotFound) { // removed meanwhile
			continue
		}
		if err != nil {
			return nil, err
		}
		targets, err := s.cfg.Directory.AliasTargets(a.Address)
		if err != nil && !errors.Is(err, covey.NotFound) {
			return nil, err
		}
		if slices.ContainsFunc(targets, matches) {
			alias := s.describeTargets(a, targets)
			alias.Removed = removedTargets(targets)
			alias.Matching = editableTargets(slices.DeleteFunc(targets, func(t directory.Target) bool { return !matches(t) }))
			list = append(list, alias)
		}
	}
	return list, nil
}

// eachAlias calls fn for each alias, starting at the given page, until fn returns false.
func (s *Service) eachAlias(ctx context.Context, page directory.Page, fn func(directory.Alias) bool) error {
	page.Limit = cmp.Or(page.Limit, directory.MaxPage)
	for ctx.Err() == nil {
		list, err := s.cfg.Directory.Aliases(page)
		if err != nil {
			return err
		}
		for _, a := range list {
			if !fn(a) {
				return nil
			}
			page.After = a.Address
		}
		if len(list) < page.Limit {
			return nil
		}
	}
	return ctx.Err()
}

// describeAlias converts an alias to an admin.Alias and marks its missing targets.
func (s *Service) describeAlias(a directory.Alias) (admin.Alias, error) {
	targets, err := s.cfg.Directory.AliasTargets(a.Address)
	if err != nil {
		return admin.Alias{}, err
	}
	alias := s.describeTargets(a, targets)
	exceptions, err := s.cfg.Directory.AliasExceptions(a.Address)
	if err != nil {
		return admin.Alias{}, err
	}
	for _, t := range exceptions {
		if !t.Missing {
			alias.Except = append(alias.Except, t.Address.String())
		}
	}
	slices.Sort(alias.Except)
	senders, err := s.cfg.Directory.AliasSenders(a.Address)
	if len(senders) > 0 {
		alias.Senders = editableTargets(senders)
		alias.MissingSenders = missingTargets(senders)
	}
	return alias, err
}

func (s *Service) describeTargets(a directory.Alias, targets []directory.Target) admin.Alias {
	alias := admin.Alias{
		Address: naming.Alias(a.Address),
		Origin:  naming.Origin(a.Origin),
		Targets: editableTargets(targets),
	}
	alias.Missing = missingTargets(targets)
	if a.Options&directory.List != 0 {
		alias.List = new(true)
	}
	if a.Options&directory.MembersOnly != 0 {
		alias.MembersOnly = new(true)
	}
	if a.Options&directory.NamedSenders != 0 {
		alias.NamedSenders = new(true)
	}
	if a.Everyone() {
		alias.Everyone = new(true)
	}
	if err := s.cfg.Directory.CheckAlias(a); err != nil {
		alias.Problem = err.Error()
	}
	return alias
}

func parseAlias(r admin.Alias) (covey.Address, []covey.Address, error) {
	addr, err := naming.ParseAlias(r.Address)
	if err != nil {
		return addr, nil, err
	}
	targets := make([]covey.Address, len(r.Targets))
	for i, t := range r.Targets {
		parse := covey.ParseAddress
		if addr.Local == "" || strings.HasPrefix(t, "@") { // another domain for a catch-all, and otherwise everyone
			parse = naming.ParseAlias
		}
		targets[i], err = parse(t)
		if err != nil {
			return addr, nil, err
		}
	}
	return addr, targets, nil
}
