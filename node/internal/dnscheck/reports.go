package dnscheck

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/doctor"
	"github.com/covey-mail/covey/node/internal/naming"
	"github.com/covey-mail/covey/outbound/publish"
)

// Limits on the DNS lookups of Reports.
const (
	reportTTL        = 5 * time.Minute
	checkBudget      = time.Second     // no further domain is started after this time
	checkTimeout     = 4 * time.Second // for one domain
	maxDomainLookups = 8               // concurrent domains
	maxPassDomains   = 100             // domains per call; bounds the CPU time when DNS answers at once
)

// reportCache caches the result of the last check of each domain. The zero value is ready to use.
type reportCache struct {
	mu       sync.Mutex // guards byDomain
	byDomain map[string]cachedReport
}

type cachedReport struct {
	admin.DomainReport
	pending bool // the domain was pending, so its records were not required
}

// store keeps what is wrong with a domain's checked records. Admins of every role read the result.
func (c *reportCache) store(domain string, a admin.DNSAnswer) {
	// A record that could not be looked up may be correct, so it does not count as one to fix.
	a = WithoutNodeDetails(a)
	all := len(a.Records)
	a.Records = slices.DeleteFunc(a.Records, func(r admin.DNSRecord) bool { return r.Unknown && !r.NoAddress && r.Purpose != string(publish.PTR) })
	var d doctor.Doctor
	answered := d.CheckRecords(domain, a)
	wrong := slices.ContainsFunc(d.Report.Findings, func(f admin.Finding) bool { return f.Check == "dns" && f.Status == admin.FindingProblem })
	d.Report.Findings = slices.DeleteFunc(d.Report.Findings, func(f admin.Finding) bool { return f.Status == admin.FindingOK })
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byDomain == nil {
		c.byDomain = make(map[string]cachedReport)
	}
	pending := a.Activation != nil
	failed := !answered || len(a.Records) < all && !wrong && !pending
	c.byDomain[domain] = cachedReport{admin.DomainReport{Report: d.Report, Domain: domain, Checked: time.Now(), Failed: failed}, pending}
}

func (c *reportCache) load(domain string) (cachedReport, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r, ok := c.byDomain[domain]
	return r, ok
}

// prune forgets the results of removed domains, once there are more results than domains.
func (c *reportCache) prune(sorted []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.byDomain) <= len(sorted) {
		return
	}
	for name := range c.byDomain {
		if _, local := slices.BinarySearch(sorted, name); !local {
			delete(c.byDomain, name)
		}
	}
}

// report returns a domain's cached result, unless the domain has since been removed, added again,
// activated or made pending.
func (c *Checker) report(domain string) admin.DomainReport {
	if r, ok := c.cache.load(domain); ok {
		d, local := directory.DomainIndex{Directory: c.cfg.Directory}.Lookup(domain)
		pending := directory.Hosting{Directory: c.cfg.Directory}.Pending(domain)
		if local && !r.Checked.Before(d.Created) && r.pending == pending {
			return r.DomainReport
		}
	}
	return admin.DomainReport{Domain: domain}
}

// Reports returns the cached result for each domain. Unless r.Cached is set, it first checks the
// domains with the oldest results, for a limited time.
func (c *Checker) Reports(ctx context.Context, r admin.DiagnoseRequest) []admin.DomainReport {
	domains := c.selected(r)
	if !r.Cached {
		c.refresh(ctx, domains)
	}
	list := make([]admin.DomainReport, len(domains))
	for i, name := range domains {
		list[i] = c.report(name)
	}
	return list
}

func (c *Checker) selected(r admin.DiagnoseRequest) []string {
	if len(r.Domains) == 0 {
		r.Domains = nil
	}
	return naming.LocalDomains(c.cfg.Directory, r.Domains)
}

// oldest returns up to maxPassDomains results that are missing or have expired, oldest first.
func oldest(domains []string, report func(string) admin.DomainReport, now time.Time) (due []admin.DomainReport) {
	for _, name := range domains {
		r := report(name)
		if !r.Checked.IsZero() && now.Sub(r.Checked) < reportTTL {
			continue
		}
		at := len(due)
		for at > 0 && r.Checked.Before(due[at-1].Checked) {
			at--
		}
		due = slices.Insert(due, at, r)
		due = due[:min(len(due), maxPassDomains)]
	}
	return due
}

// refresh checks the domains with the oldest results, for a limited time.
func (c *Checker) refresh(ctx context.Context, domains []string) {
	c.cache.prune(naming.LocalDomains(c.cfg.Directory, nil))
	var lookups errgroup.Group
	lookups.SetLimit(maxDomainLookups)
	began := time.Now()
	for _, old := range oldest(domains, c.report, time.Now()) {
		if ctx.Err() != nil || time.Since(began) > checkBudget {
			break
		}
		lookups.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, checkTimeout)
			defer cancel()
			_, _ = c.Records(ctx, admin.DNSRequest{Domain: old.Domain, Check: true}) // on error, the domain stays unchecked
			return nil
		})
	}
	_ = lookups.Wait() // no lookup returns an error
}
