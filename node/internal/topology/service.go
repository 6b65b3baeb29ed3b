// Package topology drains, removes and replaces nodes, forms and switches pairs, and recreates lost
// shards. It records the wanted state in the directory, and the cluster then moves the replicas. It
// checks no permissions, which is the job of package control.
package topology

import (
	"context"
	"log/slog"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/membership"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/node/internal/shardview"
	"github.com/covey-mail/covey/node/route"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/storage/seglog"
)

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Self      covey.NodeID
	Links     *cluster.Links
	Member    *cluster.Member
	Host      *replica.Host
	Log       *seglog.Log
	Directory *directory.Service
	Table     *route.Table

	Peers *peers.Client
	View  *shardview.Service

	Load    func() membership.Load
	CatchUp func(context.Context) error // waits a limited time for the directory's latest changes

	Logger *slog.Logger
}

// A Service changes the nodes of the cluster. It is safe for concurrent use.
type Service struct {
	cfg      Config
	removals removals
}

// New returns a Service.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg}
	s.removals.added = make(chan struct{}, 1)
	return s
}
