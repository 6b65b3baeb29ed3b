// Package transfers passes the requests of package transfer to the leader of their shard, unless they
// need a version that not all nodes run yet. It checks no permissions, which is the job of package
// control.
package transfers

import (
	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/route"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/transfer"
)

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Self      covey.NodeID
	Host      *replica.Host
	Links     *cluster.Links
	Directory *directory.Service
	Table     *route.Table
	Shards    *route.Shards
	Mailboxes *mailbox.Service
}

// A Service routes and serves transfer requests. It is safe for concurrent use.
type Service struct {
	cfg    Config
	server *transfer.Server
}

// New returns a Service and registers its handlers for requests from other nodes.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg}
	s.server = transfer.NewServer(transfer.ServerConfig{
		Shards:     cfg.Shards,
		Mailboxes:  cfg.Mailboxes,
		ProposeAll: s.proposeAll,
	})
	cfg.Links.Handle(cluster.MethodTransfer, s.serveTransfer)
	return s
}
