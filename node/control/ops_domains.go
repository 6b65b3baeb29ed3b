package control

import (
	"context"
	"slices"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/doctor"
	"github.com/covey-mail/covey/node/internal/domains"
)

func domainOperations(svc *domains.Service) []row {
	return []row{
		newRow(ops.DomainAdd, changesDirectory, byName(noResult(svc.AddDomain)), nil),
		newRow(ops.DomainAddWithOptions, changesDirectory, noResult(svc.AddWithOptions), nil),
		newRow(ops.DomainRemove, changesDirectory, byName(noResult(svc.RemoveDomain)), nil),
		newRow(ops.DomainList, reads, noRequest(svc.Domains), ownDomains),
		newRow(ops.DomainSearch, reads, svc.Search, searchOwnDomains),
		newRow(ops.DomainSet, changesDirectory, noResult(svc.SetOptions), setOwnDomain),
		newRow(ops.DomainLanguage, changesDirectory, noResult(svc.SetLanguage), checking[admin.Done]((*scope).domain, languageDomain)),
		newRow(ops.DomainColleagues, changesDirectory, noResult(svc.SetColleagues), checking[admin.Done]((*scope).domain, colleaguesDomain)),
		newRow(ops.DomainDNS, reads, svc.DomainDNS, checking[admin.DNSAnswer]((*scope).domain, dnsDomain)),
		newRow(ops.KeyList, reads, byName(svc.Keys), ownKeys),
		newRow(ops.KeyImport, changesDirectory, svc.ImportKey, checking[admin.Key]((*scope).domain, keyDomain)),
		newRow(ops.KeyRotate, changesDirectory, byName(svc.RotateKey), checking[admin.Key]((*scope).domain, nameOf)),
		newRow(ops.KeyRemove, changesDirectory, svc.RemoveKey, checking[admin.Key]((*scope).domain, keyDomain)),
		newRow(ops.DiagnoseDomains, reads, svc.DiagnoseDomains, diagnoseOwnDomains),
		newRow(ops.SummarizeDNS, reads, svc.SummarizeDNS, summarizeOwnDNS),
	}
}

func setOwnDomain(ctx context.Context, d *scope, r admin.DomainRequest, op Operation[admin.DomainRequest, admin.Done]) (admin.Done, error) {
	if err := d.domain(ctx, r.Domain); err != nil {
		return admin.Done{}, err
	}
	if settings.DomainOptions().Has(r.Options, isOperatorOnly) {
		return admin.Done{}, errNotAllowed
	}
	return op(ctx, r)
}

// diagnoseOwnDomains limits DiagnoseDomains to a domain admin's domains, and leaves out the nodes' PTR records.
func diagnoseOwnDomains(ctx context.Context, d *scope, r admin.DiagnoseRequest, op Operation[admin.DiagnoseRequest, []admin.DomainReport]) ([]admin.DomainReport, error) {
	r, err := d.narrowDiagnosis(r)
	if err != nil || len(r.Domains) == 0 {
		return []admin.DomainReport{}, err
	}
	list, err := op(ctx, r)
	d.redactReports(list)
	return list, err
}

// summarizeOwnDNS is like diagnoseOwnDomains, for SummarizeDNS.
func summarizeOwnDNS(ctx context.Context, d *scope, r admin.DiagnoseRequest, op Operation[admin.DiagnoseRequest, ops.DNSSummary]) (ops.DNSSummary, error) {
	r, err := d.narrowDiagnosis(r)
	if err != nil || len(r.Domains) == 0 {
		return ops.DNSSummary{}, err
	}
	s, err := op(ctx, r)
	s.Pointers = nil
	d.redactReports(s.Wrong.First)
	d.redactReports(s.Warned.First)
	d.redactReports(s.Failed.First)
	return s, err
}

// narrowDiagnosis limits a request to the scope. If the result names no domain, it must not be run.
func (d *scope) narrowDiagnosis(r admin.DiagnoseRequest) (admin.DiagnoseRequest, error) {
	if slices.ContainsFunc(r.Domains, func(name string) bool { return !d.owns(name) }) {
		return r, errOutside
	}
	if len(r.Domains) == 0 {
		r.Domains = d.domains
	}
	return r, nil
}

func (d *scope) redactReports(list []admin.DomainReport) {
	for i := range list {
		var own doctor.Doctor
		for _, f := range list[i].Findings {
			if f.Check == "dns" {
				own.Add(f.Check, f.Status, d.redact(f.Message), d.redact(f.Fix))
			}
		}
		list[i].Report = own.Report
	}
}

func dnsDomain(r admin.DNSRequest) string { return r.Domain }

func languageDomain(r admin.LanguageRequest) string { return r.Domain }

func colleaguesDomain(r admin.ColleaguesRequest) string { return r.Domain }

func keyDomain(r admin.KeyRequest) string { return r.Domain }

func ownDomains(ctx context.Context, d *scope, r admin.Empty, op Operation[admin.Empty, []admin.Domain]) ([]admin.Domain, error) {
	list, err := op(ctx, r)
	list = slices.DeleteFunc(list, func(domain admin.Domain) bool { return !d.owns(domain.Name) })
	d.hideForeignTargets(list)
	return list, err
}

func searchOwnDomains(ctx context.Context, d *scope, q ops.DomainQuery, op Operation[ops.DomainQuery, ops.DomainPage]) (ops.DomainPage, error) {
	if q.Only == nil {
		q.Only = d.domains
	}
	q.Only = append([]string{}, q.Only...) // not nil, even if the admin's last domain has been removed
	q.Only = slices.DeleteFunc(q.Only, func(name string) bool { return !d.owns(name) })
	page, err := op(ctx, q)
	d.hideForeignTargets(page.Domains)
	return page, err
}

// hideForeignTargets clears the targets of domain aliases that are outside the scope.
func (d *scope) hideForeignTargets(list []admin.Domain) {
	for i := range list {
		if !d.owns(list[i].AliasOf) {
			list[i].AliasOf = ""
		}
	}
}

func ownKeys(ctx context.Context, d *scope, r admin.Name, op Operation[admin.Name, []admin.Key]) ([]admin.Key, error) {
	if r.Name != "" && !d.owns(r.Name) {
		return nil, errOutside
	}
	list, err := op(ctx, r)
	return slices.DeleteFunc(list, func(k admin.Key) bool { return !d.owns(k.Domain) }), err
}
