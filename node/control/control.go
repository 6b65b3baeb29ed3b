// Package control implements the administrative operations of a cluster. Each operation is a method
// of Server that any front end can call, using the types in node/admin. It works on any node and
// applies to the whole cluster; the Server queries other nodes where necessary.
//
// Front ends run operations with Run or Call, which check the Caller's role and write the audit log.
// The table in operations.go has the rule for each operation, and Handler serves the same table on
// the admin socket. The methods themselves check nothing: they are for the node's own use.
//
// OutboundQueue and WaitForMove combine many short requests into one long operation. They run in
// the caller, either directly on a Server or over the admin socket, so the command line tool also
// works with nodes of other versions.
package control

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound/spam"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/junk"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/logon/history"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/membership"
	"github.com/covey-mail/covey/node/acme"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/backups"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/doctor"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/node/internal/compaction"
	"github.com/covey-mail/covey/node/internal/dnscheck"
	"github.com/covey-mail/covey/node/internal/importjob"
	"github.com/covey-mail/covey/node/internal/mailcopy"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/node/internal/secure"
	"github.com/covey-mail/covey/node/internal/undelete"
	"github.com/covey-mail/covey/node/keys"
	"github.com/covey-mail/covey/node/maillog"
	"github.com/covey-mail/covey/node/route"
	"github.com/covey-mail/covey/node/stats"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/sqluser"
	"github.com/covey-mail/covey/sso"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/storage/seglog"
	"github.com/covey-mail/covey/transfer"
)

// A Config holds the dependencies of a Server. All fields are required.
type Config struct {
	Folder    *folder.Folder // the data directory
	Links     *cluster.Links
	Member    *cluster.Member
	Host      *replica.Host
	Replicas  *cluster.Replicas
	Log       *seglog.Log
	Directory *directory.Service
	Table     *route.Table
	Shards    *route.Shards
	Mailboxes *mailbox.Service
	Junk      *junk.Service
	Queue     *delivery.Queue
	Delivery  *delivery.Service
	Record    *maillog.Log // the mail log
	Logon     *logon.Service
	History   *history.Log
	Keys      *keys.Keeper
	Accounts  *sqluser.Service
	SSO       *sso.Service
	Backups   *backups.Service
	Spam      *spam.Service
	ACME      *acme.Service
	Stats     *stats.Recorder

	Compaction compaction.Local // what covey compact works on

	// Reopen resets the backoff for the domains, so that delivery is attempted even if their
	// servers were unreachable a moment ago.
	Reopen func(ctx context.Context, domains []string)

	// ReleaseStalled makes messages due again whose sending node has stopped responding.
	ReleaseStalled func(ctx context.Context, id covey.ShardID, list []storage.OutgoingMessage) ([]storage.Selection, error)

	// Recover plans or starts the recovery from a lost majority.
	Recover Operation[admin.RecoverRequest, admin.RecoverPlan]

	// Information about this node, for status output.
	Version, Hostname string
	Started           time.Time
	Settings          doctor.Host
	Load              func() membership.Load
	DiskUsage         func() admin.DiskUsage
	Full              func() (since time.Time, full bool) // whether the disk is full, and since when; the time is zero if full at startup
	Listening         func() []admin.Listen
	Ready             func() error // nil if the node is ready, else the reason
	Check             func(context.Context) admin.CheckResult
	Endpoint          func() Endpoint
	Certificates      func() (list []admin.Certificate, warnings []string)
	Warnings          func() []admin.Finding // about other services of this node; optional

	Sources   func(context.Context) []netip.Addr // source addresses of outbound mail
	Resolver  func() (*mx.Resolver, error)       // returns a resolver with an empty cache
	Smarthost string                             // may be empty

	OutboundRecipients int // this node's hourly limit per account

	// SendUsage returns what counts toward an account's sending limits.
	SendUsage func(context.Context, directory.Account) (admin.SendUsage, error)

	Logger *slog.Logger

	// RecheckSessions ends this node's sessions whose login has been revoked. It may be nil.
	RecheckSessions func()
}

// A Server carries out administrative operations. It is safe for concurrent use.
type Server struct {
	cfg    Config
	log    *slog.Logger
	peers  *peers.Client
	clocks clocks
	audit  auditState

	dns      *dnscheck.Checker
	undelete *undelete.Service
	secure   *secure.Service
	removals removals

	compaction *compaction.Service
	imports    *importjob.Runner
	mailCopies *mailcopy.Service

	transfer   *transfer.Server
	moving     sync.Map             // the progress (admin.Move) of each MoveUser, by address
	operations map[string]operation // by name; not changed after New
}

// The peer methods whose requests and responses are JSON.
const (
	statsMethod      = peers.Method[admin.HistoryRequest, []admin.Point](cluster.MethodStats)
	diskUsageMethod  = peers.Method[admin.Empty, *admin.DiskUsage](cluster.MethodDiskUsage)
	healthMethod     = peers.Method[admin.Empty, admin.Health](cluster.MethodHealth)
	traceMethod      = peers.Method[maillog.Query, traceReply](cluster.MethodTrace)
	outgoingMethod   = peers.Method[admin.OutgoingRequest, admin.OutgoingPage](cluster.MethodLeaving)
	sessionsMethod   = peers.Method[sessionsQuery, history.Logons](cluster.MethodSessions)
	endSessionMethod = peers.Method[sessionRef, admin.Done](cluster.MethodEndSession)
)

// New returns a Server and registers its handlers for requests from other nodes.
func New(cfg Config) *Server {
	s := &Server{cfg: cfg, log: cfg.Logger.With("component", "node")}
	s.peers = peers.New(peers.Config{Self: cfg.Folder.ID, Hostname: cfg.Hostname, Links: cfg.Links, Directory: cfg.Directory})
	s.dns = dnscheck.New(dnscheck.Config{
		Self: cfg.Folder.ID, Links: cfg.Links, Peers: s.peers, Directory: cfg.Directory, Keys: cfg.Keys,
		Listening: cfg.Listening, Endpoint: cfg.Endpoint, Sources: cfg.Sources, Resolver: cfg.Resolver, Smarthost: cfg.Smarthost,
	})
	s.undelete = undelete.New(undelete.Config{
		Directory: cfg.Directory, Transfer: s.Transfer, Logger: s.log,
		DropMail: s.dropMail, DropSessions: s.dropEndedSessions, ReviewScheduled: s.reviewScheduled, IsExternal: s.isExternalAccount,
	})
	s.imports = importjob.New(cfg.Folder.ID, s.peers)
	s.secure, s.mailCopies = newSecure(s), newMailCopies(s)
	s.compaction = compaction.New(compaction.Config{Local: cfg.Compaction, Self: cfg.Folder.ID, Peers: s.peers, Connected: cfg.Links.Connected, Logger: s.log})
	s.transfer = transfer.NewServer(transfer.ServerConfig{Shards: cfg.Shards, Mailboxes: cfg.Mailboxes, ProposeAll: cfg.Shards.ProposeAll})
	for m, f := range map[peer.Method]func(context.Context, covey.NodeID, []byte) ([]byte, error){
		cluster.MethodShards: s.serveShards, cluster.MethodQueue: s.serveQueue, cluster.MethodClock: s.serveClock,
		cluster.MethodAccounts: s.serveAccounts, cluster.MethodDrop: s.serveDrop,
		cluster.MethodTransfer: s.serveTransfer, cluster.MethodLoads: s.serveLoads, cluster.MethodDisableFilters: s.serveDisableFilters,
	} {
		cfg.Links.Handle(m, f)
	}
	statsMethod.Handle(s.peers, s.serveStats)
	diskUsageMethod.Handle(s.peers, s.serveDiskUsage)
	healthMethod.Handle(s.peers, func(ctx context.Context, _ admin.Empty) (admin.Health, error) { return s.Health(ctx), nil })
	traceMethod.Handle(s.peers, s.serveTrace)
	outgoingMethod.Handle(s.peers, s.localOutgoingPage)
	lastLoginsMethod.Handle(s.peers, s.serveLastLogins)
	sessionsMethod.Handle(s.peers, s.serveSessions)
	endSessionMethod.Handle(s.peers, s.serveEndSession)
	s.removals.added = make(chan struct{}, 1)
	s.addOperations()
	return s
}

// An Operation is a method of Server, or a call of that method over the admin socket.
type Operation[Req, Resp any] = func(context.Context, Req) (Resp, error)
