package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/inbound/spam"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/meeting"
	"github.com/covey-mail/covey/internal/calendar/meetingmail"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/service/push"
	"github.com/covey-mail/covey/junk"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/membership"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/contents"
	"github.com/covey-mail/covey/node/internal/lineage"
	"github.com/covey-mail/covey/node/internal/quotawarn"
	"github.com/covey-mail/covey/node/internal/repair"
	"github.com/covey-mail/covey/node/internal/upkeep"
	"github.com/covey-mail/covey/node/quota"
	"github.com/covey-mail/covey/node/route"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/storage/seglog"
)

// An engine is the node's storage layer: the log, the Raft groups that share it, and their state
// machines. A replica.Host (the Raft host) runs the groups. The zero value can be stopped.
type engine struct {
	log         *seglog.Log
	host        *replica.Host
	state       *directory.State
	directory   *directory.Service
	replicas    *cluster.Replicas
	databases   contents.Local
	findings    *repair.Ledger // the damage found in the databases
	repairs     *repair.Service
	shards      *route.Shards // routes requests to shards on any node
	mailboxes   *mailbox.Service
	collections *collection.Service
	meetings    *meeting.Service
	junk        *junk.Service
	scrubber    *storage.Scrubber  // verifies the message bodies in log
	compactor   *storage.Compactor // nil until the services have started
	upkeep      *upkeep.Service    // checks the databases, and adds checksums to them
	quota       *quota.Board
	warner      *quotawarn.Service
	spam        *spam.Service
	queue       atomic.Pointer[delivery.Queue] // nil until the services have started
	push        atomic.Pointer[push.Service]   // nil until the servers have been created

	cancel  context.CancelFunc // nil until the Raft host runs
	stopped chan struct{}      // closed when the Raft host has stopped
	err     error              // the Raft host's error; valid once stopped is closed

	meetingOverflows meetingmail.Overflows
}

// openEngine opens the log and the state machines, and starts the Raft host, which then owns them.
func (n *Node) openEngine(ctx context.Context) (err error) {
	e := &n.engine
	e.stopped = make(chan struct{})
	sizes := n.memory.engineSizes(1)
	e.log, err = seglog.Open(seglog.Config{
		CacheBytes: sizes.logCache,
		Dir:        n.dataDir.Path("log"), FS: n.sys.FS, SegmentSize: n.cfg.Limits.SegmentSize, Keep: n.cfg.Limits.LogKeep, Logger: n.cfg.Logger,
	})
	if err != nil {
		return err
	}
	repairs := repairHost{n}
	if err := repairs.startup().Drop(ctx, n.links, e.log); err != nil {
		return err
	}
	sizes = n.memory.engineSizes(shardDivisor(n.storedShards(), n.dataDir.Self.Shards)) // until followShards runs
	m := replica.NewMetrics()
	n.metrics.MustRegister(m.Collectors()...)
	e.host, err = replica.New(replica.Config{
		Node: n.dataDir.ID, Log: e.log, Logger: n.cfg.Logger, Metrics: m, Transport: n.links.Raft(), Quiet: n.links.Quiet,
		// These callbacks run only after the Raft host has started or received a message. By then
		// n.member is set.
		Led:     func(l replica.Leadership) { n.member.Led(l) },
		Unknown: func(covey.ShardID, covey.NodeID) { n.member.LookSoon() },
		Yield: func(id covey.ShardID) bool {
			return n.member.Yields(id) || e.upkeep.Converter.Claimed(id) || e.repairs.Unfit(id, n.dataDir.ID)
		},
		Hold:            n.holdEntries,
		Partner:         n.partner,
		FetchRate:       n.fetchRate,
		Distant:         n.isPermanentStandby,
		Refuse:          func(id covey.ShardID, node covey.NodeID) bool { return n.member.Refuses(id, node) },
		Forward:         []covey.ShardID{covey.DirectoryShard}, // any node may propose a directory change
		CheckpointEvery: time.Duration(n.cfg.Limits.CheckpointEvery),

		MaxInboundBytes: sizes.inbound, MaxNodeProposalBytes: sizes.proposed, MaxInflightBytes: sizes.inflight, MaxApplyBytes: sizes.apply,
	})
	if err != nil {
		return err
	}
	if err := n.rewriteGroups(); err != nil {
		return err
	}
	if err := n.openDirectory(sizes); err != nil {
		e.findings.Failed(covey.DirectoryShard, err)
		return err
	}
	if err := n.openShards(sizes); err != nil {
		return err
	}
	if err := n.groupsRewritten(); err != nil {
		return err
	}
	e.repairs = repairs.newService()
	e.upkeep = n.newUpkeep()
	n.member = cluster.NewMember(cluster.MemberConfig{
		Folder: n.dataDir, Links: n.links, Host: e.host, Replicas: e.replicas, Directory: e.directory, State: e.state, Table: n.table,
		Hostname: n.cfg.Node.Hostname, Quota: e.quota, Load: n.load, Stopped: e.stopped, LeaderChanged: n.leaderChanged, Logger: n.cfg.Logger, Metrics: n.metrics,
		Finalize: n.cfg.Cluster.Finalize, Converting: e.upkeep.Converter.ClaimedBy, Unfit: e.repairs.Unfit, KeptOut: e.repairs.KeptOut,
	})
	err = n.links.Lineage().RecordStart(lineage.Engine{Log: e.log, Host: e.host, Directory: e.directory, Stamp: n.member.Stamp})
	if err != nil {
		return err
	}
	e.host.HoldSoleVoters() // until checkHistory
	n.member.Answer()       // registers the handlers for peer requests
	e.run()
	n.newRecoveryAgent() // after run, because it may stop the engine
	return nil
}

func (n *Node) openDirectory(sizes engineSizes) (err error) {
	e := &n.engine
	e.state, err = directory.OpenState(directory.Config{
		Path: n.dataDir.Path("directory.db"), FS: n.sys.FS, VFS: n.sys.VFS, Checksums: n.sys.foundsWithChecksums(n.dataDir),
		CacheBytes: sizes.directoryCache, CacheRows: sizes.directoryRows, AddressBytes: sizes.addresses,
	})
	if err != nil {
		return err
	}
	directory.Inspector{State: e.state}.OnDamage(func(err error) { e.findings.Failed(covey.DirectoryShard, err) })
	if err := e.host.Add(covey.DirectoryShard, e.state, n.dataDir.Founders()); err != nil {
		return errors.Join(err, e.state.Close())
	}
	e.directory, err = directory.New(directory.ServiceConfig{
		State: e.state, Proposer: cluster.Patient(e.host, n.table), Logger: n.cfg.Logger, Outside: n.newAccountSource(),
		Hasher: password.NewHasherWithin(n.memory.total), HideColleagues: n.cfg.Webmail.HideColleagues,
	})
	if err == nil {
		n.links.SetDirectory(e.directory)
	}
	return err
}

func (n *Node) openShards(sizes engineSizes) (err error) {
	e := &n.engine
	if err := n.sys.FS.MkdirAll(n.dataDir.Path("shards"), 0o700); err != nil {
		return fmt.Errorf("create the shards directory: %w", err)
	}
	fits := func(bytes int64) bool { return bytes <= n.disk.spare() }
	_, shards := e.directory.Cluster()
	founding := shards == 0 && n.sys.foundsWithChecksums(n.dataDir)
	e.replicas = cluster.NewReplicas(cluster.ReplicasConfig{
		Folder: n.dataDir, Log: e.log, Host: e.host, VFS: n.sys.VFS, Logger: n.log, Fits: fits,
		CacheBytes: sizes.shardCache, Mailboxes: sizes.mailboxes, Arrived: e.arrived,
		Damaged: e.findings.Failed, Unusable: repairHost{n}.unusable,
		Checksums: func() bool { return founding || feature.PageChecksums.On(e.directory.Level()) },
		Changed: func(shard covey.ShardID, account covey.AccountID, box covey.MailboxID) {
			if box == storage.LessonsChanged {
				e.spam.Changed(shard, account)
				return
			}
			if box == storage.MeetingDropped {
				e.meetingOverflows.Add(shard, account)
				return
			}
			if box == storage.MovedAway {
				e.movedAway(shard, account)
				return
			}
			e.mailboxes.Changed(shard, account, box)
			e.quota.Touch(shard, account)
		},
	})
	e.databases = contents.Local{Directory: e.state, Replicas: e.replicas, Host: e.host, Level: n.sys.Level, Fits: n.disk.fitsCheck}
	e.shards = route.NewShards(route.Config{
		Self: n.dataDir.ID, Table: n.table, Groups: e.host, Local: e.replicas.Reader, Call: n.links.Propose, Sort: n.newFilterer().Sort,
		Admit:    n.admitToShard,
		Pipeline: e.host, Space: n.checkShardSpace,
	})
	n.links.Handle(cluster.MethodPropose, e.shards.Serve)
	m := storage.NewScrubberMetrics()
	e.scrubber, err = storage.NewScrubber(storage.ScrubberConfig{
		Log: e.log, Shards: e.replicas.Copy, Every: time.Duration(n.cfg.Limits.ScrubEvery), Metrics: m, Logger: n.cfg.Logger,
		Fetch: func(ctx context.Context, id covey.ShardID, p storage.Part) ([]byte, error) {
			return n.member.FetchPart(ctx, id, p)
		},
	})
	if err != nil {
		return err
	}
	n.metrics.MustRegister(m.Collectors()...)
	// Create this before opening the state machines, which call it as soon as they apply commands.
	e.mailboxes = mailbox.New(mailbox.Config{
		Shards: e.shards, Bodies: e.log, Repair: e.scrubber.Repair, Room: n.checkShardSpace, Logger: n.cfg.Logger,
		UploadMemory: n.memory.uploads, ProposalMemory: n.memory.proposals, UploadTurns: n.memory.uploadSlots,
		Most: n.disk.maxAccountSize, Crowded: n.warnLargeAccount, Headings: n.threadingSupported, KeepDeleted: n.keepDeleted, PurgingDrafts: n.dropAutosaves,
		Imports:       func() bool { return feature.Transfer.On(e.directory.Level()) },
		KeepIdentical: func() bool { return feature.IdenticalMessages.On(e.directory.Level()) },
		RetainLimit:   directory.DeletedMail{Directory: e.directory}.Limit,
		Uploads:       mailbox.NewSequence(n.dataDir.ID, n.dataDir.Self.Boot),
		Index: &mailbox.IndexConfig{
			FS: n.dataDir.FS, Dir: n.dataDir.IndexPath, Shards: covey.ShardID(n.dataDir.Self.Shards), Grown: e.directory.Shards, Free: n.disk.spare,
		},
	})
	e.collections = collection.NewService(n.memory.share(collectionsShare), e.directory.Level)
	e.meetings = meeting.New(meeting.Config{Directory: e.directory, Memory: n.memory.meetings})
	n.newQuota()
	n.newSpamFilter()
	n.newJunk()
	return e.replicas.Open()
}

// newQuota creates the tracker of over-quota accounts and the quota warnings. It must run after the
// directory is open and before any state machine calls Touch.
func (n *Node) newQuota() {
	e := &n.engine
	e.warner = quotawarn.New(quotawarn.Config{
		Directory: e.directory, Mailboxes: e.mailboxes, Shards: e.shards, Led: n.ledShards, Now: time.Now,
		Scanned: func(id covey.ShardID) bool { return e.quota.Scanned(id) },
		Logger:  n.cfg.Logger.With("component", "quota"),
	})
	n.metrics.MustRegister(e.warner.Collectors()...)
	e.quota = quota.New(quota.Config{
		Self: n.dataDir.ID, Accounts: e.directory, Led: n.ledShards, Checked: e.warner.Observe,
		Leader: func(id covey.ShardID) covey.NodeID {
			leader, _ := n.table.Known(id)
			return leader
		},
		Used: func(id covey.ShardID, account covey.AccountID) (int64, error) {
			r, ok := e.replicas.Reader(id)
			if !ok {
				return 0, covey.Errorf(covey.Unavailable, "shard %d has no replica on this node", id)
			}
			a, err := r.Account(account)
			return a.Bytes, err
		},
	})
	e.directory.WatchQuotas(e.quota.Requote)
	n.metrics.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "covey_accounts_over_quota", Help: "Over-quota accounts in the shards that this node leads, as reported to other nodes.",
	}, func() float64 { return float64(e.quota.Over()) }))
}

// ledShards returns the mailbox shards that this node leads.
func (n *Node) ledShards() (ids []covey.ShardID) {
	for _, g := range n.engine.host.Status() {
		if g.Leader == n.dataDir.ID && g.Fault == nil && g.Group != covey.DirectoryShard {
			ids = append(ids, g.Group)
		}
	}
	return ids
}

// load returns the load figures that are reported to other nodes.
func (n *Node) load() membership.Load {
	free := n.disk.free.Load()
	used := n.engine.log.Totals().Disk
	return membership.Load{DiskUsed: uint64(max(used, 0)), DiskFree: uint64(max(free, 0)), Connections: openConnections(n.conns)}
}

// movedAway deletes an account's text index and sends its redirected mail on without delay.
func (e *engine) movedAway(shard covey.ShardID, account covey.AccountID) {
	e.mailboxes.DropIndex(shard, account)
	if q := e.queue.Load(); q != nil {
		q.Kick()
	}
}

func (e *engine) run() {
	ctx, cancel := context.WithCancel(context.Background())
	e.cancel = cancel
	go func() {
		defer close(e.stopped)
		e.err = e.host.Run(ctx)
	}()
}

// stop stops the Raft host, which closes the state machines, and waits for it.
func (e *engine) stop() error {
	switch {
	case e.cancel != nil:
		e.cancel()
		<-e.stopped
		return e.err
	case e.host != nil:
		// Startup failed early. Call Run with a canceled context so that it closes the state machines.
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		return e.host.Run(ctx)
	}
	return nil
}

func (e *engine) close() error {
	if e.log == nil {
		return nil
	}
	return e.log.Close()
}
