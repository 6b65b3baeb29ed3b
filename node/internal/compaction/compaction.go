// Package compaction implements covey compact. It starts a job on each node, and collects the jobs'
// progress. The work itself is done by package packing, by storage.Compactor and by the node's erasure
// of other files.
//
// The nodes work concurrently and independently, so nothing coordinates them or has to survive a
// failure. A node continues an erasure after a restart. Any other job is kept only in memory, and
// the next one finds what remains to be done in the files.
package compaction

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/storage"
)

// Local is the part of a node that its job works on. All fields are required.
type Local struct {
	Directory *directory.Service
	Shards    func() map[covey.ShardID]storage.State     // the node's replicas
	CatchUp   func(context.Context, covey.ShardID) error // see replica.Host.ReadIndex
	Compact   func(context.Context, storage.CompactOptions) (storage.CompactResult, error)

	// Pack converts and packs the shards; see packing.Service.PackNow.
	Pack func(ctx context.Context, progress func(done, total int)) (skipped []string)

	// AddChecksums converts the databases that have one voter; see upkeep.Converter.ConvertNow.
	AddChecksums func(ctx context.Context, progress func(done, total int)) (skipped []string)

	// CheckSpace returns an error if there is too little free space for EraseFiles, which removes
	// purged content from the files other than the log.
	CheckSpace func() error
	EraseFiles func(ctx context.Context, progress func(done, total int)) (skipped []string, err error)

	Installs func() uint64 // counts the snapshots that the replicas have installed since the node started

	// Save stores an Erasure durably, and Unfinished is the one that was stored when the node started.
	Save       func(Erasure) error
	Unfinished Erasure
}

// An Erasure is what a node needs to continue a job after a restart. The zero value means none.
type Erasure struct {
	Started time.Time `json:"started"`
	Before  uint64    `json:"before"` // see storage.CompactOptions; 0 if the job has not reached the log
}

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Local
	Self      covey.NodeID
	Peers     *peers.Client
	Connected func(covey.NodeID) bool
	Logger    *slog.Logger
}

// A Service controls the jobs of all nodes, and runs that of its own. It is safe for concurrent use.
type Service struct {
	cfg  Config
	jobs *runner
}

type action string

const (
	show  action = "show"
	start action = "start"
	stop  action = "stop"
)

type request struct {
	Action action `json:"action"`
	Erase  bool   `json:"erase"`
}

// A report is a node's reply to any request.
type report struct {
	Job             admin.NodeCompaction                 `json:"job"`
	Recoverable     map[covey.ShardID]admin.DeletedTotal `json:"recoverable"`
	RemovedAccounts int64                                `json:"removed_accounts"`
	Unfiled         map[covey.ShardID]unfiled            `json:"unfiled,omitempty"` // only for an erasure
}

const method = peers.Method[request, report](cluster.MethodCompact)

// requestTimeout is generous, because the other node's disk is busy.
const requestTimeout = 15 * time.Second

// New returns a Service and registers its handler for requests from other nodes.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg, jobs: newRunner(cfg.Local, cfg.Logger)}
	method.Handle(cfg.Peers, s.serve)
	return s
}

// Run runs this node's jobs until ctx is canceled.
func (s *Service) Run(ctx context.Context) { s.jobs.run(ctx) }

// Start starts a job on each selected node that can be reached.
func (s *Service) Start(ctx context.Context, r admin.CompactRequest) (admin.Compaction, error) {
	if r.Erase { // a node that has just joined must not be overlooked
		if err := s.cfg.Directory.CatchUp(ctx); err != nil {
			return admin.Compaction{}, covey.Errorf(covey.Unavailable, "erasing needs a majority of the nodes: %w", err)
		}
	}
	return s.send(ctx, r.Node, request{Action: start, Erase: r.Erase})
}

// Stop stops the jobs of the selected nodes.
func (s *Service) Stop(ctx context.Context, r admin.CompactRequest) (admin.Compaction, error) {
	return s.send(ctx, r.Node, request{Action: stop})
}

// Status returns the latest job of each selected node.
func (s *Service) Status(ctx context.Context, r admin.CompactRequest) (admin.Compaction, error) {
	return s.send(ctx, r.Node, request{Action: show})
}

func (s *Service) send(ctx context.Context, node string, req request) (admin.Compaction, error) {
	members := s.cfg.Directory.Nodes()
	if node != "" {
		m, err := s.cfg.Peers.Member(ctx, node)
		if err != nil {
			return admin.Compaction{}, err
		}
		members = []directory.Node{m}
	}
	if req.Erase {
		s.recordErasure(ctx)
	}
	if req.Action == start {
		s.cfg.Peers.Hostnames(ctx) // fills the cache, which is enough for polling
	}
	names, reports := s.cfg.Peers.Cached(), make([]report, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() {
			r, err := s.call(ctx, m, req)
			if err != nil {
				r.Job = admin.NodeCompaction{State: admin.CompactUnreachable, Error: err.Error()}
			}
			r.Job.Node, r.Job.Hostname = m.ID.String(), names[m.ID]
			reports[i] = r
		})
	}
	wg.Wait()
	c := combine(reports)
	c.CompressionOff = !s.cfg.Directory.Compression()
	if slices.ContainsFunc(c.Nodes, func(n admin.NodeCompaction) bool { return n.Erase }) {
		c.FormerMainNodes = formerMainNodes(s.cfg.Directory, names)
	}
	return c, nil
}

// recordErasure lets a later rejoin warn that it may bring erased mail back. A failure is no reason
// to keep that mail.
func (s *Service) recordErasure(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := s.cfg.Directory.RecordErasure(ctx); err != nil {
		s.cfg.Logger.Warn("cannot record the time of the erasure", "err", err)
	}
}

func (s *Service) call(ctx context.Context, m directory.Node, req request) (report, error) {
	switch {
	case m.ID == s.cfg.Self:
		return s.serve(ctx, req)
	case !s.cfg.Connected(m.ID):
		return report{}, covey.Errorf(covey.Unavailable, "the node is down")
	case !feature.Compression.On(m.Level):
		return report{}, covey.Errorf(covey.Unavailable, "the node runs an older release (%s)", m.Version)
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return method.Call(ctx, s.cfg.Peers, m.ID, req)
}

func (s *Service) serve(_ context.Context, req request) (report, error) {
	switch req.Action {
	case start:
		s.jobs.start(req)
	case stop:
		before := s.jobs.report() // shows the caller whether there was a job to stop
		s.jobs.stop()
		return before, nil
	case show:
	default:
		return report{}, covey.Errorf(covey.Invalid, "unknown compaction request %.20q", req.Action)
	}
	return s.jobs.report(), nil
}

// combine counts the remaining mail of each shard once, whatever the number of its replicas.
func combine(reports []report) admin.Compaction {
	c := admin.Compaction{Nodes: []admin.NodeCompaction{}}
	slices.SortFunc(reports, func(a, b report) int { return b.Job.Finished.Compare(a.Job.Finished) }) // the latest count wins
	counted := make(map[covey.ShardID]bool)
	countedUnfiled := make(map[covey.ShardID]bool) // not every report has both counts
	for _, r := range reports {
		c.Nodes = append(c.Nodes, r.Job)
		if len(counted) == 0 && r.Recoverable != nil {
			c.RemovedAccounts = r.RemovedAccounts
		}
		for id, count := range r.Unfiled {
			if !countedUnfiled[id] {
				countedUnfiled[id] = true
				c.QueuedMessages += count.Queued
				c.Autosaves += count.Autosaves
			}
		}
		for id, total := range r.Recoverable {
			if !counted[id] {
				counted[id] = true
				c.Recoverable.Messages += total.Messages
				c.Recoverable.Folders += total.Folders
				c.Recoverable.Bytes += total.Bytes
			}
		}
	}
	slices.SortFunc(c.Nodes, func(a, b admin.NodeCompaction) int {
		return cmp.Or(cmp.Compare(a.Hostname, b.Hostname), cmp.Compare(a.Node, b.Node))
	})
	return c
}
