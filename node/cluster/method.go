package cluster

import "github.com/covey-mail/covey/internal/peer"

// Peer RPC methods, as request → reply. The numbers are part of the protocol: add new ones at the
// end.
const (
	MethodHello           peer.Method           = iota + 1 // before joining: empty → cluster ID, or empty if there is none yet
	MethodJoin                                             // before joining: node info → joinReply
	MethodPing                                             // empty → empty
	MethodWatch                                            // long poll: last known disk state → current disk state
	MethodPropose                                          // to a shard's leader; see route.Shards.Serve
	MethodMembers                                          // to a shard's leader: shard → members
	MethodShards                                           // empty → status of the node's shards, as JSON
	MethodLeaders                                          // empty → terms and leaders of the node's groups; see serveLeaders
	MethodQueue                                            // limit → queued deliveries in the shards that the node leads, as JSON
	MethodApart                                            // hash, shard → deliveries whose senders are still connected; see delivery.Service.NotResendOf
	MethodAccounts                                         // shard and account numbers → bytes and messages per account
	MethodSecrets                                          // new secrets, or empty → secrets in use
	MethodFound                                            // shard, term → empty; recreates a lost shard
	MethodHash                                             // hashRequest → compare.Answer
	MethodMeet                                             // before joining: caller's address → meetReply
	MethodDrop                                             // to a replica: shard, account → empty, once its mail is gone
	MethodAgain                                            // query → deliveries that a message may be a resend of; see delivery.Service.MayBeResendOf
	MethodHostname                                         // the caller's host name, or empty → the node's host name
	MethodSources                                          // empty → the node's outbound source addresses, as text
	MethodLMTP                                             // empty → the node's LMTP address for the caller's host, in socketmap form; empty if none
	MethodOver                                             // over-quota accounts, like MethodQuota but for short replies; covey.TooBig otherwise
	MethodClock                                            // empty → the node's time in Unix nanoseconds, 8 bytes
	MethodCopies                                           // empty → nodeReport for a restore, as JSON
	MethodHighestAccounts                                  // empty → the highest account ID of each shard on the node, as JSON
	MethodRecover                                          // before joining: see recovery.Agent.Serve
	MethodEndpoint                                         // empty → control.Endpoint, as JSON
	MethodGrow                                             // empty → founderReport, as JSON, once the node has created its replicas of the pending shards
	MethodLoads                                            // to a replica: shard and account numbers → bytes and changes per account
	MethodNodeLoad                                         // empty → the node's membership.Load, as JSON
	MethodStats                                            // admin.HistoryRequest → the node's []admin.Point, as JSON
	MethodDisableFilters                                   // to a shard's leader: account → empty, once its filters and script are off
	MethodHostnames                                        // empty → the host names that the node knows, as JSON
	MethodSent                                             // to a shard's leader: see sendlimit.Service.Serve
	MethodPair                                             // empty → the node's replica.PairStatus, as JSON
	MethodCatchUp                                          // shard → empty, once the node has applied what the shard has committed
	MethodRejoin                                           // before joining: see rejoin.Server.Serve
	MethodDiskUsage                                        // empty → the node's admin.DiskUsage, as JSON
	MethodLastLogins                                       // accounts → the time of their last logins on the node, as JSON
	methodLineage                                          // before joining: see lineage.Checker.Serve
	MethodProbe                                            // empty → the node's part in /readyz?replicas, as JSON; see node/internal/probe
	MethodHealth                                           // empty → the node's admin.Health, as JSON
	MethodFullest                                          // like MethodNearlyFull, for a few accounts
	MethodHostMail                                         // empty → the warnings about the drop directory, as JSON
	MethodRoutes                                           // empty → the node's listeners and failing routes, as JSON
	MethodReceivers                                        // empty → the node's smarthost and pauses of outbound mail, as JSON
	MethodRuleCounts                                       // empty → how often each rule has matched on the node, as JSON
	MethodDamage                                           // the caller's damaged replicas → what their leaders have decided; see node/internal/repair
	MethodFetch           = peer.FirstBulk                 // a chunk of a snapshot
	MethodPart            = peer.FirstBulk + 1             // partRequest → one storage chunk of a message
	MethodQuota           = peer.FirstBulk + 2             // accounts over quota; see quota.Board.Serve
	MethodTrace           = peer.FirstBulk + 3             // maillog.Query → matching entries, as JSON
	MethodOutgoing        = peer.FirstBulk + 4             // outbound mail; see outbound.Service.Serve
	MethodLeaving         = peer.FirstBulk + 5             // lists the outbound queue, on a shard's leader: admin.OutgoingRequest → admin.OutgoingPage, as JSON
	MethodSessions        = peer.FirstBulk + 6             // account → its logins on the node (history.Logons), as JSON
	MethodEndSession      = peer.FirstBulk + 7             // session → empty, once it has ended
	MethodTransfer        = peer.FirstBulk + 8             // to a shard's leader: shard, request → response; see transfer.Server.Serve
	MethodLessons         = peer.FirstBulk + 9             // to a replica: see spam.Service.Serve
	MethodSecure          = peer.FirstBulk + 10            // a step in securing an account; see node/internal/secure
	MethodCompact         = peer.FirstBulk + 11            // starts, stops or shows the job of the node; see node/internal/compaction
	MethodImportJob       = peer.FirstBulk + 12            // the state of an import; see node/internal/importjob
	MethodNearlyFull      = peer.FirstBulk + 13            // admin.NearlyFullRequest → admin.NearlyFull for the shards that the node leads, as JSON
	MethodContents        = peer.FirstBulk + 14            // a step in comparing the contents of replicas; see node/internal/contents
	MethodLockouts        = peer.FirstBulk + 15            // lists or lifts the blocks after failed logins; see node/internal/logins
	MethodMailRemoval     = peer.FirstBulk + 16            // to a shard's leader: a step in finding or removing mail; see node/internal/mailremoval
	MethodSound           = peer.FirstBulk + 17            // shard → empty, once the node has checked the pages and bodies of its replica
	MethodUpkeep          = peer.FirstBulk + 18            // to a replica: a step in checking or converting a database; see node/internal/upkeep
)

// Kinds of one-way peer messages.
const (
	KindRaft    peer.Kind = iota + 1
	KindLogon             // login attempts; see logon.AppendOutcomes
	KindLessons           // empty: spam lessons have changed on the sender
)
