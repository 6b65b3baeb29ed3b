package aliases

import (
	"context"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
)

// This file has the operations that change aliases, and those on their members and named senders.

// AddAliasMembers adds targets to an alias, and skips those that it already has.
func (s *Service) AddAliasMembers(ctx context.Context, r admin.Alias) error {
	return s.editAlias(ctx, r, directory.AddTargets)
}

// RemoveAliasMembers removes targets from an alias.
func (s *Service) RemoveAliasMembers(ctx context.Context, r admin.Alias) error {
	return s.editAlias(ctx, r, directory.RemoveTargets)
}

func (s *Service) editAlias(ctx context.Context, r admin.Alias, edit directory.AliasEdit) (err error) {
	c := directory.EditAlias{Edit: edit}
	c.Address, c.Targets, err = parseAlias(r)
	if err != nil {
		return err
	}
	c.Senders, err = parseAddresses(r.Senders)
	if err != nil {
		return err
	}
	if r.Except != nil {
		c.ExceptEdit = directory.ReplaceTargets
		c.Except, err = parseAddresses(r.Except)
		if err != nil {
			return err
		}
	}
	if edit == directory.CreateAlias {
		if err := naming.RejectNewPattern(ctx, s.cfg.Directory, c.Address); err != nil {
			return err
		}
	}
	options := map[directory.AliasOptions]*bool{
		directory.List:         r.List,
		directory.MembersOnly:  r.MembersOnly,
		directory.NamedSenders: r.NamedSenders,
	}
	for option, on := range options {
		if on != nil && *on {
			c.Set |= option
		} else if on != nil {
			c.Clear |= option
		}
	}
	switch {
	case len(c.Senders) > 0 && c.Clear&directory.NamedSenders != 0:
		return covey.Errorf(covey.Invalid, "cannot name senders and turn named senders off at the same time")
	case r.Everyone != nil && *r.Everyone && c.Address.Local == "":
		return covey.Errorf(covey.Invalid, "a catch-all cannot be a list of everyone")
	case r.Everyone != nil:
		s.setEveryone(&c, *r.Everyone)
	case len(c.Targets)+len(c.Senders) == 0 && c.Set|c.Clear == 0 && r.Except == nil:
		return covey.Errorf(covey.Invalid,
			"alias %s has no targets; specify an address, or remove the alias with `covey alias remove`", r.Address)
	}
	return s.cfg.Directory.EditAlias(ctx, c)
}

// setEveryone makes a change add or remove the target that stands for everyone in the alias's domain.
func (s *Service) setEveryone(c *directory.EditAlias, on bool) {
	everyone := covey.Address{Domain: c.Address.Domain}
	keepsTargets := c.Edit == directory.ReplaceTargets && len(c.Targets) == 0
	current, _ := s.cfg.Directory.Alias(c.Address) // the change reports an unknown alias
	switch {
	case on && keepsTargets:
		c.Edit = directory.AddTargets
		c.Targets = []covey.Address{everyone}
	case on:
		c.Targets = append(c.Targets, everyone)
	case keepsTargets && current.Everyone():
		c.Edit = directory.RemoveTargets
		c.Targets = []covey.Address{everyone}
	case c.Address.Local != "":
		c.Targets = slices.DeleteFunc(c.Targets, func(t covey.Address) bool { return t.Local == "" })
	}
}

func parseAddresses(names []string) (list []covey.Address, err error) {
	list = make([]covey.Address, len(names))
	for i, name := range names {
		list[i], err = covey.ParseAddress(name)
		if err != nil {
			return nil, err
		}
	}
	return list, nil
}

// EditSenders returns the operation that adds or removes named senders.
func (s *Service) EditSenders(edit directory.AliasEdit) func(context.Context, admin.SendersRequest) error {
	return func(ctx context.Context, r admin.SendersRequest) (err error) {
		c := directory.EditAlias{Edit: directory.ReplaceTargets, SenderEdit: edit}
		c.Address, err = naming.ParseAlias(r.Address)
		if err != nil {
			return err
		}
		c.Senders, err = parseAddresses(r.Senders)
		if err != nil {
			return err
		}
		if len(c.Senders) == 0 {
			return covey.Errorf(covey.Invalid, "specify the address of at least one sender")
		}
		return s.cfg.Directory.EditAlias(ctx, c)
	}
}

// AliasMembers returns a page of an alias's members. For a domain admin, those in other domains are
// neither listed nor counted, unless they were added as external addresses.
func (s *Service) AliasMembers(ctx context.Context, r admin.MembersRequest) (page admin.Members, err error) {
	dir := s.cfg.Directory
	addr, err := naming.ParseAlias(r.Address)
	if err != nil {
		return page, err
	}
	list, err := dir.AliasMembers(addr)
	if err != nil {
		return page, err
	}
	hidden := s.cfg.HiddenFrom(ctx)
	plain, err := directory.Hosting{Directory: dir}.PlainTargets(addr)
	if err != nil {
		return page, err
	}
	list = slices.DeleteFunc(list, func(m directory.Member) bool { return hidden(m.Address) && !plain[m.Address.Key()] })
	for i, m := range list {
		if hidden(m.Address) { // its name belongs to another customer
			list[i].Account = 0
		}
		if !m.Missing {
			page.Total++
		}
	}
	if r.Search != "" {
		list, err = dir.MatchMembers(list, r.Search)
		if err != nil {
			return page, err
		}
	}
	page.Matches = len(list)
	page.Members = []admin.Member{}
	if r.Limit <= 0 || r.Limit > naming.PageSize {
		r.Limit = naming.PageSize
	}
	list = slices.DeleteFunc(list, func(m directory.Member) bool { return m.Address.String() <= r.After })
	if len(list) > r.Limit {
		list = list[:r.Limit]
		page.Next = list[r.Limit-1].Address.String()
	}
	for _, m := range list {
		name, err := dir.MemberName(m)
		if err != nil {
			return page, err
		}
		page.Members = append(page.Members, admin.Member{
			Address:   naming.Alias(m.Address),
			Name:      name,
			Kind:      s.memberKind(m, addr.Domain, hidden),
			Automatic: m.Automatic,
		})
	}
	return page, nil
}

// memberKind describes a member of an alias in the given domain.
func (s *Service) memberKind(m directory.Member, domain string, hidden func(covey.Address) bool) admin.MemberKind {
	dir := s.cfg.Directory
	pending := directory.Hosting{Directory: dir}.Pending(m.Address.Domain) && m.Address.Domain != dir.DomainName(domain)
	switch {
	case m.Missing:
		return admin.MemberMissing
	case pending, hidden(m.Address):
		return admin.MemberExternal
	case m.Account != 0:
		return admin.MemberAccount
	case dir.Local(m.Address.Domain):
		return admin.MemberAlias
	}
	return admin.MemberExternal
}
