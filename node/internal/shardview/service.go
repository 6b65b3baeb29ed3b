// Package shardview describes the shards, their replicas and the members that can hold them, by
// combining the reports of all nodes. It changes nothing.
package shardview

import (
	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/node/route"
	"github.com/covey-mail/covey/replica"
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

	Peers *peers.Client

	// Repairs describes the damage to this node's replica of a shard. It may be nil.
	Repairs func(covey.ShardID) []admin.Repair
}

// A Service describes shards and members. It is safe for concurrent use.
type Service struct{ cfg Config }

// New returns a Service and registers its handlers for requests from other nodes.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg}
	cfg.Links.Handle(cluster.MethodShards, s.serveShards)
	return s
}
