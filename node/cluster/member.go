// Package cluster connects a node to its cluster. Links finds and talks to the other nodes,
// Replicas holds the replicas that the shard map assigns to this node, and Member does this node's
// share of leading, monitoring and moving shards. The Raft logs and the directory are
// authoritative; anything else that nodes tell each other is a hint.
//
// A standalone node uses the same components, without peers.
package cluster

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/membership"
	"github.com/covey-mail/covey/node/compare"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/node/internal/upgrade"
	"github.com/covey-mail/covey/node/quota"
	"github.com/covey-mail/covey/node/reconcile"
	"github.com/covey-mail/covey/node/route"
	"github.com/covey-mail/covey/replica"
)

// A MemberConfig holds a Member's dependencies. All fields are required.
type MemberConfig struct {
	Folder    *folder.Folder // the data directory
	Links     *Links
	Host      *replica.Host
	Replicas  *Replicas
	Directory *directory.Service
	State     *directory.State
	Table     *route.Table
	Quota     *quota.Board
	Hostname  string

	Finalize string // the value of [cluster] finalize; may be empty

	Load    func() membership.Load // this node's load, for gossip
	Stopped <-chan struct{}        // closed when Host has stopped

	// Unfit reports whether a node must not be given the leadership of a shard, and KeptOut whether it must
	// not be added to it. Both may be nil.
	Unfit, KeptOut func(covey.ShardID, covey.NodeID) bool

	// LeaderChanged is called when a shard's leader or term changes. Calls do not overlap.
	LeaderChanged func(replica.Leadership)

	// Converting reports whether another node is rewriting its database of a shard. It may be nil.
	Converting func(context.Context, covey.NodeID, covey.ShardID) bool

	Logger  *slog.Logger
	Metrics *prometheus.Registry
}

// A Member runs this node's background work for the cluster.
type Member struct {
	Upgrade *upgrade.Service // finalizes upgrades; set by NewMember

	cfg       MemberConfig
	log       *slog.Logger
	folder    *folder.Folder
	links     *Links
	host      *replica.Host
	replicas  *Replicas
	directory *directory.Service
	table     *route.Table

	leaders    *leaderUpdates
	reconciler *reconcile.Reconciler
	comparer   *compare.Comparer
	readiness  readiness
	lags       lags
	pings      pings
	wake       chan struct{}
	stamps     stamps
	founder    bool // this node was started to create the cluster
	givenUp    givenUp
	accountIDs accountIDs
	lastPair   atomic.Pointer[PairReport]

	loadGossip     *membership.Gossip // the instance that gossipLoad last updated
	loadGossipedAt time.Time

	work   sync.WaitGroup
	ctx    context.Context // cancels work
	cancel context.CancelFunc
}

// NewMember returns a Member without starting it. Call it before the host runs.
func NewMember(cfg MemberConfig) *Member {
	n := &Member{
		cfg: cfg, log: cfg.Logger.With("component", "node"), folder: cfg.Folder, links: cfg.Links, host: cfg.Host, replicas: cfg.Replicas,
		directory: cfg.Directory, table: cfg.Table, leaders: newLeaderUpdates(), wake: make(chan struct{}, 1),
	}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.founder = n.folder.Self.Founding
	n.stamps.own.Store(new(n.folder.Stamp()))
	if n.restores() {
		n.host.BeginRestore()
	}
	if !n.links.cfg.alone() { // on a standalone node the directory and shards always have the same age
		n.directory.BeforeNewAccounts(n.checkAccountIDs)
	}
	n.comparer = n.newComparer()
	n.Upgrade = newUpgrade(cfg)
	n.lags.outdated, n.lags.standbys = n.outdated, n.directory.Standbys
	n.registerLagMetric()
	n.reconciler = reconcile.New(reconcile.Config{
		Self: n.folder.ID, Directory: n.directory, Standbys: n.directory.Standbys, Groups: ledGroups{n}, Gossip: n.links, Logger: cfg.Logger,
		LeaderZone: n.directory.LeaderZone, SetPair: n.directory.SetPair,
	})
	return n
}

// Answer registers the handlers for peer requests. It is separate from NewMember because the
// handlers call the Raft host, whose callbacks need the finished Member.
func (n *Member) Answer() {
	n.links.HandlePost(KindRaft, n.receive)
	n.links.Handle(MethodFetch, n.serveFetch)
	n.links.Handle(MethodPing, n.servePing)
	n.links.Handle(MethodNodeLoad, n.serveLoad)
	n.links.Handle(MethodWatch, n.serveWatch)
	n.links.Handle(MethodMembers, n.serveMembers)
	n.links.Handle(MethodLeaders, n.serveLeaders)
	n.links.Handle(MethodCatchUp, n.serveCatchUp)
	n.links.Handle(MethodHash, n.serveHash)
	n.links.Handle(MethodPart, n.servePart)
	n.links.Handle(MethodFound, n.ServeFound)
	n.links.Handle(MethodGrow, n.serveGrow)
	n.links.Handle(MethodQuota, n.cfg.Quota.Serve)
	n.links.Handle(MethodOver, n.serveOver)
	n.links.Handle(MethodPair, n.servePair)
	n.links.Handle(MethodCopies, n.serveCopies)
	n.links.Handle(MethodHighestAccounts, n.serveHighestAccounts)
}

// Seek starts looking for peers whose addresses have changed, since elections need them. During a
// restore it also starts collecting their reports.
func (n *Member) Seek() {
	n.work.Go(func() { n.links.Seek(n.ctx) })
	if n.restores() {
		n.work.Go(func() { n.runRestore(n.ctx) })
	}
}

// StartGossip starts gossiping.
func (n *Member) StartGossip(ctx context.Context) error {
	err := n.links.StartGossip(ctx, Gossip{Changed: n.LookSoon, Leader: n.gossipedLeader})
	if err == nil {
		n.work.Go(func() { n.links.KeepGossip(n.ctx) })
	}
	return err
}

// Start starts the background work. ctx limits the first readiness check.
func (n *Member) Start(ctx context.Context) {
	jobs := job.SetOf(ctx)
	n.work.Go(func() { n.followLeaders(n.ctx) })
	n.work.Go(func() { n.reconciler.Run(jobs.Job(n.ctx, "replica-placement")) })
	n.work.Go(func() { n.runGrowth(n.ctx) })
	n.work.Go(func() { n.comparer.Run(jobs.Job(n.ctx, "replica-comparison")) })
	n.work.Go(func() { n.cfg.Quota.Run(jobs.Job(n.ctx, "quota-usage")) })
	n.work.Go(func() { n.links.WatchSecrets(jobs.Job(n.ctx, "secret-file")) })
	n.directory.Watch(func(directory.Event) { n.LookSoon() })
	n.work.Go(func() { n.syncLoop(n.ctx) })
	n.work.Go(func() { n.followPair(n.ctx) })
	n.checkRole()
	n.startReadiness(ctx)
}

// Leave announces that this node is shutting down and transfers its leaderships.
func (n *Member) Leave(ctx context.Context) {
	n.links.Leave(ctx)
	n.Stop()
	n.transferLeaderships(ctx)
}

// Stop stops the background work and waits for it.
func (n *Member) Stop() {
	n.cancel()
	n.work.Wait()
}

// syncInterval is how often a node compares itself with the directory when there are no events.
const syncInterval = time.Second

// LookSoon triggers a sync with the directory. It does not block.
func (n *Member) LookSoon() {
	select {
	case n.wake <- struct{}{}:
	default:
	}
}

// syncLoop keeps this node in line with the directory until ctx ends.
func (n *Member) syncLoop(ctx context.Context) {
	w := newWatchers(n)
	defer w.done.Wait() // the watchers exit when ctx ends
	tick := ctxtime.NewTicker(syncInterval)
	defer tick.Stop()
	for woken := true; ; {
		n.syncOnce(ctx, w)
		if woken { // the reconciler has its own timer
			n.reconciler.Kick()
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			woken = false
		case <-n.wake:
			woken = true
		}
	}
}

func (n *Member) syncOnce(ctx context.Context, w *watchers) {
	wanted, _ := n.directory.ShardMap()
	for id, voters := range wanted {
		n.table.SetVoters(id, voters)
	}
	n.updateNodeInfo(ctx)
	n.raiseLevel(ctx)
	n.adoptAuthservID(ctx)
	n.stampDisk(ctx)
	n.syncReplicas(ctx)
	n.endPair(ctx)
	n.links.Recheck()
	members := n.directory.Nodes()
	ids := make([]covey.NodeID, len(members))
	for i, m := range members {
		ids[i] = m.ID
	}
	w.watch(ctx, ids)
	n.queryLeaders(ctx)
	if g := n.links.gossip.Load(); g != nil {
		n.refreshLeaders(g.Leaders())
		n.gossipLoad(g, len(members))
		w.forgetNonMembers(g, ids)
	}
}

// refreshLeaders reloads the leaders from this node's groups and from gossip. Both report only
// changes, and a change may have been ignored because the directory did not know the leader yet, or
// because a local group took precedence.
func (n *Member) refreshLeaders(gossiped map[covey.ShardID]membership.Leader) {
	for _, g := range n.host.Status() {
		if g.Leader != 0 {
			n.table.Learn(g.Group, g.Term, g.Leader)
		}
	}
	for _, l := range gossiped {
		n.gossipedLeader(l)
	}
}

// gossipedLeader handles a leader learned by gossip. It ignores non-members, and shards whose local
// replica already knows its leader.
func (n *Member) gossipedLeader(l membership.Leader) {
	if l.Node == n.folder.ID || !l.Quorum || n.leaders.known(l.Shard) {
		return
	}
	if m, ok := n.directory.Node(l.Node); ok && m.State != directory.Removed {
		n.table.Hear(l.Shard, l.Term, l.Node)
	}
}

// updateNodeInfo updates this node's directory entry if it has changed.
func (n *Member) updateNodeInfo(ctx context.Context) {
	me, ok := n.directory.Node(n.folder.ID)
	info := n.links.Info()
	if !ok || me.State == directory.Removed {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	err := n.Upgrade.RecordHold(ctx) // before the new level, which could finalize the upgrade
	if err == nil && me.NodeInfo != info {
		err = n.directory.UpdateNode(ctx, n.folder.ID, info)
	}
	if err != nil && !errors.Is(err, covey.Unavailable) && ctx.Err() == nil {
		n.log.Warn("could not update this node's entry in the directory", "err", err)
	}
}

// LeadsDirectory reports whether this node is the last known leader of the directory.
func (n *Member) LeadsDirectory() bool {
	leader, _ := n.table.Known(covey.DirectoryShard)
	return leader == n.folder.ID
}

// adoptAuthservID gives the cluster a common name for Authentication-Results fields, if it has none
// and this node leads the directory.
func (n *Member) adoptAuthservID(ctx context.Context) {
	if !n.LeadsDirectory() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	_ = n.directory.AdoptAuthservID(ctx, n.cfg.Hostname) // the next pass tries again
}

// raiseLevel raises the cluster level to the highest that all members support, if this node leads
// the directory and no node holds the upgrade.
func (n *Member) raiseLevel(ctx context.Context) {
	if !n.LeadsDirectory() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	err := n.Upgrade.FinalizeUnlessHeld(ctx)
	if err != nil && !errors.Is(err, covey.Unavailable) && ctx.Err() == nil {
		n.log.Warn("could not raise the cluster level", "err", err)
	}
}
