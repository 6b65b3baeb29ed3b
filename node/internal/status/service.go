// Package status describes the cluster's health for covey status, covey doctor, the console and the
// metrics. It changes nothing, and works without a quorum. It checks no permissions, which is the job
// of package control.
package status

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/membership"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/backups"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/doctor"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/node/internal/shardview"
	"github.com/covey-mail/covey/node/internal/topology"
	"github.com/covey-mail/covey/node/internal/upkeep"
	"github.com/covey-mail/covey/node/stats"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/sqluser"
	"github.com/covey-mail/covey/storage/seglog"
)

// A Config holds the dependencies of a Service. All fields are required, except for Warnings and Packing.
type Config struct {
	Self      covey.NodeID
	Folder    *folder.Folder // the data directory
	Links     *cluster.Links
	Member    *cluster.Member
	Host      *replica.Host
	Log       *seglog.Log
	Directory *directory.Service
	Accounts  *sqluser.Service
	Backups   *backups.Service
	Stats     *stats.Recorder
	Started   time.Time
	Settings  doctor.Host
	Version   string
	Hostname  string

	Peers    *peers.Client
	View     *shardview.Service
	Topology *topology.Service
	Upkeep   *upkeep.Service // may be nil

	Load         func() membership.Load
	DiskUsage    func() admin.DiskUsage
	Packing      func() *admin.Packing
	Full         func() (since time.Time, full bool) // whether the disk is full, and since when
	Listening    func() []admin.Listen
	Ready        func() error // nil if the node is ready, else the reason
	Check        func(context.Context) admin.CheckResult
	Certificates func() (list []admin.Certificate, warnings []string)
	Warnings     func() []admin.Finding // about other services of this node; optional
	OutboundHold func() *admin.OutboundHold
	Dangling     func(context.Context, admin.Empty) (admin.Dangling, error)
	// Subjects add what other services have to report, in this order.
	Subjects []func(context.Context, *admin.Status)

	Logger *slog.Logger
}

// A Service reports on the cluster. It is safe for concurrent use.
type Service struct {
	cfg    Config
	jobs   atomic.Pointer[job.Set] // the node's jobs, from the context of WatchClocks, which is one of them
	clocks clocks

	dangling danglingCheck
}

// New returns a Service and registers its handlers for requests from other nodes.
func New(cfg Config) *Service {
	if cfg.Packing == nil {
		cfg.Packing = func() *admin.Packing { return nil }
	}
	s := &Service{cfg: cfg, dangling: danglingCheck{scan: cfg.Dangling}}
	cfg.Links.Handle(cluster.MethodClock, s.serveClock)
	statsMethod.Handle(cfg.Peers, s.serveStats)
	diskUsageMethod.Handle(cfg.Peers, s.serveDiskUsage)
	healthMethod.Handle(cfg.Peers, s.serveHealth)
	return s
}

// The requests to other nodes that are sent as JSON.
const (
	statsMethod     = peers.Method[admin.HistoryRequest, []admin.Point](cluster.MethodStats)
	diskUsageMethod = peers.Method[admin.Empty, *admin.DiskUsage](cluster.MethodDiskUsage)
	healthMethod    = peers.Method[admin.Empty, peerHealth](cluster.MethodHealth)
)
