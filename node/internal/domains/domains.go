package domains

import (
	"context"
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/dnscheck"
)

// AddDomain adds a domain to accept mail for.
func (s *Service) AddDomain(ctx context.Context, name string) error {
	return s.cfg.Directory.AddDomain(ctx, name)
}

// RemoveDomain removes a domain that has no accounts or aliases.
func (s *Service) RemoveDomain(ctx context.Context, name string) error {
	stored := s.cfg.Directory.DomainName(name)
	err := s.cfg.Directory.RemoveDomain(ctx, name)
	if err == nil {
		s.reportBroken(ctx, stored)
	}
	if errors.Is(err, covey.NotFound) {
		err = errUnknownDomain(name)
	}
	return err
}

// SetColleagues sets whether a domain's users are colleagues.
func (s *Service) SetColleagues(ctx context.Context, r admin.ColleaguesRequest) error {
	return directory.CalendarsOf(s.cfg.Directory).SetColleagues(ctx, directory.SetColleagues{Domain: r.Domain, On: r.Colleagues})
}

// SetLanguage sets a domain's default language.
func (s *Service) SetLanguage(ctx context.Context, r admin.LanguageRequest) error {
	return s.cfg.Directory.Languages().Set(ctx, r.Domain, r.Language)
}

// Domains returns all domains.
func (s *Service) Domains(context.Context) []admin.Domain {
	list := []admin.Domain{}
	for _, d := range s.cfg.Directory.Domains() {
		list = append(list, s.describe(d))
	}
	s.addOptions(list)
	return list
}

func (s *Service) describe(d directory.Domain) admin.Domain {
	return admin.Domain{
		Name:             d.Name,
		Accounts:         int(d.Accounts),
		Aliases:          int(d.Aliases),
		AliasOf:          s.cfg.Directory.AliasOf(d.Name),
		RequireTwoFactor: s.cfg.Directory.DomainRequiresTwoFactor(d.Name),
		Language:         s.cfg.Directory.Languages().Of(d.Name),
		Colleagues:       directory.CalendarsOf(s.cfg.Directory).ColleaguesSetting(d.Name),
	}
}

// DomainName returns a domain's name in the form in which Domains lists it.
func (s *Service) DomainName(name string) string { return s.cfg.Directory.DomainName(name) }

func errUnknownDomain(name string) error {
	return covey.Errorf(covey.NotFound, "unknown domain %s: see `covey domain list`", name)
}

// DomainDNS returns the DNS records that a domain needs. With r.Check, it also compares them with
// the published records.
func (s *Service) DomainDNS(ctx context.Context, r admin.DNSRequest) (a admin.DNSAnswer, err error) {
	if !s.cfg.Directory.Local(r.Domain) {
		return admin.DNSAnswer{Records: []admin.DNSRecord{}, Notes: []string{}}, errUnknownDomain(r.Domain)
	}
	a, err = s.cfg.DNS.Records(ctx, r)
	if err == nil && !s.cfg.SeesInternals(ctx) {
		a = dnscheck.WithoutNodeDetails(a)
	}
	return a, err
}

// DiagnoseDomains reports the DNS records that need fixing. It checks the domains with the oldest
// results for a limited time, so a cluster with many domains needs several calls to check them all.
// A call of DomainDNS with Check also updates the result for its domain.
func (s *Service) DiagnoseDomains(ctx context.Context, r admin.DiagnoseRequest) ([]admin.DomainReport, error) {
	return s.cfg.DNS.Reports(ctx, r), nil
}

// SummarizeDNS is like DiagnoseDomains, but counts the results and returns only examples.
func (s *Service) SummarizeDNS(ctx context.Context, r admin.DiagnoseRequest) (ops.DNSSummary, error) {
	return s.cfg.DNS.Summary(ctx, r), nil
}
