package api

import (
	"context"
	"net/http"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func (s *Server) addCompaction() {
	handle(s, route{pattern: "GET /cluster/compaction", id: "get_compaction", summary: "Show the running or the latest compaction of each node", needs: admin.CompactStatus}, s.getCompaction)
	handle(s, route{pattern: "POST /cluster/compaction", id: "start_compaction", summary: "Start to compact the logs, or to erase purged mail", needs: admin.CompactStart, status: http.StatusAccepted}, s.startCompaction)
	handle(s, route{pattern: "DELETE /cluster/compaction", id: "stop_compaction", summary: "Stop the compaction on all nodes that can be reached", needs: admin.CompactStop}, s.stopCompaction)
}

type compaction struct {
	Nodes               []nodeCompaction `json:"nodes"`
	RecoverableMessages int64            `json:"recoverable_messages" doc:"Deleted messages that the finished jobs left alone."`
	RecoverableBytes    int64            `json:"recoverable_bytes"`
	RemovedAccounts     int64            `json:"removed_accounts" doc:"Recoverable accounts that the finished jobs left alone."`
	QueuedMessages      int64            `json:"queued_messages,omitempty" doc:"Queued messages that an erasure left alone."`
	Autosaves           int64            `json:"autosaves,omitempty" doc:"Autosaved webmail drafts that an erasure left alone."`
	FormerMainNodes     []string         `json:"former_main_nodes,omitempty" doc:"Nodes that an erasure cannot reach, because they have not rejoined after a takeover."`
}

type nodeCompaction struct {
	Node               string    `json:"node"`
	Hostname           string    `json:"hostname"`
	State              string    `json:"state" enum:"idle,running,done,incomplete,stopped,failed,unreachable"`
	Erase              bool      `json:"erase"`
	StartedAt          time.Time `json:"started_at,omitzero" doc:"A job covers only the mail that was purged before this time."`
	FinishedAt         time.Time `json:"finished_at,omitzero"`
	Step               string    `json:"step,omitempty"`
	StepDone           int       `json:"step_done"`
	StepTotal          int       `json:"step_total"`
	LogBytesBefore     int64     `json:"log_bytes_before"`
	LogBytesAfter      int64     `json:"log_bytes_after"`
	CompactedSegments  int       `json:"compacted_segments"`
	CompressedSegments int       `json:"compressed_segments"`
	Skipped            []string  `json:"skipped,omitempty" doc:"Shards, segments and files, each with the reason."`
	Error              string    `json:"error,omitempty"`
}

func compactionOf(c admin.Compaction) compaction {
	out := compaction{Nodes: []nodeCompaction{}, RecoverableMessages: c.Recoverable.Messages, RecoverableBytes: c.Recoverable.Bytes, RemovedAccounts: c.RemovedAccounts}
	out.QueuedMessages = c.QueuedMessages
	out.Autosaves = c.Autosaves
	out.FormerMainNodes = c.FormerMainNodes
	for _, n := range c.Nodes {
		out.Nodes = append(out.Nodes, nodeCompaction{
			Node: n.Node, Hostname: n.Hostname, State: string(n.State), Erase: n.Erase, StartedAt: n.Started, FinishedAt: n.Finished,
			Step: n.Step, StepDone: n.Done, StepTotal: n.Total, LogBytesBefore: n.BytesBefore, LogBytesAfter: n.BytesAfter,
			CompactedSegments: n.Compacted, CompressedSegments: n.Compressed, Skipped: n.Skipped, Error: n.Error,
		})
	}
	return out
}

func (s *Server) getCompaction(ctx context.Context, _ *noInput) (*response[compaction], error) {
	c, err := call(ctx, s, ops.CompactStatus, admin.CompactRequest{})
	return respond(compactionOf(c), err)
}

type compactionRequest struct {
	Node  string `json:"node,omitempty" doc:"A host name or ID. The default is all nodes."`
	Erase bool   `json:"erase,omitempty" doc:"Also remove all purged content from the nodes' files."`
}

func (s *Server) startCompaction(ctx context.Context, in *struct{ Body *compactionRequest }) (*response[compaction], error) {
	c, err := call(ctx, s, ops.CompactStart, admin.CompactRequest(valueOf(in.Body)))
	return respond(compactionOf(c), err)
}

func (s *Server) stopCompaction(ctx context.Context, _ *noInput) (*noContent, error) {
	return do(ctx, s, ops.CompactStop, admin.CompactRequest{})
}
