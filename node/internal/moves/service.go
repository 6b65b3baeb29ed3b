// Package moves adds shards, moves accounts between them, and measures their load for a rebalance.
// Package move copies the mail, and package rebalance chooses the moves. It checks no permissions,
// which is the job of package control.
package moves

import (
	"context"
	"log/slog"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/shardview"
	"github.com/covey-mail/covey/node/internal/undelete"
	"github.com/covey-mail/covey/node/route"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/transfer"
)

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Self      covey.NodeID
	Links     *cluster.Links
	Member    *cluster.Member
	Host      *replica.Host
	Replicas  *cluster.Replicas
	Directory *directory.Service
	Table     *route.Table
	Shards    *route.Shards

	Transfer transfer.CallFunc
	Undelete *undelete.Service
	View     *shardview.Service

	CatchUp        func(context.Context) error // waits a limited time for the directory's latest changes
	LeadsDirectory func() bool                 // whether this node is the directory's leader

	Logger *slog.Logger
}

// A Service starts moves and reports their progress. It is safe for concurrent use.
type Service struct {
	cfg    Config
	moving sync.Map // the progress (admin.Move) of each MoveUser, by address
}

// New returns a Service and registers its handlers for requests from other nodes.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg}
	cfg.Links.Handle(cluster.MethodLoads, s.serveLoads)
	return s
}
