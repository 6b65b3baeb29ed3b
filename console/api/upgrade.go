package api

import (
	"context"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type upgrade struct {
	Level       uint32   `json:"level" doc:"The cluster level after finalization."`
	ManualNodes []string `json:"manual_nodes" doc:"The IDs of the nodes that keep the upgrade from being finalized automatically."`
	Waiting     bool     `json:"waiting" doc:"All nodes are upgraded, and only POST /cluster/finalize is missing."`
}

type finalized struct {
	Level         uint32 `json:"level" doc:"The cluster level."`
	PreviousLevel uint32 `json:"previous_level" doc:"Equal to level if there was nothing to finalize."`
}

func (s *Server) finalizeUpgrade(ctx context.Context, _ *noInput) (*response[finalized], error) {
	result, err := call(ctx, s, ops.ClusterFinalize, admin.Empty{})
	return respond(finalized(result), err)
}
