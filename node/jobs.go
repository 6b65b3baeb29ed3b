package node

import (
	"context"
	"runtime/pprof"
	"time"

	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/node/internal/forecast"
	"github.com/covey-mail/covey/sqluser"
)

// A stage is the point during Start at which a group of jobs begins. Stop ends them together.
type stage int

const (
	afterHistory stage = iota
	afterFounding
	afterServices
	afterCompactor
	afterProbe
	afterControl
	afterServers
	afterListeners
	afterMember
	afterAll
)

// jobsAt is the list of a node's background work, except for Raft, gossip and listeners. Each job checks
// for itself whether this node leads, and reports its passes through package job.
func (n *Node) jobsAt(s stage) []jobSpec {
	e, c := &n.engine, &n.cfg
	switch s {
	case afterHistory:
		return []jobSpec{{"history-check", everyNode, loop("every 5s", n.links.Lineage().Watch)}}
	case afterFounding:
		return []jobSpec{{"shard-memory", everyNode, loop("when the directory changes", n.followShards)}}
	case afterServices:
		return []jobSpec{
			{"delivery-queue", shardLeaders, loop("every 1s", n.runQueue)},
			{"delivery-confirmations", everyNode, every(confirmInterval, n.delivery.Run)},
			{"outbound-queue", shardLeaders, every(outboundInterval, n.runOutbound)},
			{"sending-limits", everyNode, loop("every 1s", n.sendLimits.Run)},
			{"dkim-keys", directoryLeader, every(time.Second, n.keys.Run)},
			{"vacation-replies", shardLeaders, every(repliesInterval, n.replier.Run)},
			{"meeting-sending", shardLeaders, every(repliesInterval, n.meetingSender.Run)},
			{"meeting-receiving", shardLeaders, every(repliesInterval, n.meetingReceiver.Run)},
			{"snoozes", shardLeaders, loop("every 1s", n.newWaker().run)},
			{"quota-warnings", shardLeaders, loop("every 1s", e.warner.Run)},
			{"junk-expiry", shardLeaders, loop("every 1m, and each shard every 1h", func(ctx context.Context) { n.runJunkExpiry(ctx, job.Every(ctx, time.Minute)) })},
			{"retention", shardLeaders, every(min(time.Duration(c.Limits.CompactEvery), maxPurgeInterval), n.newPurger().Run)},
			{"threading", shardLeaders, every(describeInterval, n.describer.Run)},
			{"text-index", everyNode, loop("on demand", e.mailboxes.RunIndexer)},
			{"recent-flags", everyNode, every(saveRecentsInterval, e.mailboxes.SaveRecents)},
			{"spam-learning", everyNode.onlyIf(c.Inbound.Rspamd == ""), loop("every 10s, and when users file mail", e.spam.RunLearner)},
			{"spam-model", everyNode.onlyIf(c.Inbound.Rspamd == ""), loop("after learning", e.spam.RunBuilder)},
			{"account-source", everyNode, every(sqluser.RefreshInterval, n.accounts.Run)},
			{"login-history", everyNode, loop("every 1m", n.history.Run)},
			{"login-sharing", everyNode, loop("after logins", n.sharer.run)},
			{"mail-log", everyNode, loop("after new entries", n.mailLog.Run)},
			{"scrub", everyNode, loop("[limits] scrub_every", e.scrubber.Run)},
			{"save-scrub-position", everyNode, every(saveScrubInterval, n.saveScrubPosition)},
			{"save-mta-sts", everyNode, every(policiesInterval, n.runPolicies)},
			{"save-retries", everyNode, every(retriesInterval, n.runRetries)},
		}
	case afterCompactor:
		return []jobSpec{
			{"disk-space", everyNode, loop("every 250ms", n.watchDisk)},
			{"compaction", everyNode, loop("[limits] compact_every", n.runCompactor)},
		}
	case afterProbe:
		return []jobSpec{{"health-probe", everyNode, loop("on demand", n.probe.Run)}}
	case afterControl:
		return []jobSpec{
			{"certificates", oneNode.onlyIf(c.TLS.ACME), every(time.Second, n.runACME)},
			{"backups", oneNode, every(time.Second, n.backups.Run)},
			{"host-mail", everyNode, loop("every 200ms, once enabled", n.hostMail.Run)},
			{"account-cleanup", everyNode, loop("every 5s", n.control.Run)},
			{"interrupted-moves", shardLeaders, loop("every 2s", n.control.Mover().Run)},
			{"mail-copies", directoryLeader, loop("every 1s", n.control.RunMailCopies)},
			{"rebalance", directoryLeader, loop("on demand", n.control.RunRebalances)},
			{"manual-compaction", everyNode, loop("on demand", n.control.RunCompactions)},
			{"account-imports", everyNode, loop("on demand", n.control.RunImports)},
			{"node-removals", everyNode, loop("while a node drains", n.control.FinishRemovals)},
			{"setup-file", oneNode, loop("every 1s, until applied", n.runSetup)},
			{"clocks", everyNode, loop("every 1m, less often in large clusters", n.control.WatchClocks)},
			{"charts", everyNode, loop("every 1m", n.charts.Run)},
			{"save-disk-history", everyNode, every(forecast.Interval, n.runDiskHistory)},
			{"save-host-names", everyNode, every(namesInterval, n.runNames)},
		}
	case afterServers:
		return []jobSpec{
			{"blocklists", everyNode.onlyIf(n.senderAuth != nil), loop("every 5m", n.senderAuth.Run)},
			{"dns-addresses", everyNode.onlyIf(n.runPublisher != nil), loop("every 250ms", n.runPublisher)},
			{"web-push", shardLeaders, loop("after deliveries", func(ctx context.Context) { n.servers.web.RunPush(ctx) })},
			{"revoked-sessions", everyNode, loop("when logins are revoked", n.recheckSessions)},
			{"dead-sessions", everyNode, loop("on demand", func(ctx context.Context) { n.servers.prober.run(ctx, n.servers.imap.Probe, n.sharer.broadcast) })},
		}
	case afterListeners:
		return []jobSpec{{"lmtp-addresses", everyNode.onlyIf(len(c.Listen.Socketmap) > 0), loop("every 10s", func(ctx context.Context) { n.lmtp.run(ctx, n) })}}
	case afterMember:
		return []jobSpec{
			{"replica-repair", everyNode, loop("every 1s while a database is damaged", e.repairs.Run)},
			{"standby-contact", everyNode, loop("every 1s", n.watchPartner)},
			// cluster.Member runs these, because they stop before leadership is transferred.
			{"replica-placement", shardLeaders, loop("every 1s", nil)},
			{"replica-comparison", shardLeaders, loop("every 10s", nil)},
			{"quota-usage", shardLeaders, loop("every 1s", nil)},
			{"secret-file", everyNode, loop("every 5s, in a cluster", nil)},
		}
	default: // afterAll
		return []jobSpec{
			{"uidvalidity-renewal", shardLeaders, loop("when the directory changes", n.runRenewal)},
			{"moved-replicas", directoryLeader, loop("every 1s", n.trackMoves)},
			{"packing", everyNode, loop("every 1s, and each shard every 1m or less often", n.packing.Run)},
			{"database-checks", everyNode, loop("[limits] scrub_every", e.upkeep.RunChecks)},
			{"page-checksums", everyNode, loop("every 1s", e.upkeep.Converter.Run)},
			{"node-replacement", everyNode.onlyIf(c.Node.StableName), loop("every 1s", n.runReplacer)},
		}
	}
}

type jobSpec struct {
	name  string // in metrics and status
	nodes jobNodes
	schedule
}

// jobNodes says on which nodes a job has work.
type jobNodes string

const (
	everyNode       jobNodes = "every node"
	shardLeaders    jobNodes = "the leader of each shard"
	directoryLeader jobNodes = "the leader of the directory"
	oneNode         jobNodes = "one node at a time"
	notThisNode     jobNodes = ""
)

func (nodes jobNodes) onlyIf(configured bool) jobNodes {
	if !configured {
		return notThisNode
	}
	return nodes
}

type schedule struct {
	when string
	run  func(context.Context)
}

// every drives a service with a ticker.
func every(interval time.Duration, run func(context.Context, <-chan time.Time)) schedule {
	return schedule{"every " + interval.String(), func(ctx context.Context) { run(ctx, ctxtime.Tick(ctx, interval)) }}
}

// loop describes a service that does its own waiting.
func loop(when string, run func(context.Context)) schedule { return schedule{when, run} }

func (n *Node) startJobs(s stage) {
	for _, j := range n.jobsAt(s) {
		if j.nodes != notThisNode && j.run != nil {
			n.log.Debug("starting a background job", "job", j.name, "when", j.when, "on", j.nodes)
			ctx := n.jobs.Job(n.work, j.name)
			n.background.Go(func() { pprof.Do(ctx, pprof.Labels("job", j.name), j.run) })
		}
	}
}
