// Package opstest lets tests wait for the result of an admin operation. A cluster that is electing a
// leader or moving a shard responds with covey.Unavailable, or marks its result as incomplete, and most
// tests are about something else. The package does not wait for a result to have a particular value.
package opstest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// The pause between attempts grows, so that a long wait does not keep the node busy.
const minPause, maxPause = 5 * time.Millisecond, 200 * time.Millisecond

// Call runs the operation op by calling attempt. If op only reads, Call repeats it until the result is
// available and complete, and fails after timeout. Any other operation runs once.
func Call[Resp any](ctx context.Context, op string, timeout time.Duration, attempt func() (Resp, error)) (Resp, error) {
	if !OnlyReads(op) {
		return attempt()
	}
	return UntilAvailable(ctx, timeout, func() (Resp, error) {
		resp, err := attempt()
		if err == nil && isIncomplete(resp) {
			return resp, covey.Errorf(covey.Unavailable, "the result is incomplete: %+v", resp)
		}
		return resp, err
	})
}

// UntilAvailable repeats attempt while it fails with covey.Unavailable, which means that it had no
// effect. After timeout, it returns the last error.
func UntilAvailable[Resp any](ctx context.Context, timeout time.Duration, attempt func() (Resp, error)) (Resp, error) {
	start := time.Now()
	for {
		resp, err := attempt()
		if !errors.Is(err, covey.Unavailable) {
			return resp, err
		}
		waited := time.Since(start)
		if waited >= timeout {
			return resp, fmt.Errorf("still failing after %v: %w", timeout, err)
		}
		select {
		case <-time.After(min(minPause+waited/10, maxPause)):
		case <-ctx.Done():
			return resp, err
		}
	}
}

// isIncomplete reports whether a response lacks the part of a node or a shard that did not respond.
func isIncomplete(resp any) bool {
	switch r := resp.(type) {
	case admin.Lockouts:
		return len(r.Silent) > 0
	case admin.NearlyFull:
		return r.Incomplete
	case admin.QueueAnswer: // Incomplete means that the queue is too long, which waiting does not change
		return len(r.Silent) > 0
	case admin.Rules:
		return r.Incomplete
	case admin.SearchResult:
		return r.LoginsIncomplete
	case admin.Sessions:
		return len(r.Silent) > 0
	case admin.TraceAnswer:
		return len(r.Silent) > 0
	case ops.DomainPage:
		return slices.ContainsFunc(r.Domains, func(d admin.Domain) bool { return d.Usage != nil && d.Usage.Incomplete })
	}
	return false
}

// OnlyReads reports whether an operation changes nothing, not even the audit log. A test of package node
// compares the list with the table of operations.
func OnlyReads(op string) bool {
	switch op {
	case admin.AccountsShow, admin.AccountsTry, admin.AliasList, admin.AliasMembers, admin.AliasShow, admin.AliasesTo,
		admin.AuditList, admin.BackupClusters, admin.BackupRuns, admin.BackupShow, admin.CalendarShares,
		admin.CompactStatus, admin.Compare, admin.CompareContents, admin.DanglingList, admin.DeletedAccounts,
		admin.DeletedList, admin.DiagnoseDomains, admin.DiagnoseNode, admin.DomainDNS, admin.DomainList,
		admin.FindAccount, admin.JunkExceptions, admin.JunkList, admin.KeyList, admin.LoginBlocks,
		admin.NodeCheck, admin.NodeHealth, admin.NodeLoss, admin.NodeStatus, admin.OIDCShow, admin.QueueList,
		admin.RebalancePlan, admin.RebalanceStatus, admin.RoleList, admin.RouteList, admin.RouteTest,
		admin.RuleList, admin.RuleTest, admin.SecretList, admin.SendingHeld, admin.SendingLimits, admin.SendingShow,
		admin.SpamStatus, admin.StatsHistory, admin.SwitchStatus, admin.TokenList, admin.Trace,
		admin.UserCopy, admin.UserInShard, admin.UserLeaving, admin.UserList, admin.UserMoving, admin.UserNearlyFull,
		admin.UserRemoved, admin.UserReview, admin.UserSearch, admin.UserSessions, admin.UserShares, admin.UserShow,
		string(ops.DomainSearch), string(ops.QueueLimits), string(ops.QueuePauses), string(ops.SummarizeDNS):
		return true
	}
	return false
}
