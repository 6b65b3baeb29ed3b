// Package upkeep decides when a node checks its databases, and when it adds page checksums to those that
// have none. Package contents does the work, and package repair acts on the findings.
//
// Once per period, each replica verifies its pages, packs and invariants, and the leader of each shard
// compares the contents of its replicas. A check that cannot run without pausing the shard is skipped
// with a warning, and retried.
//
// Adding checksums rewrites a database, whose replica applies no commands meanwhile. Nothing coordinates
// that or has to survive a failure: a replica first claims its shard, then queries the others, and backs
// off if one has claimed it too.
package upkeep

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/contents"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/replica"
)

// Databases is the part of contents.Local that this package uses.
type Databases interface {
	Generation(covey.ShardID) contents.Generation
	Verify(context.Context, covey.ShardID) error
	Check(context.Context, covey.ShardID) ([]error, error)
	CheckThrottled(context.Context, covey.ShardID) ([]error, error)
	Size(covey.ShardID) (int64, error)
	HasOldLayout(covey.ShardID) bool
	Checksummed(covey.ShardID) (bool, error)
	AddChecksums(context.Context, covey.ShardID) error
}

// Host is the part of replica.Host that this package uses.
type Host interface {
	contents.Host
	Status() []replica.Status
	TransferLeader(ctx context.Context, id covey.ShardID, to covey.NodeID) error
}

// Findings is the part of repair.Ledger that this package uses.
type Findings interface {
	Report(covey.ShardID, error)
	Passed(id covey.ShardID, began time.Time)
	Damaged(covey.ShardID) bool
}

// Directory is the part of directory.Service that this package uses.
type Directory interface {
	Level() uint32
	Text(name string) string
}

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Self      covey.NodeID
	Databases Databases
	Host      Host
	Findings  Findings
	Directory Directory
	Logger    *slog.Logger

	FS     durable.FS
	Path   string        // of the file that stores the schedule
	Period time.Duration // between two checks of a database
	Drain  time.Duration // how long load balancers need to notice that the node is not ready

	Ready     func() error // nil if the node can serve clients
	Connected func(covey.NodeID) bool
	Fits      func(bytes int64) bool // reports whether there is disk space to rewrite a database
}

// A Service checks and converts the databases of one node. It is safe for concurrent use.
type Service struct {
	cfg       Config
	schedule  schedule
	Converter *Converter

	// Connect sets these.
	call    func(context.Context, covey.NodeID, request) (reply, error)
	compare func(context.Context, covey.ShardID) (admin.Comparison, error)
}

const method = peers.Method[request, reply](cluster.MethodUpkeep)

// New returns a Service. Until Connect, only the queries of its Converter may be used.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg, schedule: schedule{self: cfg.Self, period: cfg.Period}}
	s.Converter = newConverter(s)
	return s
}

// Connect loads the state of the Service, and registers its handler for requests from other nodes.
func (s *Service) Connect(client *peers.Client, digests *contents.Service) {
	s.compare = digests.CompareShard
	s.call = func(ctx context.Context, node covey.NodeID, req request) (reply, error) {
		return method.Call(ctx, client, node, req)
	}
	s.load()
	method.Handle(client, s.serve)
}

func (s *Service) load() {
	if err := s.schedule.load(s.cfg.FS, s.cfg.Path); err != nil {
		s.cfg.Logger.Warn("cannot load the schedule of database checks; starting a new one", "err", err)
	}
	s.Converter.survey()
}

// A Report is what status shows about one node. Nodes exchange it as JSON.
type Report struct {
	Warnings         []string `json:"warnings,omitempty"`
	WithoutChecksums int      `json:"without_checksums,omitempty"`
	ChecksumsDetail  string   `json:"checksums_detail,omitempty"`
}

// Report waits for no database. A nil Service reports nothing.
func (s *Service) Report() Report {
	if s == nil {
		return Report{}
	}
	r := Report{Warnings: s.schedule.warnings()}
	r.WithoutChecksums, r.ChecksumsDetail = s.Converter.progress()
	return r
}

// group returns the state of a running replica.
func (s *Service) group(id covey.ShardID) (replica.Status, error) {
	for _, g := range s.cfg.Host.Status() {
		if g.Group == id && running(g) {
			return g, nil
		}
	}
	return replica.Status{}, covey.Errorf(covey.Unavailable, "the replica has stopped or is being copied")
}

// running excludes a replica that is still empty, which would pass any check.
func running(g replica.Status) bool { return g.Fault == nil && !g.Receiving && g.Applied > 0 }

// others returns the listed nodes, except this one.
func (s *Service) others(lists ...[]covey.NodeID) []covey.NodeID {
	return slices.DeleteFunc(slices.Concat(lists...), func(node covey.NodeID) bool { return node == s.cfg.Self })
}

// witnesses returns the replicas that must vouch for a shard: the other voters, or the standbys of a
// sole voter.
func (s *Service) witnesses(g replica.Status) []covey.NodeID {
	if voters := s.others(g.Voters); len(voters) > 0 {
		return voters
	}
	return s.others(g.Learners)
}
