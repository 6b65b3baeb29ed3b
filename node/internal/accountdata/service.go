// Package accountdata changes what an account has in its shard, from any node: it turns off filters
// and automatic replies, reviews scheduled messages, and deletes the mail of a purged account. Most of
// its methods are steps for package lifecycle. It checks no permissions, which is the job of package
// control.
package accountdata

import (
	"context"
	"log/slog"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/scheduled"
	"github.com/covey-mail/covey/node/route"
)

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Self      covey.NodeID
	Links     *cluster.Links
	Replicas  *cluster.Replicas
	Directory *directory.Service
	Table     *route.Table
	Shards    *route.Shards
	Mailboxes *mailbox.Service

	Scheduled scheduled.Guard

	// HandOverOnLeader runs the steps of a handover that must read the account's shard.
	HandOverOnLeader func(context.Context, directory.Account) error

	Logger *slog.Logger
}

// A Service changes accounts' data in their shards. It is safe for concurrent use.
type Service struct {
	cfg Config

	mu      sync.Mutex // guards reviews
	reviews map[covey.ShardID]review
}

// New returns a Service.
func New(cfg Config) *Service {
	return &Service{cfg: cfg, reviews: make(map[covey.ShardID]review)}
}

// HandlePeers registers the handlers for requests from other nodes, which may call
// Config.HandOverOnLeader immediately.
func (s *Service) HandlePeers() {
	s.cfg.Links.Handle(cluster.MethodDrop, s.serveDrop)
	s.cfg.Links.Handle(cluster.MethodDisableFilters, s.serveDisableFilters)
}
