// Package node starts and stops a node of Covey: its data folder, its configuration, its
// disk and its listeners, around the engine, the services and the front ends. The order is
// written down in Start and in Stop.
//
// Below it, node/cluster has the node's part in its cluster, and node/control what an
// operator can ask for. Two nodes can run in one process; nothing here is global.
// Configuration comes in as a Config; reading files and the environment is cmd's affair.
package node

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/control"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/node/maillog"
	"github.com/covey-mail/covey/node/route"
)

// A Node is a running node. Its methods may be called concurrently.
type Node struct {
	cfg     Config
	sys     System
	log     *slog.Logger
	started time.Time
	metrics *prometheus.Registry
	conns   *serve.Metrics // of all listeners for clients

	memory budgets
	folder *folder.Folder
	disk   *disk
	record *maillog.Log // of mail, for people
	certs  *certs
	table  *route.Table // who leads each shard
	links  *cluster.Links
	engine engine
	member *cluster.Member
	led    map[covey.ShardID]bool // those that this node led when leaderChanged was last called
	services
	control *control.Server // what operators can ask for
	fronts  fronts
	lmtp    places // where other nodes take LMTP

	ready      atomic.Bool // Start is over and Stop has not begun
	background sync.WaitGroup
	work       context.Context // ends what runs in background
	endWork    context.CancelFunc
	stop       sync.Once
	stopErr    error
}

// drainTimeout is what transactions under way have to finish when the node stops.
const drainTimeout = 15 * time.Second

// Start starts a node and returns when it serves. ctx bounds the start only.
//
// The order, with the reason for each step:
//
//  1. the folder is locked and says who we are, before anything can write to it;
//  2. the reserve is taken, or given up on a full disk, so that the rest has room;
//  3. the start is counted, so that delivery ids never repeat;
//  4. the peer port answers, so that nodes that wait for each other can find out;
//  5. a new node makes a cluster or joins one: all that follows belongs to one;
//  6. the log is opened: it is the authority on what happened;
//  7. the states are opened and replay what the log has above them;
//  8. groups of which this node is the quorum elect it, and the directory comes:
//     nothing can be acknowledged before;
//  9. gossip, for which the directory has the addresses;
//  10. services, which propose to the groups;
//  11. the admin socket, so that an operator can look at a node that waits;
//  12. the front ends, because a listener that answers promises service;
//  13. the part in the cluster, which ends sessions of the front ends.
func Start(ctx context.Context, cfg Config) (*Node, error) {
	return StartOn(ctx, cfg, System{})
}

// StartOn is Start on another system.
func StartOn(ctx context.Context, cfg Config, sys System) (*Node, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	n := &Node{
		cfg: cfg, sys: sys.withDefaults(), log: cfg.Logger.With("component", "node"), started: time.Now(), metrics: prometheus.NewRegistry(),
		conns: serve.NewMetrics(), table: route.NewTable(), led: make(map[covey.ShardID]bool),
	}
	n.work, n.endWork = context.WithCancel(context.Background())
	n.metrics.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	n.memory = newBudgets(cfg.Limits.MemoryLimit())
	n.warnOfMemoryAboveCgroup()
	n.metrics.MustRegister(n.memory.collectors()...)
	for _, step := range []func(context.Context) error{
		n.openFolder, n.openLinks, n.enterCluster, n.openEngine, n.elect, n.found, n.startGossip,
		n.startServices, n.startAdmin, n.startFronts, n.startMember,
	} {
		if err := step(ctx); err != nil {
			return nil, errors.Join(withAdvice(err), n.halt(n.log.Debug)) // nothing stands between the operator and the reason
		}
	}
	n.ready.Store(true)
	n.log.Info("ready", "version", cfg.Version, "memory", bytesize.Format(n.memory.total), "took", time.Since(n.started).Round(time.Millisecond))
	return n, nil
}

// Listening returns the addresses of the listeners, in the order of [listen].
func (n *Node) Listening() []Listening {
	n.fronts.mu.Lock()
	defer n.fronts.mu.Unlock()
	return slices.Clone(n.fronts.listening)
}

// Failed is closed when the engine has stopped by itself: the node cannot go on
// and must be stopped. Stop returns the reason.
func (n *Node) Failed() <-chan struct{} { return n.engine.stopped }

// Stop stops the node and returns why it failed, if it did. It may be called
// more than once and waits for the first call.
//
// The order, with the reason for each step:
//
//  1. not ready: a load balancer looks elsewhere, for which it has [node] drain;
//  2. what this node leads is handed to others, and they hear that it goes, so
//     that nobody waits for it;
//  3. the front ends finish what is under way and take nothing new: everything
//     below still works for them;
//  4. background work, which proposes to the groups too;
//  5. the admin socket, after the front ends, so that status answers while they
//     finish, and before the states are closed under a check;
//  6. the host: it answers what waits, checkpoints the states and closes them;
//  7. gossip and links, which the host needed;
//  8. the log, which the states' last checkpoint needed;
//  9. the records of mail and of log-ins, of which everything above may have written the
//     last line;
//  10. the lock, when nothing writes any more.
func (n *Node) Stop() error { return n.halt(n.log.Info) }

// halt is Stop with a log of its own.
func (n *Node) halt(say func(string, ...any)) error {
	n.stop.Do(func() {
		if n.ready.Swap(false) {
			n.drain()
		}
		say("stopping")
		ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
		defer cancel()
		if n.member != nil {
			n.member.Leave(ctx)
		}
		n.stopErr = n.end(ctx)
		say("stopped", "err", n.stopErr)
	})
	return n.stopErr
}

// drain serves on for [node] drain, unless the engine ends.
func (n *Node) drain() {
	d := time.Duration(n.cfg.Node.Drain)
	if d == 0 {
		return
	}
	n.log.Info("not ready any more, and serving on until clients are sent elsewhere", "for", d)
	select {
	case <-time.After(d):
	case <-n.engine.stopped:
	}
}

// Kill ends the node as a crash of it looks to others: links and sessions break
// where they are, nothing is handed over and nobody is told. It returns when
// nothing of the node runs any more, and does nothing after Stop.
func (n *Node) Kill() {
	n.stop.Do(func() {
		n.ready.Store(false)
		n.links.Close()
		n.member.Stop()
		n.outbound.Kill()
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		n.stopErr = n.end(ctx)
		n.log.Info("killed", "err", n.stopErr)
	})
}

// end stops what has no part in the cluster; the front ends have until ctx ends.
func (n *Node) end(ctx context.Context) error {
	errs := []error{n.fronts.shutdown(ctx)}
	n.endWork()
	n.background.Wait()
	if n.fronts.admin != nil {
		errs = append(errs, n.fronts.admin.stop())
	}
	errs = append(errs, n.engine.stop())
	if n.links != nil {
		n.links.Close()
	}
	errs = append(errs, n.engine.close())
	if n.record != nil {
		n.record.Close()
	}
	n.history.Close()
	if n.folder != nil {
		errs = append(errs, n.folder.Close())
	}
	return errors.Join(errs...)
}
