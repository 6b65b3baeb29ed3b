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

// services are what front ends ask.
type services struct {
	delivery  *delivery.Service
	queue     *delivery.Queue
	describer *mailbox.Describer
	replier   *filter.Replier // vacation replies
	outbound  *outbound.Service
	policies  *mtasts.Cache // of the domains that it sends to
	keys      *keys.Keeper  // that sign what it sends
	logon     *logon.Service
	history   *history.Log // of log-ins, for people
	guesses   *guesses
	accounts  *sqluser.Service // from an SQL database
	ended     chan struct{}    // gets something when log-ins do not count any more
}

func (n *Node) startServices(context.Context) error {
	e := &n.engine
	n.makeKeys()
	n.delivery = delivery.New(delivery.Config{
		Directory: e.directory, Mailboxes: e.mailboxes, Shards: freshShards{e.shards, n.member.Stale}, Room: n.member.Intake, Reachable: e.shards.Reachable, Used: e.quota.Used,
		QueueSupported: func() bool { return e.directory.Level() >= directory.LevelQueues },
		Node:           n.folder.ID, Boot: n.folder.Self.Boot, AskNode: n.links.AskAgain,
		Outgoing: &delivery.OutgoingConfig{
			Supported: n.sends, Holds: func() bool { return e.directory.Level() >= directory.LevelOutgoing }, Key: n.signingKey, Lifetime: outbound.Lifetime,
			Letters:          func() bool { return e.directory.Level() >= directory.LevelLetters },
			HourlyRecipients: n.cfg.Limits.OutboundRecipients,
			Ready:            func(id covey.ShardID) { n.outbound.Kick(id) },
		},
	})
	n.loadRetries()
	n.links.ServeDelivery(n.delivery)
	n.makeQueue()
	n.makeDescriber()
	n.makeReplier()
	if err := n.makeOutbound(); err != nil {
		return err
	}
	if err := n.startLogon(); err != nil {
		return err
	}
	n.metrics.MustRegister(e.directory.Metrics().Collectors()...)
	n.metrics.MustRegister(n.logon.Metrics().Collectors()...)
	n.openAccounts()
	for _, work := range []func(context.Context){
		n.watchDisk, n.record.Run, n.confirm, n.runQueue, n.runOutbound, n.runPolicies, n.runRetries, n.runKeys, e.scrubber.Run, n.guesses.run,
		e.mailboxes.RunIndexer, n.runDescriber, n.runRecents, n.runReplier,
	} {
		n.background.Go(func() { work(n.work) })
	}
	return n.startCompactor()
}

// confirmEvery is how long a delivery's confirmation may wait for another
// delivery to travel with.
const confirmEvery = 500 * time.Millisecond

func (n *Node) confirm(ctx context.Context) {
	tick := time.NewTicker(confirmEvery)
	defer tick.Stop()
	n.delivery.Run(ctx, tick.C)
}

// saveRecentsEvery is how long it may be known to this node alone which messages were recent.
const saveRecentsEvery = 10 * time.Second

func (n *Node) runRecents(ctx context.Context) {
	tick := time.NewTicker(saveRecentsEvery)
	defer tick.Stop()
	n.engine.mailboxes.SaveRecents(ctx, tick.C)
}

// startCompactor begins to give back the room of deleted mail.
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
			n.log.Error("compaction ended", "err", err)
		}
	})
	return nil
}
