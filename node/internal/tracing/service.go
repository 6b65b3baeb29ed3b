// Package tracing searches the mail logs of all nodes for covey trace. Package maillog writes those
// logs. This package checks no permissions, which is the job of package control.
package tracing

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/node/maillog"
)

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Self      covey.NodeID
	Directory *directory.Service
	Record    *maillog.Log // the mail log

	Peers *peers.Client

	SeesInternals func(context.Context) bool // whether a response may name nodes and internal errors
}

// A Service traces messages. It is safe for concurrent use.
type Service struct{ cfg Config }

// New returns a Service and registers its handlers for requests from other nodes.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg}
	traceMethod.Handle(cfg.Peers, s.serveTrace)
	return s
}

const traceMethod = peers.Method[maillog.Query, traceReply](cluster.MethodTrace)
