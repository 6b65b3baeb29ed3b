// Package control decides who may run the administrative operations of a cluster, and records them
// in the audit log. An operation uses the types in node/admin, works on any node, and applies to the
// whole cluster. The work is done by one service per subject, in node/internal.
//
// Front ends run operations with Run or Call, which check the Caller's role and write the audit log.
// Handler serves the same operations on the admin socket. The methods of Server that are named after
// operations check nothing: they are for the node's own use.
//
// OutboundQueue and WaitForMove combine many short requests into one long operation. They run in
// the caller, either directly on a Server or over the admin socket, so the command line tool also
// works with nodes of other versions.
//
// To read the code, start with these files:
//
//   - services.go creates the services.
//   - operations.go builds the table of operations. Each ops_*.go file has the rows of one subject,
//     and its rules for domain admins.
//   - call.go applies a row to a request.
//   - lifecycle.go lists what happens when an account is renamed, disabled, handed over or removed.
package control

import (
	"context"
	"log/slog"
	"net/netip"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound/spam"
	"github.com/covey-mail/covey/internal/calendar/meeting"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/receiver"
	"github.com/covey-mail/covey/junk"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/logon/history"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/membership"
	"github.com/covey-mail/covey/node/acme"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/backups"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/doctor"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/node/internal/compaction"
	"github.com/covey-mail/covey/node/internal/contents"
	"github.com/covey-mail/covey/node/internal/lifecycle"
	"github.com/covey-mail/covey/node/internal/pickup"
	"github.com/covey-mail/covey/node/internal/routes"
	"github.com/covey-mail/covey/node/internal/upkeep"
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
	Meetings  meeting.Budget // the memory for recovered meetings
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

	Searches     *search.Limiter // shared with IMAP and webmail
	SearchMemory *memory.Budget  // for searches across accounts; unlimited if nil

	Compaction compaction.Local      // what covey compact works on
	Packing    func() *admin.Packing // the progress of this node; optional
	Databases  contents.Local        // what covey check --contents reads
	Upkeep     *upkeep.Service       // may be nil

	// Reopen resets the backoff for the domains, so that delivery is attempted even if their
	// servers were unreachable a moment ago.
	Reopen func(ctx context.Context, domains []string)
	// ReopenSites replaces Reopen for a domain admin, and does not end the pauses of receivers. It may be nil.
	ReopenSites func(ctx context.Context, domains []string)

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
	Pickup    *pickup.Service                    // may be nil
	RouteHost routes.Host                        // may be nil
	Pauses    func() []receiver.Pause            // of this node's outbound mail; may be nil

	OutboundRecipients int // this node's hourly limit per account

	// SendUsage returns what counts toward an account's sending limits.
	SendUsage func(context.Context, directory.Account) (admin.SendUsage, error)

	// NearlyFull lists the nearly full accounts in the shards that this node leads. It may be nil.
	NearlyFull func(context.Context, admin.NearlyFullRequest) (admin.NearlyFull, error)

	Logger *slog.Logger

	// RecheckSessions ends this node's sessions whose login has been revoked. It may be nil.
	RecheckSessions func()

	// Repairs describes the damage to this node's replica of a shard. It may be nil.
	Repairs func(covey.ShardID) []admin.Repair
}

// An Operation is a method of a service, or a call of that method over the admin socket.
type Operation[Req, Resp any] = func(context.Context, Req) (Resp, error)

// A Server carries out administrative operations. It is safe for concurrent use.
type Server struct {
	cfg        Config
	log        *slog.Logger
	audit      auditState
	operations map[string]operation // by name; not changed after New
	steps      lifecycle.Steps      // not changed after New
	services
}

// New returns a Server and registers its handlers for requests from other nodes.
func New(cfg Config) *Server {
	s := &Server{cfg: cfg, log: cfg.Logger.With("component", "node")}
	s.addSharedServices(cfg)
	s.addAccountServices(cfg)
	s.addMailServices(cfg)
	s.addClusterServices(cfg)
	s.steps = s.lifecycleSteps()
	s.accountData.HandlePeers() // any earlier, a handover would succeed without its steps
	s.operations = make(map[string]operation)
	for _, r := range s.table() {
		s.operations[r.name] = r.bind(s)
	}
	return s
}
