package node

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/delivery/filter"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/logon/history"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/node/keys"
	"github.com/covey-mail/covey/outbound"
	"github.com/covey-mail/covey/outbound/mtasts"
	"github.com/covey-mail/covey/sqluser"
	"github.com/covey-mail/covey/storage"
)

// services are the components that the protocol servers use.
type services struct {
	delivery  *delivery.Service
	queue     *delivery.Queue
	describer *mailbox.Describer
	replier   *filter.Replier // vacation replies
	outbound  *outbound.Service
	policies  *mtasts.Cache // MTA-STS policies of remote domains
	keys      *keys.Keeper  // DKIM keys
	logon     *logon.Service
	history   *history.Log // login history
	sharer    *loginSharer
	accounts  *sqluser.Service // SQL account database
	revoked   chan struct{}    // signaled when logins are revoked
}

func (n *Node) startServices(context.Context) error {
	e := &n.engine
	n.newKeys()
	n.delivery = delivery.New(delivery.Config{
		Directory: e.directory, Mailboxes: e.mailboxes, Shards: freshShards{e.shards, n.member.Stale}, Room: n.member.Intake, Reachable: e.shards.Reachable, Used: e.quota.Used,
		QueueSupported: func() bool { return e.directory.Level() >= directory.LevelQueues },
		Node:           n.dataDir.ID, Boot: n.dataDir.Self.Boot, AskNode: n.links.AskAgain,
		Outgoing: &delivery.OutgoingConfig{
			Supported: n.outboundEnabled, Holds: func() bool { return e.directory.Level() >= directory.LevelOutgoing }, Key: n.signingKey, Lifetime: outbound.Lifetime,
			Letters:          func() bool { return e.directory.Level() >= directory.LevelLetters },
			HourlyRecipients: n.cfg.Limits.OutboundRecipients,
			Ready:            func(id covey.ShardID) { n.outbound.Kick(id) },
		},
	})
	n.loadRetries()
	n.links.ServeDelivery(n.delivery)
	n.newQueue()
	n.newDescriber()
	n.newReplier()
	if err := n.newOutbound(); err != nil {
		return err
	}
	if err := n.startLogon(); err != nil {
		return err
	}
	n.metrics.MustRegister(e.directory.Metrics().Collectors()...)
	n.metrics.MustRegister(n.logon.Metrics().Collectors()...)
	n.openAccounts()
	for _, work := range []func(context.Context){
		n.watchDisk, n.mailLog.Run, n.runConfirmations, n.runQueue, n.runOutbound, n.runPolicies, n.runRetries, n.runKeys, e.scrubber.Run, n.sharer.run,
		e.mailboxes.RunIndexer, n.runDescriber, n.runRecents, n.runReplier,
	} {
		n.background.Go(func() { work(n.work) })
	}
	return n.startCompactor()
}

// confirmInterval is how long a delivery's confirmation may wait to be batched with another
// delivery.
const confirmInterval = 500 * time.Millisecond

func (n *Node) runConfirmations(ctx context.Context) {
	tick := time.NewTicker(confirmInterval)
	defer tick.Stop()
	n.delivery.Run(ctx, tick.C)
}

// saveRecentsInterval is how often this node's \Recent state is replicated.
const saveRecentsInterval = 10 * time.Second

func (n *Node) runRecents(ctx context.Context) {
	tick := time.NewTicker(saveRecentsInterval)
	defer tick.Stop()
	n.engine.mailboxes.SaveRecents(ctx, tick.C)
}

// startCompactor starts reclaiming the disk space of deleted mail.
func (n *Node) startCompactor() error {
	e := &n.engine
	tick := time.NewTicker(time.Duration(n.cfg.Limits.CompactEvery))
	m := storage.NewCompactorMetrics()
	c, err := storage.NewCompactor(storage.CompactorConfig{
		Log: e.log, Shards: e.replicas.Placers, Damaged: e.scrubber.Suspect, Checkpoint: e.host.Checkpoint,
		ProposeNoop: n.proposeNoop, Space: n.compactionSpace, NeedSpace: n.disk.compactionNeeds.Store,
		Tick: tick.C, Metrics: m, Logger: n.cfg.Logger,
	})
	if err != nil {
		return err
	}
	n.metrics.MustRegister(m.Collectors()...)
	n.background.Go(func() {
		defer tick.Stop()
		if err := c.Run(n.work); err != nil {
			n.log.Error("compaction stopped", "err", err)
		}
	})
	return nil
}
