package node

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/delivery/filter"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound/auth"
	"github.com/covey-mail/covey/internal/calendar/meetingmail"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/service/clamd"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/logon/history"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/node/acme"
	"github.com/covey-mail/covey/node/backups"
	"github.com/covey-mail/covey/node/control"
	"github.com/covey-mail/covey/node/internal/packing"
	"github.com/covey-mail/covey/node/internal/pickup"
	"github.com/covey-mail/covey/node/internal/sendlimit"
	"github.com/covey-mail/covey/node/keys"
	"github.com/covey-mail/covey/node/stats"
	"github.com/covey-mail/covey/outbound"
	"github.com/covey-mail/covey/outbound/mtasts"
	"github.com/covey-mail/covey/sqluser"
	"github.com/covey-mail/covey/sso"
	"github.com/covey-mail/covey/storage"
)

// services are the components that the protocol servers use.
type services struct {
	delivery  *delivery.Service
	queue     *delivery.Queue
	describer *mailbox.Describer
	packing   *packing.Service
	replier   *filter.Replier // vacation replies

	meetingSender   *meetingmail.Sender
	meetingReceiver *meetingmail.Receiver

	outbound   *outbound.Service
	sendLimits *sendlimit.Service
	policies   *mtasts.Cache // MTA-STS policies of remote domains
	keys       *keys.Keeper  // DKIM keys
	acme       *acme.Service // TLS certificates
	logon      *logon.Service
	history    *history.Log // login history
	sharer     *loginSharer
	accounts   *sqluser.Service // SQL or LDAP account source
	sso        *sso.Service
	revoked    chan struct{} // signaled when logins are revoked
	senderAuth *auth.Checker
	clamd      *clamd.Check // nil without [inbound] clamd

	backups      *backups.Service
	hostMail     *pickup.Service
	charts       *stats.Recorder
	runACME      func(context.Context, <-chan time.Time)
	runSetup     func(context.Context)
	runPublisher func(context.Context) // nil without [dns]

	startedControl  atomic.Pointer[control.Server]   // Node.control, for goroutines that start before it is set
	startedDelivery atomic.Pointer[delivery.Service] // the same for Node.delivery
}

func (n *Node) startServices(context.Context) error {
	e := &n.engine
	n.newKeys()
	n.newSendLimits()
	virusCheck, err := n.newVirusCheck()
	if err != nil {
		return err
	}
	n.delivery = delivery.New(delivery.Config{
		CheckMigrating: n.engine.directory.CheckMigrating,
		VirusCheck:     virusCheck,
		TraceSubjects:  e.directory.TraceSubjects,
		Directory:      e.directory, Mailboxes: e.mailboxes, Shards: freshShards{e.shards, n.member.Stale}, Room: n.member.Intake, Reachable: e.shards.Reachable, Used: e.quota.Used,
		QueueSupported:     func() bool { return feature.LocalQueue.On(e.directory.Level()) },
		AbandonedSupported: func() bool { return feature.AbandonedDeliveries.On(e.directory.Level()) },
		QueueKeepsVerdict:  n.verdicts, RejectSupported: n.rejects, Sent: n.userWrote,
		Node: n.dataDir.ID, Boot: n.dataDir.Self.Boot, AskNode: n.links.AskAgain,
		ExpansionMemory: n.memory.requests,
		Forward: &delivery.ForwardConfig{
			ClusterLists: n.clusterLists, Hostnames: n.hostnames, Directory: e.directory, Logger: n.cfg.Logger.With("component", "forward"),
			VerifyRecipient: func(ctx context.Context, to covey.Address) error { return n.outbound.VerifyRecipient(ctx, to) },
		},
		Outgoing: &delivery.OutgoingConfig{
			Supported: n.outboundEnabled, Holds: func() bool { return feature.OutboundMail.On(e.directory.Level()) }, Key: n.signingKey,
			CurrentLifetime:  directory.MailSettings{Directory: e.directory}.QueueLifetime,
			Letters:          func() bool { return feature.ScheduledMail.On(e.directory.Level()) },
			HourlyRecipients: n.cfg.Limits.OutboundRecipients,
			Limiter:          n.sendLimits,
			Ready:            func(id covey.ShardID) { n.outbound.Kick(id) },
		},
	})
	n.startedDelivery.Store(n.delivery)
	n.loadRetries()
	n.links.ServeDelivery(n.delivery)
	n.newQueue()
	e.queue.Store(n.queue)
	n.newDescriber()
	n.newReplier()
	newMeetingSender(n)
	if err := n.newOutbound(); err != nil {
		return err
	}
	if err := n.startLogon(); err != nil {
		return err
	}
	n.metrics.MustRegister(e.directory.Metrics().Collectors()...)
	n.metrics.MustRegister(newRuleCollector(e.directory))
	n.metrics.MustRegister(n.logon.Metrics().Collectors()...)
	n.accounts.Open(e.directory)
	n.loadScrubPosition()
	n.startSpamFilter()
	n.packing = packing.New(packing.Config{
		Level: e.directory.Level, Shards: e.replicas.Copy, Checkpoint: e.host.Checkpoint, NearlyFull: n.disk.nearlyFull,
		PackAfter: time.Duration(n.cfg.Limits.PackAfter), Damaged: e.findings.Damaged, Logger: n.cfg.Logger.With("component", "packing"),
	})
	n.metrics.MustRegister(n.packing.Collectors()...)
	n.startJobs(afterServices)
	return n.startCompactor()
}

// hostnames implements delivery.ForwardConfig.Hostnames.
func (n *Node) hostnames() []string {
	if !n.ready.Load() { // n.control may not exist yet
		return []string{n.cfg.Node.Hostname}
	}
	return n.control.CachedHostnames()
}

// confirmInterval is how long the confirmation of a delivery may wait for another delivery to be
// batched with.
const confirmInterval = 500 * time.Millisecond

// saveRecentsInterval is how often this node's \Recent state is replicated.
const saveRecentsInterval = 10 * time.Second

// startCompactor starts reclaiming the disk space of deleted mail.
func (n *Node) startCompactor() error {
	e := &n.engine
	m := storage.NewCompactorMetrics()
	c, err := storage.NewCompactor(storage.CompactorConfig{
		Log: e.log, Shards: e.replicas.Placers, Damaged: e.scrubber.Suspect, Checkpoint: e.host.Checkpoint,
		ProposeNoop: n.proposeNoop, Space: n.compactionSpace, NeedSpace: n.disk.compactionNeeds.Store, Reclaiming: n.disk.lendStartReserve,
		Compression: e.directory.Compression, CompressAfter: time.Duration(n.cfg.Limits.CompressAfter),
		Tick: ctxtime.Tick(n.work, time.Duration(n.cfg.Limits.CompactEvery)), Metrics: m, Logger: n.cfg.Logger,
	})
	if err != nil {
		return err
	}
	e.compactor = c
	n.metrics.MustRegister(m.Collectors()...)
	n.startJobs(afterCompactor)
	return nil
}

func (n *Node) runCompactor(ctx context.Context) {
	if err := n.engine.compactor.Run(ctx); err != nil {
		n.log.Error("compaction stopped", "err", err)
	}
}

// describeInterval is how often the shards that this node leads are checked for messages that have
// no threading data (a storage.Heading).
const describeInterval = 2 * time.Second

// threadingSupported reports whether every node in the cluster can store threading data.
func (n *Node) threadingSupported() bool {
	return feature.Threading.On(n.engine.directory.Level())
}

// newDescriber creates the service that adds threading data to messages from earlier releases.
func (n *Node) newDescriber() {
	n.describer = mailbox.NewDescriber(mailbox.DescriberConfig{Mailboxes: n.engine.mailboxes, Propose: n.proposeIn, Logger: n.cfg.Logger})
	n.metrics.MustRegister(n.describer.Collectors()...)
}

// repliesInterval is how often the shards that this node leads are checked for pending vacation
// replies.
const repliesInterval = time.Second

// filters reports whether every node in the cluster supports filters and vacation replies.
func (n *Node) filters() bool { return feature.Filters.On(n.engine.directory.Level()) }

// verdicts reports whether every node in the cluster supports the commands that filing spam needs.
func (n *Node) verdicts() bool { return feature.SpamFilter.On(n.engine.directory.Level()) }

// newReplier creates the service that sends vacation replies.
func (n *Node) newReplier() {
	e := &n.engine
	n.replier = filter.NewReplier(filter.ReplierConfig{
		Local: e.shards.Local, Mailboxes: e.mailboxes, Directory: activeDomains{e.directory}, Send: n.delivery.Answer, Hostname: n.cfg.Node.Hostname, Logger: n.cfg.Logger,
		Sender: e.directory.ActiveSender, NotifyRejection: n.delivery.NotifyRejection, Left: activeDomains{e.directory}.sendsLeavingReply,
		Language: func(ctx context.Context, a directory.Account) *i18n.Language {
			return account.NoticeLanguage(ctx, e.directory, e.mailboxes, a)
		},
		Concurrent: true,
	})
	n.metrics.MustRegister(n.replier.Collectors()...)
}

// activeDomains is a directory in which pending domains are not local. Replies to their addresses thus
// follow the MX, and none is sent from them.
type activeDomains struct{ *directory.Service }

// sendsLeavingReply reports whether an administrator's reply for an account is in effect, and its domain may send it.
func (d activeDomains) sendsLeavingReply(id covey.AccountID) bool {
	a, err := d.ByID(context.Background(), id) // reads only the local replica
	return err == nil && d.LeavingReplyApplies(id) && directory.Hosting{Directory: d.Service}.CheckSending(a.Address.Domain) == nil
}

// Local implements filter.Directory.
func (d activeDomains) Local(domain string) bool {
	return directory.Hosting{Directory: d.Service}.Delivers(domain)
}
