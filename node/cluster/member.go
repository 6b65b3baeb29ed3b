// Package cluster makes a node part of a cluster: it finds the others and is found
// (Links), keeps the replicas that the shard map wants here (Replicas), and takes its part
// in leading, watching and moving shards (Member). What must be right is in Raft's log and
// in the directory; what nodes tell each other beside that is a hint.
//
// A node alone has the same parts. Its links lead nowhere.
package cluster

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/membership"
	"github.com/covey-mail/covey/node/compare"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/node/quota"
	"github.com/covey-mail/covey/node/reconcile"
	"github.com/covey-mail/covey/node/route"
	"github.com/covey-mail/covey/replica"
)

// A MemberConfig is what a Member works with. All of it is required.
type MemberConfig struct {
	Folder    *folder.Folder
	Links     *Links
	Host      *replica.Host
	Replicas  *Replicas
	Directory *directory.Service
	State     *directory.State
	Table     *route.Table
	Quota     *quota.Board

	Load    func() membership.Load // of this node, for the others to know
	Stopped <-chan struct{}        // closed when Host has stopped

	// LeaderChanged is called when a shard has another leader, or the same in another
	// term. One call ends before the next.
	LeaderChanged func(replica.Leadership)

	Logger  *slog.Logger
	Metrics *prometheus.Registry
}

// A Member is this node's part in the running of its cluster.
type Member struct {
	cfg       MemberConfig
	log       *slog.Logger
	folder    *folder.Folder
	links     *Links
	host      *replica.Host
	replicas  *Replicas
	directory *directory.Service
	table     *route.Table

	leaders    *leaders
	reconciler *reconcile.Reconciler
	comparer   *compare.Comparer
	fitness    fitness
	lags       lags
	pings      pings
	lookSoon   chan struct{}
	stamps     stamps
	founder    bool // this start creates the cluster
	givenUp    givenUp
	accountIDs accountIDs

	work sync.WaitGroup
	ctx  context.Context // ends work
	end  context.CancelFunc
}

// NewMember returns a Member that does nothing yet. It is called before the host runs.
func NewMember(cfg MemberConfig) *Member {
	n := &Member{
		cfg: cfg, log: cfg.Logger.With("component", "node"), folder: cfg.Folder, links: cfg.Links, host: cfg.Host, replicas: cfg.Replicas,
		directory: cfg.Directory, table: cfg.Table, leaders: newLeaders(), lookSoon: make(chan struct{}, 1),
	}
	n.ctx, n.end = context.WithCancel(context.Background())
	n.founder = n.folder.Self.Founding
	n.stamps.own.Store(new(n.folder.Stamp()))
	if n.restores() {
		n.host.BeginRestore()
	}
	if !n.links.cfg.alone() { // otherwise the directory and the shards are always of the same moment
		n.directory.BeforeNewAccounts(n.checkAccountIDs)
	}
	n.comparer = n.newComparer()
	n.countLags()
	n.reconciler = reconcile.New(reconcile.Config{
		Self: n.folder.ID, Directory: n.directory, Groups: ledGroups{n}, Gossip: n.links, Logger: cfg.Logger,
	})
	return n
}

// Answer begins to answer the other nodes. What they say reaches the host, and what that
// calls may need the Member already.
func (n *Member) Answer() {
	n.links.HandlePost(KindRaft, n.receive)
	n.links.Handle(MethodFetch, n.serveFetch)
	n.links.Handle(MethodPing, n.servePing)
	n.links.Handle(MethodWatch, n.serveWatch)
	n.links.Handle(MethodMembers, n.serveMembers)
	n.links.Handle(MethodLeaders, n.serveLeaders)
	n.links.Handle(MethodHash, n.serveHash)
	n.links.Handle(MethodPart, n.servePart)
	n.links.Handle(MethodFound, n.ServeFound)
	n.links.Handle(MethodQuota, n.cfg.Quota.Serve)
	n.links.Handle(MethodOver, n.serveOver)
	n.links.Handle(MethodCopies, n.serveCopies)
	n.links.Handle(MethodHighestAccounts, n.serveHighestAccounts)
}

// Seek begins to look for nodes that are not where they were, which may be all others: an
// election waits for them. In a restore it also waits for their reports.
func (n *Member) Seek() {
	n.work.Go(func() { n.links.Seek(n.ctx) })
	if n.restores() {
		n.work.Go(func() { n.runRestore(n.ctx) })
	}
}

// StartGossip begins to gossip.
func (n *Member) StartGossip(ctx context.Context) error {
	err := n.links.StartGossip(ctx, Gossip{Changed: n.LookSoon, Leader: n.gossipedLeader})
	if err == nil {
		n.work.Go(func() { n.links.KeepGossip(n.ctx) })
	}
	return err
}

// Start begins to take part in the running of the cluster. ctx bounds the first look at
// whether clients may be sent here.
func (n *Member) Start(ctx context.Context) {
	n.work.Go(func() { n.followLeaders(n.ctx) })
	n.work.Go(func() { n.reconciler.Run(n.ctx) })
	n.work.Go(func() { n.comparer.Run(n.ctx) })
	n.work.Go(func() { n.cfg.Quota.Run(n.ctx) })
	n.work.Go(func() { n.links.WatchSecrets(n.ctx) })
	n.directory.Watch(func(directory.Event) { n.LookSoon() })
	n.work.Go(func() { n.tend(n.ctx) })
	n.startFitness(ctx)
}

// Leave hands over what this node leads and has the others know that it goes, so that
// nobody waits for it.
func (n *Member) Leave(ctx context.Context) {
	n.links.Leave(ctx)
	n.Stop()
	n.handOver(ctx)
}

// Stop ends what the Member does by itself.
func (n *Member) Stop() {
	n.end()
	n.work.Wait()
}

// tendEvery is how often a node looks whether it is as the directory wants it,
// when nothing tells it to.
const tendEvery = time.Second

// LookSoon asks for a look soon. It does not block.
func (n *Member) LookSoon() {
	select {
	case n.lookSoon <- struct{}{}:
	default:
	}
}

// tend keeps this node as the directory wants it, until ctx ends.
func (n *Member) tend(ctx context.Context) {
	w := newWatchers(n)
	defer w.done.Wait() // they end with ctx
	tick := time.NewTicker(tendEvery)
	defer tick.Stop()
	for {
		n.tendOnce(ctx, w)
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-n.lookSoon:
		}
	}
}

func (n *Member) tendOnce(ctx context.Context, w *watchers) {
	wanted, _ := n.directory.ShardMap()
	for id, voters := range wanted {
		n.table.SetVoters(id, voters)
	}
	n.introduce(ctx)
	n.raiseLevel(ctx)
	n.stampDisk(ctx)
	n.tendGroups(ctx)
	n.links.Recheck()
	members := n.directory.Nodes()
	ids := make([]covey.NodeID, len(members))
	for i, m := range members {
		ids[i] = m.ID
	}
	w.watch(ctx, ids)
	n.seekLeaders(ctx)
	if g := n.links.gossip.Load(); g != nil {
		n.relearn(g.Leaders())
		g.SetLoad(n.cfg.Load())
		w.forgetStrangers(g, ids)
	}
	n.reconciler.Kick()
}

// relearn takes from this node's own groups, and from gossip, who leads: both tell
// what is new, and that may have come when the directory did not have the leader yet,
// or a group here was still believed to know better.
func (n *Member) relearn(gossiped map[covey.ShardID]membership.Leader) {
	for _, g := range n.host.Status() {
		if g.Leader != 0 {
			n.table.Learn(g.Group, g.Term, g.Leader)
		}
	}
	for _, l := range gossiped {
		n.gossipedLeader(l)
	}
}

// gossipedLeader takes in what gossip says of a leader. Of its own groups a node knows
// better, and a node that is no member of the cluster leads nothing.
func (n *Member) gossipedLeader(l membership.Leader) {
	if l.Node == n.folder.ID || !l.Quorum || n.leaders.known(l.Shard) {
		return
	}
	if m, ok := n.directory.Node(l.Node); ok && m.State != directory.Removed {
		n.table.Hear(l.Shard, l.Term, l.Node)
	}
}

// introduce tells the directory what this node says of itself, if it says
// something else than the directory has.
func (n *Member) introduce(ctx context.Context) {
	me, ok := n.directory.Node(n.folder.ID)
	info := n.links.Info()
	if !ok || me.State == directory.Removed || me.NodeInfo == info {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if err := n.directory.UpdateNode(ctx, n.folder.ID, info); err != nil && !errors.Is(err, covey.Unavailable) && ctx.Err() == nil {
		n.log.Warn("could not tell the cluster of this node's address", "err", err)
	}
}
