package admin

import (
	"fmt"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/textclean"
)

// A Code identifies the cause of a Finding, so that the console can give its own advice.
type Code string

// The codes of findings. Most findings have none.
const (
	CodeNotReady      Code = "not_ready"
	CodeNodeDown      Code = "node_down"
	CodeShardsFailing Code = "shards_failing"
	CodeTooFewNodes   Code = "too_few_nodes"  // for the configured number of replicas
	CodeCopiesMissing Code = "copies_missing" // there are enough nodes, but replicas are down or incomplete
	CodeStandbyBehind Code = "standby_behind"
	CodeSwitching     Code = "switching"
	CodeMainDown      Code = "main_down"
	CodeJoinMissing   Code = "join_missing"
	CodeEarlyPurge    Code = "early_purge"
	CodeBackupFailing Code = "backup_failing"
	CodeBackupPaused  Code = "backup_paused"
	CodeBackupPending Code = "backup_pending"
	CodeBackupDamaged Code = "backup_damaged"
	CodeQueueDelayed  Code = "queue_delayed"
	CodeOutboundHold  Code = "outbound_hold"
	CodeNoDomain      Code = "no_domain"

	CodeHistoryConflict Code = "history_conflict" // a rolled-back disk or a split cluster
)

// Line returns the finding in the form of Status.Problems.
func (f Finding) Line() string {
	if f.Fix == "" {
		return f.Message
	}
	return f.Message + "; " + f.Fix
}

// Redundancy describes the copies of the mail in the shard that is worst off.
type Redundancy struct {
	Replicas int `json:"replicas"` // the cluster's setting
	Copies   int `json:"copies"`   // up-to-date replicas on nodes that are up

	// Failures is how many more nodes can fail, whichever they are, while all mail stays available.
	Failures int `json:"tolerated_failures"`

	// Short lists the shards with fewer copies than Replicas. It is empty in a cluster of one node,
	// which has the default setting without anybody having asked for it.
	Short []covey.ShardID `json:"under_replicated_shards,omitempty"`

	// Pair means that the cluster is a main node and a standby. Two copies are then complete, whatever
	// Replicas says, and the standby's counts only while it is in sync.
	Pair bool `json:"pair,omitempty"`
}

// Summary says how many failures the mail survives.
func (r *Redundancy) Summary() string {
	if r.Pair {
		return r.pairSummary()
	}
	if r.Copies == 0 {
		return "some mailboxes have no available copy; mail survives 0 node failures"
	}
	copies := fmt.Sprintf("%d copies", r.Copies)
	if r.Copies == 1 {
		copies = "1 copy"
	}
	failures := textclean.Plural(r.Failures, "node failure")
	if len(r.Short) > 0 {
		return fmt.Sprintf("some mailboxes have %s instead of %d; mail survives %s without an outage", copies, r.Replicas, failures)
	}
	return fmt.Sprintf("each mailbox has %s; mail survives %s without an outage", copies, failures)
}

// AuditEarlyPurge is the operation of the audit entries that record an EarlyPurge.
const AuditEarlyPurge = "deleted.purge-early"

// An EarlyPurge is a purge of deleted mail or removed accounts before the end of their grace period,
// for lack of disk space.
type EarlyPurge struct {
	Time      time.Time `json:"time"`
	Node      string    `json:"node"`       // host name of the node that purged
	DeletedBy time.Time `json:"deleted_by"` // when the newest of the purged items was deleted
}

// Warning describes the purge.
func (p *EarlyPurge) Warning() Finding {
	return Finding{
		Check: "disk", Code: CodeEarlyPurge, Status: FindingWarning,
		Message: fmt.Sprintf("deleted mail was purged early at %s, because full disks kept new mail out: messages and accounts that were deleted up to %s may no longer be recoverable",
			p.Time.UTC().Format(time.RFC3339), p.DeletedBy.UTC().Format(time.RFC3339)),
		Fix: "add disk space, and see what was purged with `covey audit --operation " + AuditEarlyPurge + "`",
	}
}
