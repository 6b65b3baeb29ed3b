package domains

import (
	"context"
	"fmt"
	"slices"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/node/admin"
)

// AddWithOptions adds a domain that has the options in a request from the start.
func (s *Service) AddWithOptions(ctx context.Context, r admin.DomainRequest) error {
	texts, err := settings.DomainOptions().Changes(s.cfg.Directory.Level(), r.Options)
	if err != nil {
		return err
	}
	if err := (directory.Options{Directory: s.cfg.Directory}).AddDomain(ctx, r.Domain, texts); err != nil {
		return err
	}
	s.noteUnusablePlan(ctx, r.Domain, texts)
	return nil
}

// SetOptions changes all the options in a request, or none of them.
func (s *Service) SetOptions(ctx context.Context, r admin.DomainRequest) error {
	if !s.cfg.Directory.Local(r.Domain) {
		return errUnknownDomain(r.Domain)
	}
	changes, err := settings.DomainOptions().Changes(s.cfg.Directory.Level(), r.Options)
	if err != nil || len(changes) == 0 {
		return err
	}
	if err := (directory.Options{Directory: s.cfg.Directory}).ChangeDomain(ctx, r.Domain, changes); err != nil {
		return err
	}
	s.noteUnusablePlan(ctx, r.Domain, changes)
	s.noteExceptions(ctx, r.Domain, changes)
	return nil
}

// noteUnusablePlan adds a notice if the changed quotas of a plan are probably a mistake.
func (s *Service) noteUnusablePlan(ctx context.Context, domain string, changes map[string]string) {
	const minQuota = 1 << 20
	if changes[option.TotalQuota] == "" && changes[option.DefaultQuota] == "" {
		return
	}
	plan := directory.Hosting{Directory: s.cfg.Directory}.Plan(domain)
	isTiny := func(quota int64) bool { return quota > 0 && quota < minQuota }
	switch {
	case isTiny(plan.TotalQuota) || isTiny(plan.DefaultQuota):
		notice.Add(ctx, "a quota in the plan of "+domain+" is too small for most mail: did you forget a unit, as in 500M or 2G?")
	case plan.TotalQuota > 0 && plan.DefaultQuota > plan.TotalQuota:
		notice.Add(ctx, "the default quota of "+domain+" exceeds its total quota, so each new account needs a smaller quota")
	}
}

// noteExceptions adds notices about what the changed options do not cover.
func (s *Service) noteExceptions(ctx context.Context, domain string, changes map[string]string) {
	hosting := directory.Hosting{Directory: s.cfg.Directory}
	if changes[option.TotalQuota] != "" {
		if u, err := hosting.Usage(domain); err == nil && u.UnlimitedAccounts > 0 {
			notice.Add(ctx, fmt.Sprintf("the total quota does not limit accounts without a quota, of which %s has %d; give them one with `covey user set --quota`",
				domain, u.UnlimitedAccounts))
		}
	}
	if changes[option.Pending] != option.On {
		return
	}
	family := []string{s.cfg.Directory.DomainName(domain)}
	for i := 0; i < len(family); i++ { // a domain alias can have domain aliases too
		for _, alias := range s.cfg.Directory.DomainAliases(family[i]) {
			if !slices.Contains(family, alias) {
				family = append(family, alias)
			}
		}
	}
	for _, alias := range family[1:] {
		if !hosting.Pending(alias) {
			notice.Add(ctx, fmt.Sprintf("mail for the domain alias %s is still delivered here; if it leaves too, run `covey domain set %[1]s --pending=on`", alias))
		}
	}
}

// addOptions fills in the options of described domains.
func (s *Service) addOptions(list []admin.Domain) {
	table := settings.DomainOptions()
	cluster := settings.Store{Directory: s.cfg.Directory}.Inheritable()
	for i, d := range list {
		own := directory.Options{Directory: s.cfg.Directory}.Domain(d.Name)
		if described := table.Describe(own, cluster); described != nil {
			list[i].Options = &described
		}
	}
}
