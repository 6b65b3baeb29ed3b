// Package control does what an operator asks for: it answers the admin socket, whose
// operations and types are in node/admin, on any node for the whole cluster. Other nodes
// are asked for what only they know.
package control

import (
	"context"
	"log/slog"
	"net/http"
	"net/netip"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/logon/history"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/membership"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/node/keys"
	"github.com/covey-mail/covey/node/maillog"
	"github.com/covey-mail/covey/node/route"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/sqluser"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/storage/seglog"
)

// A Config is what a Server works with. All of it is required.
type Config struct {
	Folder    *folder.Folder
	Links     *cluster.Links
	Member    *cluster.Member
	Host      *replica.Host
	Replicas  *cluster.Replicas
	Log       *seglog.Log
	Directory *directory.Service
	Table     *route.Table
	Shards    *route.Shards
	Mailboxes *mailbox.Service
	Queue     *delivery.Queue
	Record    *maillog.Log
	Logon     *logon.Service
	History   *history.Log
	Keys      *keys.Keeper
	Accounts  *sqluser.Service

	// Reopen has mail for domains sent even if their servers could not be reached a moment ago.
	Reopen func(ctx context.Context, domains []string)

	// ReleaseStalled is outbound.Service.ReleaseStalled.
	ReleaseStalled func(ctx context.Context, id covey.ShardID, list []storage.OutgoingMessage) ([]storage.Selection, error)

	// Of this node, for people.
	Version, Hostname string
	Started           time.Time
	Load              func() membership.Load
	Full              func() (since time.Time, full bool) // the disk has no room for mail; zero: since before the start
	Listening         func() []admin.Listen
	Ready             func() error // why clients should go elsewhere
	Check             func(context.Context) admin.CheckResult

	Sources   func(context.Context) []netip.Addr // from which this node sends mail
	Resolver  func() (*mx.Resolver, error)       // one that remembers nothing yet
	Smarthost string                             // by which all mail leaves; may be empty

	Logger *slog.Logger
}

// A Server does what operators ask for. It is safe for concurrent use.
type Server struct {
	cfg    Config
	log    *slog.Logger
	names  hostnames
	clocks clocks
}

// New returns a Server, which answers the other nodes' questions from now on.
func New(cfg Config) *Server {
	s := &Server{cfg: cfg, log: cfg.Logger.With("component", "node")}
	for m, f := range map[peer.Method]func(context.Context, covey.NodeID, []byte) ([]byte, error){
		cluster.MethodShards: s.serveShards, cluster.MethodQueue: s.serveQueue, cluster.MethodHostname: s.serveHostname, cluster.MethodClock: s.serveClock,
		cluster.MethodAccounts: s.serveAccounts, cluster.MethodDrop: s.serveDrop, cluster.MethodTrace: s.serveTrace,
		cluster.MethodLeaving: s.serveOutgoing, cluster.MethodSources: s.serveSources,
		cluster.MethodSessions: s.serveSessions, cluster.MethodEndSession: s.serveEndSession,
	} {
		cfg.Links.Handle(m, f)
	}
	return s
}

// Handler returns the operations of the admin socket.
func (s *Server) Handler() http.Handler {
	mux := http.NewServeMux()
	admin.Handle(mux, admin.DomainAdd, s.domainAdd)
	admin.Handle(mux, admin.DomainRemove, s.domainRemove)
	admin.Handle(mux, admin.DomainList, s.domainList)
	admin.Handle(mux, admin.DomainDNS, s.domainDNS)
	admin.Handle(mux, admin.KeyList, s.keyList)
	admin.Handle(mux, admin.KeyImport, s.keyImport)
	admin.Handle(mux, admin.KeyRotate, s.keyRotate)
	admin.Handle(mux, admin.KeyRemove, s.keyRemove)
	admin.Handle(mux, admin.UserAdd, s.userAdd)
	admin.Handle(mux, admin.UserSet, s.userSet)
	admin.Handle(mux, admin.UserRemove, s.userRemove)
	admin.Handle(mux, admin.UserShow, s.userShow)
	admin.Handle(mux, admin.UserList, s.userList)
	admin.Handle(mux, admin.UserImport, s.userImport)
	admin.Handle(mux, admin.UserSessions, s.userSessions)
	admin.Handle(mux, admin.UserLogout, s.userLogout)
	admin.Handle(mux, admin.AliasAdd, s.aliasAdd)
	admin.Handle(mux, admin.AliasSet, s.aliasSet)
	admin.Handle(mux, admin.AliasRemove, s.aliasRemove)
	admin.Handle(mux, admin.AliasList, s.aliasList)
	admin.Handle(mux, admin.AliasShow, s.aliasShow)
	admin.Handle(mux, admin.AliasesTo, s.aliasesTo)
	admin.Handle(mux, admin.NodeStatus, s.Status)
	admin.Handle(mux, admin.NodeHealth, s.health)
	admin.Handle(mux, admin.NodeDrain, s.nodeDrain)
	admin.Handle(mux, admin.NodeRemove, s.nodeRemove)
	admin.Handle(mux, admin.NodeReplace, s.nodeReplace)
	admin.Handle(mux, admin.NodeGiveUp, s.nodeGiveUp)
	admin.Handle(mux, admin.NodeLoss, s.nodeLoss)
	admin.Handle(mux, admin.UserInShard, s.userInShard)
	admin.Handle(mux, admin.ClusterSet, s.clusterSet)
	admin.Handle(mux, admin.QueueList, s.queueList)
	admin.Handle(mux, admin.QueueReplies, s.queueReplies)
	admin.Handle(mux, admin.OutgoingMail, s.outgoing)
	admin.Handle(mux, admin.AccountsShow, s.accountsShow)
	admin.Handle(mux, admin.AccountsSet, s.accountsSet)
	admin.Handle(mux, admin.AccountsTry, s.accountsTry)
	admin.Handle(mux, admin.Trace, s.trace)
	admin.Handle(mux, admin.SecretList, s.secretList)
	admin.Handle(mux, admin.SecretRotate, s.secretRotate)
	admin.Handle(mux, admin.Compare, s.compareAll)
	admin.Handle(mux, admin.NodeCheck, func(ctx context.Context, _ admin.Empty) (admin.CheckResult, error) {
		return s.cfg.Check(ctx), nil
	})
	return s.audited(mux)
}
