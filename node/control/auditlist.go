package control

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
)

// Limits of an audit log query, in entries.
const (
	defaultAuditEntries = 100
	maxAuditEntries     = 1000
	auditBatch          = 200 // per read; a read blocks changes to the directory
)

// AuditLog returns a page of the audit log, newest first. Without a quorum, it returns what this
// node has.
func (s *Server) AuditLog(ctx context.Context, r admin.AuditRequest) (admin.AuditPage, error) {
	return s.searchAudit(ctx, r, func(directory.AuditEntry) bool { return true })
}

func (s *Server) searchAudit(ctx context.Context, r admin.AuditRequest, visible func(directory.AuditEntry) bool) (admin.AuditPage, error) {
	page := admin.AuditPage{Entries: []admin.AuditEntry{}}
	if r.Limit < 0 || r.Limit > maxAuditEntries {
		return page, covey.Errorf(covey.Invalid, "limit %d is out of range: the maximum is %d", r.Limit, maxAuditEntries)
	}
	_ = s.catchUp(ctx)
	page.Off = !feature.AuditLog.On(s.cfg.Directory.Level())
	if expired := time.Now().Add(-directory.AuditRetention); r.Since.Before(expired) {
		r.Since = expired
	}
	r.Target = s.withStoredDomain(r.Target)
	limit := cmp.Or(r.Limit, defaultAuditEntries)
	for before := cmp.Or(r.Before, math.MaxUint64); ctx.Err() == nil; {
		list, err := s.cfg.Directory.AuditLog(before, auditBatch)
		if err != nil || len(list) == 0 {
			return page, err
		}
		for _, stored := range list {
			before = stored.ID
			e := describeAudit(stored)
			compared := e
			compared.Target = s.withStoredDomain(e.Target)
			if !matchesAudit(&r, &compared) || !visible(stored) {
				continue
			}
			if len(page.Entries) == limit {
				page.Next = page.Entries[limit-1].ID
				return page, nil
			}
			_ = json.Unmarshal([]byte(stored.Request), &e.Request) // on error, show the entry without its fields
			page.Entries = append(page.Entries, e)
		}
	}
	return page, ctx.Err()
}

// withStoredDomain converts an internationalized domain, alone or in an address, to the directory's
// form. The log has names as they were typed.
func (s *Server) withStoredDomain(name string) string {
	domain := naming.DomainOf(name)
	if !directory.International(domain) {
		return name
	}
	return strings.TrimSuffix(name, domain) + s.domains.DomainName(domain)
}

func describeAudit(e directory.AuditEntry) admin.AuditEntry {
	return admin.AuditEntry{
		ID:        e.ID,
		Time:      e.Time,
		Who:       e.Who,
		Role:      admin.Role(e.Role),
		Via:       e.Via,
		Remote:    e.Remote,
		Node:      e.Node,
		Operation: e.Operation,
		Target:    e.Target,
		Outcome:   describeOutcome(e),
	}
}

func matchesAudit(r *admin.AuditRequest, e *admin.AuditEntry) bool {
	return (r.Who == "" || strings.EqualFold(r.Who, e.Who)) &&
		(r.Operation == "" || strings.HasPrefix(e.Operation+".", r.Operation+".")) &&
		(r.Target == "" || strings.EqualFold(r.Target, e.Target) || naming.MatchesAddress(r.Target, e.Target, "")) &&
		(!r.Failed || e.Outcome != directory.AuditOK) &&
		!e.Time.Before(r.Since.Truncate(time.Second)) && (r.Until.IsZero() || e.Time.Before(r.Until))
}

// describeOutcome returns the outcome of an entry. Operators have every permission, so if their
// request was denied, the obstacle was the state of the cluster.
func describeOutcome(e directory.AuditEntry) string {
	switch {
	case e.Role != string(admin.Operator) || e.Outcome != directory.AuditOutcome(covey.Denied):
		return e.Outcome
	case e.Operation == admin.DomainRemove:
		return directory.AuditOutcome(covey.InUse)
	}
	return directory.AuditOutcome(covey.Conflict)
}
