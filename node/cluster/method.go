package cluster

import "github.com/covey-mail/covey/internal/peer"

// What nodes ask each other. The numbers travel: add at the end.
const (
	MethodHello           peer.Method          = iota + 1 // to join: empty → the cluster's id, empty if there is none yet
	MethodJoin                                            // to join: joinRequest → joinReply
	MethodPing                                            // empty → empty, at once
	MethodWatch                                           // room that the caller knows of → room on the disk, after a while or when it is another: who waits for it sees the link break
	MethodPropose                                         // to the leader of a shard: see route.Shards.Serve
	MethodMembers                                         // to the leader of a shard: number → nodes
	MethodShards                                          // empty → what the node knows of its shards, as JSON
	MethodLeaders                                         // empty → term and leader of the node's own groups: see serveLeaders
	MethodQueue                                           // number → what waits in the queues of shards that the node leads, as JSON
	MethodApart                                           // hash, shard → deliveries of the node whose senders are there: see delivery.Service.NotResendOf
	MethodAccounts                                        // what accounts hold: numbers of shards and accounts → bytes, messages
	MethodSecrets                                         // secrets to use, or none → secrets in use
	MethodFound                                           // number of a shard, term: to begin the shard anew
	MethodHash                                            // hashRequest → compare.Answer
	MethodMeet                                            // to join: where the caller is → meetReply
	MethodDrop                                            // to a node with a replica: shard, account → empty, when nothing is left of its mail
	MethodAgain                                           // a question → deliveries of the node that a message may be a resend of: see delivery.Service.MayBeResendOf
	MethodHostname                                        // empty → the node's host name
	MethodSources                                         // empty → the addresses that the node sends mail from, as text
	MethodLMTP                                            // empty → where the node takes LMTP from the caller's host, as package socketmap writes it; empty: nowhere
	MethodOver                                            // as MethodQuota, for short answers; covey.TooBig if it is long
	MethodClock                                           // empty → the node's time: nanoseconds since 1970, 8 octets
	MethodCopies                                          // empty → what the node's replicas hold, for a restore: nodeReport, as JSON
	MethodHighestAccounts                                 // empty → the highest account ID of each shard on the node, as JSON
	MethodFetch           = peer.FirstBulk                // a chunk of a copy of a shard
	MethodPart            = peer.FirstBulk + 1            // partRequest → part of a body
	MethodQuota           = peer.FirstBulk + 2            // accounts over their quota: see quota.Board.Serve
	MethodTrace           = peer.FirstBulk + 3            // maillog.Query → traced, as JSON
	MethodOutgoing        = peer.FirstBulk + 4            // mail for other servers: see outbound.Service.Serve
	MethodLeaving         = peer.FirstBulk + 5            // to the leader of a shard: admin.OutgoingRequest → admin.OutgoingPage, as JSON
	MethodSessions        = peer.FirstBulk + 6            // an account → its log-ins at the node: history.Logons, as JSON
	MethodEndSession      = peer.FirstBulk + 7            // a session that the node has let in → empty, once it ends
)

// What nodes tell each other.
const (
	KindRaft  peer.Kind = iota + 1
	KindLogon           // tries to log in: logon.AppendOutcomes
)
