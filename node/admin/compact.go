package admin

import (
	"cmp"
	"fmt"
	"time"

	"github.com/covey-mail/covey/internal/textclean"
)

// Operations that compact the logs now. Each node runs its own job, which outlives the caller.
const (
	CompactStart  = "compact.start"  // CompactRequest → Compaction; restarts the jobs that are running
	CompactStop   = "compact.stop"   // CompactRequest → Compaction, as it was before the request
	CompactStatus = "compact.status" // CompactRequest → Compaction
)

// A CompactRequest selects the nodes of a compaction.
type CompactRequest struct {
	Node  string `json:"node,omitempty"`  // empty for all nodes
	Erase bool   `json:"erase,omitempty"` // for CompactStart: also remove all purged content from the nodes' files
}

// A Compaction describes the running or the latest job of each selected node.
type Compaction struct {
	Nodes []NodeCompaction `json:"nodes"`

	// What the finished jobs left alone because it can still be recovered.
	Recoverable     DeletedTotal `json:"recoverable"`
	RemovedAccounts int64        `json:"removed_accounts"`

	// What an erasure left alone, although it may be a copy of purged mail.
	QueuedMessages  int64    `json:"queued_messages,omitempty"`   // outbound, scheduled, or between shards
	Autosaves       int64    `json:"autosaves,omitempty"`         // webmail drafts with text that is not in Drafts yet
	FormerMainNodes []string `json:"former_main_nodes,omitempty"` // replaced by a takeover and not rejoined, as "ID (address)"

	CompressionOff bool `json:"compression_off,omitempty"` // the cluster's current setting
}

// A CompactState is the state of a node's job.
type CompactState string

// The states of a node's job.
const (
	CompactIdle        CompactState = "idle" // there has been none since the node started
	CompactRunning     CompactState = "running"
	CompactDone        CompactState = "done"
	CompactIncomplete  CompactState = "incomplete" // it ran to its end, but see Skipped
	CompactStopped     CompactState = "stopped"
	CompactFailed      CompactState = "failed"
	CompactUnreachable CompactState = "unreachable" // the node is down or runs an older release
)

// A NodeCompaction is the job of one node.
type NodeCompaction struct {
	Node     string       `json:"node"`
	Hostname string       `json:"hostname"` // empty if unknown
	State    CompactState `json:"state"`
	Erase    bool         `json:"erase"`
	Started  time.Time    `json:"started,omitzero"`
	Finished time.Time    `json:"finished,omitzero"`

	// The progress of a running job. The steps are "catch up", "pack", "compact", "erase", "compress",
	// "checksums" and "erase files". The last two count files, the three before them count segments, and "pack" counts shards.
	Step  string `json:"step,omitempty"`
	Done  int    `json:"done,omitempty"`
	Total int    `json:"total,omitempty"`

	// The size of the log on disk, and the number of segments that were rewritten.
	BytesBefore int64 `json:"bytes_before"`
	BytesAfter  int64 `json:"bytes_after"`
	Compacted   int   `json:"compacted"`
	Compressed  int   `json:"compressed"`

	Skipped []string `json:"skipped,omitempty"` // shards, segments and files, each with the reason
	Error   string   `json:"error,omitempty"`   // why the job failed or the node is unreachable
}

// Summary describes the state in words, as in "running: compacting the log (1 of 4 segments)".
func (n NodeCompaction) Summary() string {
	switch {
	case n.State != CompactRunning && n.Erase:
		return string(n.State) + " (erase)"
	case n.State != CompactRunning:
		return string(n.State)
	}
	state, step, unit := "running", cmp.Or(n.Step, "starting"), "segment"
	if n.Erase {
		state = "erasing"
	}
	switch n.Step {
	case "catch up":
		step = "waiting for replicas to catch up"
	case "pack":
		step, unit = "packing mail", "shard"
	case "compact":
		step = "compacting the log"
	case "erase":
		step = "rewriting the log"
	case "compress":
		step = "compressing the log"
	case "checksums":
		step, unit = "adding checksums to the databases", "file"
	case "erase files":
		step, unit = "rewriting the databases", "file"
	}
	if n.Total > 0 {
		step += fmt.Sprintf(" (%d of %s)", n.Done, textclean.Plural(n.Total, unit))
	}
	return state + ": " + step
}
