package dnscheck

import (
	"context"
	"slices"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/doctor"
)

// maxExamples is the number of reports in each group of a summary.
const maxExamples = 5

// Summary is like Reports, but counts the results and returns only examples.
func (c *Checker) Summary(ctx context.Context, r admin.DiagnoseRequest) (s ops.DNSSummary) {
	domains := c.selected(r)
	if !r.Cached {
		c.refresh(ctx, domains)
	}
	now := time.Now()
	for _, name := range domains {
		report := c.report(name)
		addReport(&s, report, now)
		if !report.Checked.IsZero() && (directory.Hosting{Directory: c.cfg.Directory}).Pending(name) {
			s.Pending++
		}
	}
	return s
}

func addReport(s *ops.DNSSummary, r admin.DomainReport, now time.Time) {
	s.Domains++
	if r.Checked.IsZero() {
		s.Unchecked++
		return
	}
	if now.Sub(r.Checked) >= reportTTL {
		s.Stale++
	}
	if r.Failed {
		addToGroup(&s.Failed, r)
		return
	}
	var group *ops.DNSGroup
	for _, f := range r.Findings {
		switch {
		case f.Check == "ptr":
			if !slices.Contains(s.Pointers, f) {
				s.Pointers = append(s.Pointers, f)
			}
		case f.Status == admin.FindingProblem:
			group = &s.Wrong
		case group == nil:
			group = &s.Warned
		}
	}
	if group != nil {
		addToGroup(group, r)
	}
}

func addToGroup(g *ops.DNSGroup, r admin.DomainReport) {
	g.Count++
	if len(g.First) == maxExamples {
		return
	}
	var own doctor.Doctor
	for _, f := range r.Findings {
		if f.Check != "ptr" {
			own.Add(f.Check, f.Status, f.Message, f.Fix)
		}
	}
	r.Report = own.Report
	g.First = append(g.First, r)
}
