// Package node starts and stops a Covey node. It assembles the storage engine, the services and the
// protocol servers, and manages the data directory, disk space and listeners. Start and Stop
// document the order, and jobs.go lists the background work.
//
// Package node/cluster implements cluster membership, and node/control the administrative
// operations. There is no global state, so several nodes can run in one process. The configuration
// is passed in as a Config; cmd/covey reads it from files and the environment.
package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/control"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/node/internal/probe"
	"github.com/covey-mail/covey/node/maillog"
	"github.com/covey-mail/covey/node/recovery"
	"github.com/covey-mail/covey/node/route"
)

// A Node is a running node. Its methods may be called concurrently.
type Node struct {
	cfg     Config
	sys     System
	log     *slog.Logger
	started time.Time
	metrics *prometheus.Registry
	charted *prometheus.Registry // the metrics that the console charts; see registerCharted
	conns   *serve.Metrics       // shared by all client listeners

	memory  budgets
	dataDir *folder.Folder
	disk    *disk
	mailLog *maillog.Log // mail log, for covey trace
	certs   *certs
	table   *route.Table // the leader of each shard
	links   *cluster.Links
	engine  engine
	member  *cluster.Member
	led     map[covey.ShardID]bool // shards that this node leads, as last reported to leaderChanged
	services
	control *control.Server // administrative operations
	servers servers
	startup startup
	probe   *probe.Probe
	lmtp    lmtpAddrs // the nodes' LMTP addresses

	agent      *recovery.Agent
	plan       *recovery.Record                 // the recovery that this start carries out, or nil
	recovering atomic.Bool                      // the directory does not reflect that plan yet
	renewal    atomic.Pointer[recovery.Renewal] // a request that the directory does not reflect yet
	aborted    atomic.Pointer[error]            // see abort
	unanswered atomic.Bool                      // outbound mail is held for the standby, and the directory does not say so yet

	awaited   covey.NodeID // the standby that awaitStandby has waited for
	restoring bool         // only the engine runs; see Restore

	ready      atomic.Bool // Start has returned and Stop has not been called
	jobs       job.Set     // see jobsAt
	background sync.WaitGroup
	work       context.Context // canceled to stop the background goroutines
	cancelWork context.CancelFunc
	stop       sync.Once
	stopErr    error
}

// drainTimeout is how long transactions in progress have to finish when the node stops.
const drainTimeout = 15 * time.Second

// Start starts a node and returns once it is serving. ctx limits only the startup.
//
// The steps, in order:
//
//  1. Lock the data directory and read the node's identity and level, before anything writes to it.
//  2. Allocate the disk reserve, or release it on a full disk so that startup has space.
//  3. Increment the boot counter, so that delivery IDs never repeat.
//  4. Open the peer port, so that nodes waiting for each other can make contact, and the metrics
//     listeners and admin socket, so that probes and commands can tell what this node waits for.
//  5. On a new node, form or join a cluster. All later steps require a cluster.
//  6. Open the log, which is the source of truth. Drop a damaged directory, if that is due.
//  7. Open the state machines and replay the log entries that they lack. Compare this node's
//     history with the others'; the main node of a pair waits for its standby to do that.
//  8. Win the elections in Raft groups where this node is the only voter, and wait for the
//     account directory to become available. Nothing can be acknowledged before that.
//  9. Start gossip, using the addresses in the directory.
//  10. Start the services, which submit commands to the Raft groups.
//  11. Accept admin operations, so that an operator can inspect a node that is still waiting.
//  12. Open the client listeners, now that requests can be served.
//  13. Start cluster management (cluster.Member), which uses the protocol servers to end sessions.
//  14. Renew UIDVALIDITY if that was requested. Until then the shards admit no sessions or mail.
//
// After covey cluster recover, the steps in recover.go run between these.
func Start(ctx context.Context, cfg Config) (*Node, error) {
	return StartOn(ctx, cfg, System{})
}

// StartOn is like Start but uses sys instead of the real disk and network.
func StartOn(ctx context.Context, cfg Config, sys System) (*Node, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	n := &Node{
		cfg: cfg, sys: sys.withDefaults(), log: cfg.Logger.With("component", "node"), started: time.Now(), metrics: prometheus.NewRegistry(),
		charted: prometheus.NewRegistry(), conns: serve.NewMetrics(), table: route.NewTable(), led: make(map[covey.ShardID]bool),
	}
	n.cfg.Limits.SegmentSize = cmp.Or(sys.SegmentSize, cfg.Limits.SegmentSize)
	n.startup.progress = sys.Progress
	n.work, n.cancelWork = context.WithCancel(context.Background())
	n.metrics.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), machineInfo(), &n.jobs)
	n.memory = newBudgets(cfg.Limits.MemoryLimit())
	n.warnIfAboveCgroup()
	n.metrics.MustRegister(n.memory.collectors()...)
	for _, step := range []func(context.Context) error{
		n.startup.announce("opening the data directory"), n.openDataDir, n.loadRecovery, n.checkNotRolledBack, repairHost{n}.openLedger, n.openLinks, n.openStatusListeners,
		n.startup.announce("looking for its cluster"), n.checkMembership, n.enterCluster,
		n.startup.announce("waiting for the other survivors of a recovery"), n.awaitSurvivors,
		n.startup.announce("opening the log and the databases"), n.openEngine,
		n.startup.announce("comparing its history with the other nodes'"), n.checkHistory, n.watchMembership,
		n.startup.announce("waiting for the shards to have leaders"), n.elect, n.finishRecovery, n.holdWithoutStandby,
		n.startup.announce("starting its services"), n.bootstrap, n.startGossip,
		n.startServices, n.startProbe, n.startAdmin, n.startServers, n.startMember, n.startRenewal,
	} {
		if err := step(ctx); err != nil {
			stopErr := n.halt(n.log.Debug) // log quietly, so that the error stands out
			sys.directoryDamage = nil
			if (repairHost{n}).canRetryStart(err) {
				sys.directoryDamage = err
				return StartOn(ctx, cfg, sys)
			}
			if errors.Is(stopErr, ErrRestart) {
				return StartOn(ctx, cfg, sys)
			}
			if n.aborted.Load() != nil { // the step's error is only a consequence
				return nil, stopErr
			}
			err = withSpaceHint(err, cfg, n.sys.Free)
			return nil, errors.Join(withCorruptionHint(err), stopErr)
		}
	}
	n.ready.Store(true)
	if n.links.Removed() {
		n.log.Error("started, but not ready: this node was removed from the cluster")
		return n, nil
	}
	n.log.Info("ready", "version", cfg.Version, "memory", bytesize.Format(n.memory.total), "took", time.Since(n.started).Round(time.Millisecond))
	return n, nil
}

// Listening returns the addresses of the listeners, in the order of [listen].
func (n *Node) Listening() []Listening {
	n.servers.mu.Lock()
	defer n.servers.mu.Unlock()
	return slices.Clone(n.servers.listening)
}

// Failed returns a channel that is closed if the storage engine stops by itself. The caller must
// then call Stop, which returns the reason.
func (n *Node) Failed() <-chan struct{} { return n.engine.stopped }

// Stop stops the node and returns the error that made it fail, if any. Later calls wait for the
// first one and return the same result.
//
// The steps, in order:
//
//  1. Report not ready, and wait for the drain period so that load balancers notice.
//  2. Transfer leadership and announce the departure, so that no node waits for this one.
//  3. Let the protocol servers finish their work while everything below them still runs.
//  4. Stop the background work, which also submits commands to the Raft groups.
//  5. Close the admin socket: after the servers, so that status works while they finish,
//     and before the state machines, which a running check may be using.
//  6. Stop the Raft groups. They complete pending requests, then checkpoint and close
//     the state machines.
//  7. Stop gossip and the peer links, which the Raft groups needed.
//  8. Close the log, which the last checkpoint needed.
//  9. Close the mail log and login history, which all of the above may have written to.
//  10. Unlock the data directory, now that nothing writes to it.
func (n *Node) Stop() error { return n.halt(n.log.Info) }

// halt implements Stop. It reports its progress to the given logging function.
func (n *Node) halt(log func(string, ...any)) error {
	n.stop.Do(func() {
		if n.ready.Swap(false) {
			n.drain()
		}
		log("stopping")
		ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
		defer cancel()
		if n.member != nil {
			n.member.Leave(ctx)
		}
		n.stopErr = n.shutdown(ctx)
		log("stopped", "err", n.stopErr)
	})
	return n.stopErr
}

// drain waits for the configured drain period, unless the engine stops first.
func (n *Node) drain() {
	d := time.Duration(n.cfg.Node.Drain)
	if d == 0 {
		return
	}
	n.log.Info("draining: reporting not ready while still serving clients", "for", d)
	select {
	case <-time.After(d):
	case <-n.engine.stopped:
	}
}

// Kill stops the node in a way that looks like a crash to others: links and sessions are cut,
// leadership is not transferred, and no node is notified. It returns once everything has stopped.
// It does nothing after Stop.
func (n *Node) Kill() {
	n.stop.Do(func() {
		n.ready.Store(false)
		n.links.Close()
		n.member.Stop()
		n.outbound.Kill()
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		n.stopErr = n.shutdown(ctx)
		n.log.Info("killed", "err", n.stopErr)
	})
}

// shutdown performs Stop's steps from 3 on. The protocol servers have until ctx is done to finish.
func (n *Node) shutdown(ctx context.Context) error {
	if n.logon != nil {
		n.logon.Close()
	}
	errs := []error{n.servers.shutdown(ctx)}
	if reason := n.aborted.Load(); reason != nil {
		errs = append(errs, *reason)
	}
	n.cancelWork()
	n.background.Wait()
	if n.servers.admin != nil {
		errs = append(errs, n.servers.admin.stop())
	}
	errs = append(errs, n.engine.stop())
	if n.links != nil {
		n.links.Close()
	}
	errs = append(errs, n.engine.close())
	if n.mailLog != nil {
		n.mailLog.Close()
	}
	n.history.Close()
	if n.dataDir != nil {
		errs = append(errs, n.dataDir.Close())
	}
	return errors.Join(errs...)
}

// ErrLocked is returned if another process is using the data directory.
var ErrLocked = folder.ErrLocked

// Runs reports whether a process has the data directory open.
func Runs(dir string) bool { return folder.Runs(dir) }

func (n *Node) openDataDir(context.Context) (err error) {
	if n.dataDir, err = folder.Open(n.sys.FS, n.cfg.Node.Data); err != nil {
		return err
	}
	if err := n.sys.checkLevel(n.dataDir); err != nil {
		return err
	}
	removeExportCopies(n.dataDir)
	n.log = n.log.With("node", n.dataDir.ID.String())
	n.cfg.Logger = n.cfg.Logger.With("node", n.dataDir.ID.String())
	if n.disk, err = openDisk(n.dataDir, n.sys.Free, n.cfg.Limits.DiskReserve, n.cfg.Logger); err != nil {
		return err
	}
	if err = n.dataDir.CountBoot(); err != nil {
		return err
	}
	n.openMailLog()
	n.certs, err = openCerts(n.dataDir, n.cfg, n.log)
	return err
}

// openMailLog starts saving log lines about mail, for covey trace.
func (n *Node) openMailLog() {
	fileSize := n.cfg.Limits.MailLogSize / maillog.Files
	n.mailLog = maillog.New(maillog.Config{Dir: n.dataDir.Dir, FS: n.sys.FS, Room: n.disk.checkSpace, FileSize: fileSize})
	n.metrics.MustRegister(n.mailLog.Collectors()...)
	n.cfg.Logger = slog.New(n.mailLog.Handler(n.cfg.Logger.Handler()))
}

func (n *Node) openLinks(context.Context) (err error) {
	c := n.cfg
	n.links, err = cluster.Open(cluster.Config{
		Folder: n.dataDir, Table: n.table, Version: c.Version, Level: n.sys.Level, Zone: c.Node.Zone, Advertise: c.Node.Advertise,
		Peer: c.Listen.Peer, Gossip: c.Listen.Gossip,
		SecretFile: c.Cluster.SecretFile, Join: c.Cluster.Join, Init: c.Cluster.Init, Standby: c.Node.Standby, Shards: c.Cluster.Shards, AcceptOlderDisks: c.Cluster.AcceptOlderDisks,
		Dial: n.sys.Dial, Transport: n.sys.Gossip, Lookup: n.sys.Lookup, Outbound: n.sys.Outbound,
		Waiting: n.startup.report, Logger: c.Logger, Metrics: n.metrics,
	})
	if err != nil {
		return withListenHint(err)
	}
	n.links.SetGuard(n.links.Lineage())
	return nil
}

func (n *Node) enterCluster(ctx context.Context) error { return n.links.Enter(ctx) }

// elect waits until this node's groups have leaders, where that is possible.
func (n *Node) elect(ctx context.Context) error { return n.member.Elect(ctx) }

func (n *Node) startGossip(ctx context.Context) error {
	return withListenHint(n.member.StartGossip(ctx))
}

func (n *Node) startMember(ctx context.Context) error {
	n.member.Start(n.jobs.Context(ctx))
	n.startJobs(afterMember)
	return nil
}

// withListenHint adds advice to an error from opening a listener.
func withListenHint(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w%s", err, listenHint(err))
}
