package repair

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/replica"
)

const (
	passInterval = time.Second // while this node or another has a damaged replica
	callTimeout  = 2 * time.Second
	maxPeers     = 16 // addresses in the Ledger
)

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Self      covey.NodeID
	Ledger    *Ledger
	Links     *cluster.Links
	Host      *replica.Host
	Replicas  *cluster.Replicas
	Directory *directory.Service
	Logger    *slog.Logger

	AcceptsOlderDisks bool // with this setting, a start never drops the directory

	// Check reads the pages and bodies of this node's replica of a shard, and returns nil if all are sound.
	Check func(context.Context, covey.ShardID) error

	// Restart stops the node so that it is started again. It must not block.
	Restart func()
}

// A Service repairs this node's replicas, and removes the damaged ones from the shards that this node
// leads. Its methods are safe for concurrent use.
type Service struct {
	cfg      Config
	reports  reports
	removals removals
	checking chan struct{} // held while a mailbox shard is checked

	// Owned by Run.
	reported  bool // the last report named a replica
	handovers map[covey.ShardID]handover
}

// New returns a Service and registers its handlers for requests from other nodes.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg, checking: make(chan struct{}, 1), handovers: make(map[covey.ShardID]handover)}
	cfg.Links.Handle(cluster.MethodDamage, s.serveReport)
	cfg.Links.HandleJoin(cluster.MethodDamage, s.serveStartupReport)
	cfg.Links.Handle(cluster.MethodSound, s.serveCheck)
	cfg.Directory.Watch(func(directory.Event) { cfg.Ledger.kick() })
	return s
}

// Run works until ctx ends. It sleeps while no replica is damaged.
func (s *Service) Run(ctx context.Context) {
	var removing sync.WaitGroup
	defer removing.Wait()
	for {
		s.startRemovals(ctx, &removing)
		err := job.Try(ctx, s.pass)
		if err != nil && ctx.Err() == nil {
			s.cfg.Logger.Debug("will retry: repair", "err", err)
		}
		var again <-chan time.Time
		if err != nil || s.reported || s.cfg.Ledger.count(found, dropping, copying) > 0 {
			again = time.After(passInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-again:
		case <-s.cfg.Ledger.wake:
		}
	}
}

func (s *Service) enabled() bool { return feature.ReplicaRepair.On(s.cfg.Directory.Level()) }

// group returns the state of this node's replica of a shard.
func (s *Service) group(id covey.ShardID) (replica.Status, bool) {
	groups := s.cfg.Host.Status()
	i := slices.IndexFunc(groups, func(g replica.Status) bool { return g.Group == id })
	if i < 0 {
		return replica.Status{}, false
	}
	return groups[i], true
}

// peerAddrs returns the addresses at which the directory's leader may be found.
func (s *Service) peerAddrs() (addrs []string) {
	ids := slices.Concat(s.cfg.Directory.Voters(covey.DirectoryShard), s.cfg.Directory.Standbys().Nodes())
	for _, id := range ids {
		m, _ := s.cfg.Directory.Node(id)
		if id != s.cfg.Self && m.Peer != "" && len(addrs) < maxPeers {
			addrs = append(addrs, m.Peer)
		}
	}
	return addrs
}

func isMember(g replica.Status, node covey.NodeID) bool {
	return slices.Contains(g.Voters, node) || slices.Contains(g.Learners, node)
}

func without(nodes []covey.NodeID, node covey.NodeID) []covey.NodeID {
	return slices.DeleteFunc(slices.Clone(nodes), func(id covey.NodeID) bool { return id == node })
}
