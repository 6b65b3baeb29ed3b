// Package queues lists the local and outbound queues of all shards, and retries, holds or removes
// outbound mail. Each shard's leader does the work, one page at a time. Package control checks
// permissions, and this package only leaves an operator's holds out of a domain admin's changes.
package queues

import (
	"context"
	"log/slog"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/node/internal/scheduled"
	"github.com/covey-mail/covey/node/internal/undelete"
	"github.com/covey-mail/covey/node/route"
	"github.com/covey-mail/covey/storage"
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
	Queue     *delivery.Queue
	Delivery  *delivery.Service

	Scheduled scheduled.Guard
	Peers     *peers.Client
	Undelete  *undelete.Service

	// Reopen resets the backoff for the domains.
	Reopen func(ctx context.Context, domains []string)
	// ReopenSites replaces Reopen for a domain admin, unless it is nil.
	ReopenSites func(ctx context.Context, domains []string)
	// ReleaseStalled makes messages due again whose sending node has stopped responding.
	ReleaseStalled func(context.Context, covey.ShardID, []storage.OutgoingMessage) ([]storage.Selection, error)

	Logger *slog.Logger
}

// A Service lists and changes queued mail. It is safe for concurrent use.
type Service struct{ cfg Config }

// New returns a Service and registers its handlers for requests from other nodes.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg}
	cfg.Links.Handle(cluster.MethodQueue, s.serveQueue)
	outgoingMethod.Handle(cfg.Peers, s.localOutgoingPage)
	return s
}

const outgoingMethod = peers.Method[admin.OutgoingRequest, admin.OutgoingPage](cluster.MethodLeaving)
