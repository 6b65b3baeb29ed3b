package control

import (
	"context"
	"slices"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/doctor"
	"github.com/covey-mail/covey/node/internal/domains"
)

func domainOperations(svc *domains.Service) []row {
	return []row{
		newRow(ops.DomainAdd, changesDirectory, byName(noResult(svc.AddDomain)), nil),
		newRow(ops.DomainRemove, changesDirectory, byName(noResult(svc.RemoveDomain)), nil),
		newRow(ops.DomainList, reads, noRequest(svc.Domains), ownDomains),
		newRow(ops.DomainLanguage, changesDirectory, noResult(svc.SetLanguage), checking[admin.Done]((*scope).domain, languageDomain)),
		newRow(ops.DomainColleagues, changesDirectory, noResult(svc.SetColleagues), checking[admin.Done]((*scope).domain, colleaguesDomain)),
		newRow(ops.DomainDNS, reads, svc.DomainDNS, checking[admin.DNSAnswer]((*scope).domain, dnsDomain)),
		newRow(ops.KeyList, reads, byName(svc.Keys), ownKeys),
		newRow(ops.KeyImport, changesDirectory, svc.ImportKey, checking[admin.Key]((*scope).domain, keyDomain)),
		newRow(ops.KeyRotate, changesDirectory, byName(svc.RotateKey), checking[admin.Key]((*scope).domain, nameOf)),
		newRow(ops.KeyRemove, changesDirectory, svc.RemoveKey, checking[admin.Key]((*scope).domain, keyDomain)),
		newRow(ops.DiagnoseDomains, reads, svc.DiagnoseDomains, diagnoseOwnDomains),
	}
}

// diagnoseOwnDomains limits DiagnoseDomains to a domain admin's domains, and leaves out the nodes' PTR records.
func diagnoseOwnDomains(ctx context.Context, d *scope, r admin.DiagnoseRequest, op Operation[admin.DiagnoseRequest, []admin.DomainReport]) ([]admin.DomainReport, error) {
	if slices.ContainsFunc(r.Domains, func(name string) bool { return !d.owns(name) }) {
		return nil, errOutside
	}
	if len(r.Domains) == 0 {
		r.Domains = d.domains
		if len(r.Domains) == 0 {
			return []admin.DomainReport{}, nil
		}
	}
	list, err := op(ctx, r)
	for i := range list {
		var own doctor.Doctor
		for _, f := range list[i].Findings {
			if f.Check == "dns" {
				own.Add(f.Check, f.Status, d.redact(f.Message), d.redact(f.Fix))
			}
		}
		list[i].Report = own.Report
	}
	return list, err
}

func dnsDomain(r admin.DNSRequest) string { return r.Domain }

func languageDomain(r admin.LanguageRequest) string { return r.Domain }

func colleaguesDomain(r admin.ColleaguesRequest) string { return r.Domain }

func keyDomain(r admin.KeyRequest) string { return r.Domain }

func ownDomains(ctx context.Context, d *scope, r admin.Empty, op Operation[admin.Empty, []admin.Domain]) ([]admin.Domain, error) {
	list, err := op(ctx, r)
	list = slices.DeleteFunc(list, func(domain admin.Domain) bool { return !d.owns(domain.Name) })
	for i := range list {
		if !d.owns(list[i].AliasOf) {
			list[i].AliasOf = ""
		}
	}
	return list, err
}

func ownKeys(ctx context.Context, d *scope, r admin.Name, op Operation[admin.Name, []admin.Key]) ([]admin.Key, error) {
	if r.Name != "" && !d.owns(r.Name) {
		return nil, errOutside
	}
	list, err := op(ctx, r)
	return slices.DeleteFunc(list, func(k admin.Key) bool { return !d.owns(k.Domain) }), err
}
