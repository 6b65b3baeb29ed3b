package doctor

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/outbound/publish"
)

// dnsCheckTimeout limits the lookups for one domain.
const dnsCheckTimeout = time.Minute

// CheckDNS checks the records of the named domains, or of all domains. If there are many and none is
// named, it checks them for a limited time, and reports counts and examples.
func (d *Doctor) CheckDNS(ctx context.Context, client *admin.Client, domains []string) {
	if d.Status == nil {
		d.checkDNSWithoutNode(ctx, domains)
		return
	}
	d.checkClientHostname(ctx, client)
	if len(domains) == 0 {
		list, err := ops.DomainList.Call(ctx, client, admin.Empty{})
		if err != nil {
			d.Add("dns", admin.FindingProblem, "cannot list the domains: "+err.Error(), "see `covey status`")
		} else {
			d.CheckDomainCount(len(list))
		}
		for _, domain := range list {
			domains = append(domains, domain.Name)
		}
		if len(domains) > maxDetailedDomains {
			pass := func(ctx context.Context) (ops.DNSSummary, error) {
				return ops.SummarizeDNS.Call(ctx, client, admin.DiagnoseRequest{})
			}
			domains = d.summarizeDNS(ctx, pass, domains)
		}
	}
	for _, domain := range domains {
		ctx, cancel := context.WithTimeout(ctx, dnsCheckTimeout)
		a, err := ops.DomainDNS.Call(ctx, client, admin.DNSRequest{Domain: domain, Check: true})
		cancel()
		if err != nil {
			d.Add("dns", admin.FindingProblem, fmt.Sprintf("cannot check %s: %v", domain, err), "try `covey domain dns "+domain+" --check`")
			continue
		}
		for _, note := range a.Notes {
			d.Add("dns", admin.FindingWarning, note, "")
		}
		if !d.CheckRecords(domain, a) {
			d.Add("dns", admin.FindingSkipped, "no further domains were checked, because DNS lookups fail", "")
			d.Add("ptr", admin.FindingSkipped, "DNS lookups fail", "")
			return
		}
		d.checkHostSPF(a.Optional)
	}
	if !slices.ContainsFunc(d.Report.Findings, func(f admin.Finding) bool { return f.Check == "ptr" }) {
		d.checkDNSWithoutNode(ctx, nil) // the node does not know its public address
	}
}

// checkClientHostname reports a cluster whose mail clients are each told to use a single node.
func (d *Doctor) checkClientHostname(ctx context.Context, client *admin.Client) {
	if len(d.Status.Peers) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, dnsCheckTimeout)
	defer cancel()
	switch s, err := ops.ClusterSet.Call(ctx, client, admin.Settings{}); {
	case err != nil:
		d.Add("dns", admin.FindingSkipped, "cannot read the client host name: "+err.Error(), "")
	case s.ClientHostname != nil && *s.ClientHostname == "":
		d.Add("dns", admin.FindingWarning, "the cluster has no client host name, so a mail client may be set up for a single node and stop working when that node is down",
			"publish a name that resolves to all nodes, and run `covey cluster set --client-hostname NAME`")
	}
}

// CheckDomainCount reports a cluster that has no domains.
func (d *Doctor) CheckDomainCount(n int) {
	if n == 0 {
		d.addCoded("dns", admin.FindingProblem, admin.CodeNoDomain, "there is no domain, so no mail is accepted", "covey domain add DOMAIN")
	}
}

// CheckRecords reports the checked records of a domain. It returns false if every lookup failed.
func (d *Doctor) CheckRecords(domain string, a admin.DNSAnswer) bool {
	if a.Activation != nil {
		d.addPending(domain, a)
		return true
	}
	if !d.addRecords(domain, a.Records) {
		return false
	}
	// A domain may have its calendars elsewhere, or none, and only the operator can publish the records of
	// host names, so neither causes a warning about the domain.
	missing := slices.DeleteFunc(slices.Clone(a.Optional), func(r admin.DNSRecord) bool {
		return *r.OK || r.Purpose == string(publish.DAV) || r.Purpose == string(publish.EHLO)
	})
	if len(missing) > 0 {
		d.Add("dns", admin.FindingWarning, fmt.Sprintf("%s has %s to publish or fix, for MTA-STS or automatic client setup", domain, textclean.Plural(len(missing), "optional record")),
			"see `covey domain dns "+domain+" --check`")
	}
	return true
}

// addPending reports a pending domain, whose records are expected to lead elsewhere. Those of the nodes
// must be correct anyway.
func (d *Doctor) addPending(domain string, a admin.DNSAnswer) {
	if a.Activation.MX {
		d.Add("dns", admin.FindingWarning, a.Activation.Message, "see `covey domain dns "+domain+" --check`")
	} else {
		d.Add("dns", admin.FindingOK, a.Activation.Message, "")
	}
	d.addRecords(domain, slices.DeleteFunc(slices.Clone(a.Records), func(r admin.DNSRecord) bool { return r.Purpose != string(publish.PTR) }))
}

// checkHostSPF reports the SPF records of the nodes' host names. The findings do not name the domain, so
// each appears once.
func (d *Doctor) checkHostSPF(optional []admin.DNSRecord) {
	for _, r := range optional {
		if r.Purpose == string(publish.EHLO) && !*r.OK && !r.Unknown {
			d.Add("dns", admin.FindingWarning, "the host name "+r.Name+" has no SPF record that authorizes it, so its bounces and vacation replies may be treated as spam", r.ZoneLine())
		}
	}
}

// addRecords reports checked records. It returns false if every lookup failed.
func (d *Doctor) addRecords(domain string, records []admin.DNSRecord) (answered bool) {
	var good []string
	for _, r := range records {
		check := "dns"
		if r.Purpose == string(publish.PTR) {
			check = "ptr"
		}
		subject := fmt.Sprintf("%s record of %s", r.Purpose, r.Name)
		switch answered = answered || !r.Unknown || r.NoAddress; {
		case r.NoAddress:
			d.Add(check, admin.FindingWarning, subject+" "+r.ToDo, "make sure that the record authorizes the public address of every node")
		case r.Unknown:
			d.Add(check, admin.FindingProblem, subject+": "+r.ToDo, "make sure that the DNS servers in [outbound] resolver or /etc/resolv.conf respond")
		case r.OK != nil && !*r.OK:
			d.Add(check, admin.FindingProblem, subject+": "+r.ToDo, r.ZoneLine())
		case check == "ptr":
			d.Add(check, admin.FindingOK, subject+" is correct", "")
		case !slices.Contains(good, r.Purpose):
			good = append(good, r.Purpose)
		}
	}
	for _, r := range records {
		if r.ToDo != "" {
			good = slices.DeleteFunc(good, func(purpose string) bool { return purpose == r.Purpose })
		}
	}
	if len(good) > 0 {
		d.Add("dns", admin.FindingOK, fmt.Sprintf("%s has correct records: %s", domain, strings.Join(good, ", ")), "")
	}
	return answered
}

// checkDNSWithoutNode checks what follows from the configuration alone. The host's addresses are
// taken from DNS, and the DKIM keys are not available.
func (d *Doctor) checkDNSWithoutNode(ctx context.Context, domains []string) {
	ctx, cancel := context.WithTimeout(ctx, dnsCheckTimeout)
	defer cancel()
	if d.Status == nil {
		d.Add("dns", admin.FindingSkipped, "while the node is down, DKIM is not checked, and domains are checked only if you name them with --domain", "")
	}
	host := publish.Host{Name: d.Host.Name}
	var resolved []netip.Addr
	resolver, err := d.Host.Resolver()
	if err == nil {
		resolved, err = resolver.Addrs(ctx, host.Name)
	}
	for _, a := range resolved {
		if mx.Public(a) || slices.ContainsFunc(d.Host.Allow, func(p netip.Prefix) bool { return p.Contains(a) }) {
			host.Addrs = append(host.Addrs, a)
		}
	}
	switch {
	case err != nil:
		d.Add("dns", admin.FindingProblem, fmt.Sprintf("cannot look up %s: %v", host.Name, err), "check [node] hostname, and the DNS servers in [outbound] resolver or /etc/resolv.conf")
		d.Add("ptr", admin.FindingSkipped, "the host's public address is unknown", "")
		return
	case len(resolved) == 0:
		d.Add("dns", admin.FindingProblem, host.Name+" has no A or AAAA record", "publish one with this host's public address, or correct [node] hostname")
		d.Add("ptr", admin.FindingSkipped, "the host's public address is unknown", "")
	case len(host.Addrs) == 0: // only a warning, because other resolvers may get another answer
		d.Add("dns", admin.FindingWarning, publish.WhyNoAddress(host.Name, resolved),
			"other servers need the public address; if they already get it, set [outbound] resolver to a DNS server that gives the same answer")
		d.Add("ptr", admin.FindingSkipped, "the host's public address is unknown", "")
	case d.Host.Smarthost != "":
		d.Add("ptr", admin.FindingSkipped, "no PTR record is needed, because mail is sent through a smarthost", "")
	}
	check := func(domain string, wanted func(publish.Purpose) bool) {
		plan := publish.Plan{Domain: domain, Hosts: []publish.Host{host}, Smarthost: d.Host.Smarthost}
		records := slices.DeleteFunc(publish.Records(plan), func(r publish.Record) bool { return !wanted(r.Purpose) })
		var checked []admin.DNSRecord
		for i, advice := range publish.Check(ctx, resolver, plan, records) {
			r := records[i]
			checked = append(checked, admin.DNSRecord{
				Purpose: string(r.Purpose), Name: r.Name, Type: r.Type, Data: r.Data, OK: new(advice.Text == ""), ToDo: advice.Text,
				Unknown: advice.Unknown, NoAddress: advice.NoAddress,
			})
		}
		d.addRecords(domain, checked)
	}
	check(host.Name, func(p publish.Purpose) bool { return p == publish.PTR })
	for _, domain := range domains {
		name, err := mx.ASCII(domain)
		if err != nil {
			d.Add("dns", admin.FindingProblem, err.Error(), "correct --domain")
			continue
		}
		check(name, func(p publish.Purpose) bool { return p == publish.MX || p == publish.SPF || p == publish.DMARC })
	}
}
