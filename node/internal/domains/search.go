package domains

import (
	"context"
	"slices"
	"strings"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
)

// Search returns a page of domains.
func (s *Service) Search(ctx context.Context, q ops.DomainQuery) (ops.DomainPage, error) {
	index := directory.DomainIndex{Directory: s.cfg.Directory}
	page := ops.DomainPage{Names: s.matching(q)}
	start, found := slices.BinarySearch(page.Names, q.After)
	if found {
		start++
	}
	for _, name := range page.Names[start:] {
		if len(page.Domains) >= q.Limit {
			page.More = true
			break
		}
		if d, ok := index.Lookup(name); ok {
			page.Domains = append(page.Domains, s.describe(d))
		}
	}
	s.addOptions(page.Domains)
	var measured []*admin.Domain
	for i, d := range page.Domains {
		if q.Usage || q.HostedUsage && (settings.DomainSummary{Domain: d}).Hosted() {
			measured = append(measured, &page.Domains[i])
		}
	}
	if measured == nil {
		return page, nil
	}
	return page, s.cfg.Measure(ctx, measured)
}

func (s *Service) matching(q ops.DomainQuery) (matches []string) {
	names := naming.LocalDomains(s.cfg.Directory, q.Only)
	if q.Contains == "" && !q.TwoFactor {
		return names
	}
	if q.TwoFactor && q.Only == nil {
		names = directory.DomainIndex{Directory: s.cfg.Directory}.RequiringTwoFactor()
	}
	for _, name := range names {
		if q.TwoFactor && !s.cfg.Directory.DomainRequiresTwoFactor(name) {
			continue
		}
		if strings.Contains(name, q.Contains) {
			matches = append(matches, name)
		}
	}
	return matches
}
