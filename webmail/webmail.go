// Package webmail serves mail to browsers: log-in, folders, messages, search, and writing.
//
// Every node answers browsers, and ends their TLS. What a user asks for is done by the node
// that leads the shard of the account, where the mail is: the front passes each request on
// by a connection between nodes, or does it here if that is this node. Both are in each
// Server. Of a session nothing is in a node's memory. The cookie has the account's id and a
// secret; the account's shard has a record with the hash of the secret. So sessions outlast
// nodes.
//
// A request may reach the home node twice: the front repeats it when that node dies, and people
// press a button again. Every change is made so that this does no harm: flags and places
// of messages are set and not switched, and a message that is written has its Message-ID from
// the first draft on, by which later drafts replace it and a second sending is recognised.
//
// Pages are made here and work without scripts. They load nothing from elsewhere, and their
// headers forbid it; foreign HTML is shown in a frame of its own, as package display makes it.
//
// A page that is open hears of changes by a stream of events. They say that there is something new,
// and not what: the page then asks for itself, and takes over what is different.
//
// Limits: 64 KiB of headers, 2 MiB of text fields in a form, and the server's largest
// message for what is attached; 8 requests of an account at a time, and 8 for files. Each request
// reserves an estimate of its memory from Config.Memory, and is answered with 503 if there is none.
package webmail

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"runtime"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/logon/history"
	"github.com/covey-mail/covey/mailbox"
)

// Service is the name of the web service on connections between nodes.
const Service = httpd.Service

// Nodes locates and connects to the nodes that lead shards.
type Nodes = httpd.Nodes

// Metrics holds the Prometheus metrics of a Server.
type Metrics = httpd.Metrics

// NewMetrics returns unregistered metrics.
func NewMetrics() *Metrics { return httpd.NewMetrics() }

// Refusal returns the raw HTTP response for a connection that exceeds a connection limit.
func Refusal(reason string) string { return httpd.Refusal(reason) }

// MostLogins is how many log-ins of a kind a page shows of each node.
const MostLogins = 100

// Logins knows where accounts are logged in, as all nodes tell. What browsers have open is in records
// of the account instead.
type Logins interface {
	// Logins returns what each node knows of an account, at most MostLogins of a kind, and how many
	// nodes did not answer.
	Logins(ctx context.Context, id covey.AccountID) (known map[covey.NodeID]history.Logons, silent int)

	// EndSession ends a session that a node has let in. NotFound if it is over.
	EndSession(ctx context.Context, node covey.NodeID, id covey.AccountID, session uint64) error
}

// A Config says what a Server works with. The first four are required.
type Config struct {
	Logon     *logon.Service
	Directory *directory.Service
	Mailboxes *mailbox.Service
	Delivery  *delivery.Service

	Nodes  Nodes       // nil: there is only this one
	Logins Logins      // nil: nobody knows them
	Ready  func() bool // whether all nodes understand sessions; nil: they do

	Hostname  string          // in ids of messages; empty: localhost
	ClearText logon.ClearText // from where one may log in without TLS
	HTTPS     int             // the port to which others are sent; 0: none

	// Proxies are the networks whose word counts on where a request comes from, by the headers
	// X-Forwarded-For and X-Forwarded-Proto.
	Proxies []netip.Prefix

	MaxMessageBytes int64 // 0: 50 MiB
	MaxRecipients   int   // of one message; 0: 100

	Memory *memory.Budget // that requests draw on; nil: unlimited

	Undo time.Duration // for which a letter can be taken back after Send; 0: not at all

	Zone   *time.Location   // of the times that are shown; nil: that of this host
	Now    func() time.Time // nil: time.Now
	Logger *slog.Logger     // nil: silent

	Metrics *Metrics // nil: nobody reads them
}

func (c *Config) setDefaults() {
	if c.Logins == nil {
		c.Logins = noLogins{}
	}
	if c.Ready == nil {
		c.Ready = func() bool { return true }
	}
	if c.Hostname == "" {
		c.Hostname = "localhost"
	}
	if c.MaxMessageBytes <= 0 {
		c.MaxMessageBytes = 50 << 20
	}
	if c.MaxRecipients <= 0 {
		c.MaxRecipients = 100
	}
	if c.Zone == nil {
		c.Zone = time.Local
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
}

// noLogins is Logins that nobody knows.
type noLogins struct{}

func (noLogins) Logins(context.Context, covey.AccountID) (map[covey.NodeID]history.Logons, int) {
	return nil, 0
}

func (noLogins) EndSession(_ context.Context, _ covey.NodeID, id covey.AccountID, session uint64) error {
	return covey.Errorf(covey.NotFound, "no session %d of account %d", session, id)
}

// A Server is an HTTP server with the webmail pages registered on it. It is safe for concurrent use.
type Server struct {
	cfg     Config
	log     *slog.Logger
	http    *httpd.Server
	baseCtx context.Context // for work that continues after the browser disconnects

	renderer      *renderer         // uses the server's time zone
	zoneRenderers rendererCache     // for users who chose another time zone
	gzippedAssets map[string][]byte // by file name; read-only

	pageLimiter     *keyedLimiter[covey.AccountID]
	downloadLimiter *keyedLimiter[covey.AccountID]
	largeLimiter    *keyedLimiter[covey.AccountID] // see largeRequest

	draftLocks *keyedLimiter[draftKey] // allows one request at a time per draft

	searchSlots       chan struct{} // semaphore for searches that read messages
	bulkSearchTimeout time.Duration // the constant of that name, except in tests
	orderCache        orderCache
}

// New returns a Server. It does no I/O and starts no goroutines.
func New(cfg Config) (*Server, error) {
	if cfg.Logon == nil || cfg.Directory == nil || cfg.Mailboxes == nil || cfg.Delivery == nil {
		return nil, covey.Errorf(covey.Invalid, "webmail: Logon, Directory, Mailboxes and Delivery are required")
	}
	cfg.setDefaults()
	s := &Server{
		cfg: cfg, log: cfg.Logger.With("component", "web"),

		pageLimiter:     newKeyedLimiter[covey.AccountID](maxAccountRequests, requestQueueTimeout),
		downloadLimiter: newKeyedLimiter[covey.AccountID](maxAccountRequests, downloadQueueTimeout),
		largeLimiter:    newKeyedLimiter[covey.AccountID](1, requestQueueTimeout),

		draftLocks: newKeyedLimiter[draftKey](1, requestQueueTimeout),

		searchSlots: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)), bulkSearchTimeout: bulkSearchTimeout,
	}
	var err error
	if s.renderer, err = newRenderer(cfg.Zone, cfg.Now); err != nil {
		return nil, err
	}
	if s.gzippedAssets, err = gzipAssets(); err != nil {
		return nil, err
	}
	s.http, err = httpd.New(httpd.Config{
		Logon: cfg.Logon, Directory: cfg.Directory, Mailboxes: cfg.Mailboxes, Nodes: cfg.Nodes,
		ClearText: cfg.ClearText, HTTPS: cfg.HTTPS, Proxies: cfg.Proxies, Now: cfg.Now, Logger: cfg.Logger, Metrics: cfg.Metrics,
	})
	if err != nil {
		return nil, err
	}
	s.baseCtx = s.http.Context()
	s.http.Register(
		httpd.Route{Pattern: "/", Leader: s.serveAccount, Error: s.showHTTPError},
		httpd.Route{Pattern: "GET " + assetPath, Handler: s.serveAsset, Leader: s.serveAccount},
		httpd.Route{Pattern: "GET /assets/", Handler: s.serveLocalAsset}, // used by pages from older versions
		httpd.Route{Pattern: "GET /login", Handler: s.showLogin},
		httpd.Route{Pattern: "POST /login", Handler: s.logIn},
	)
	return s, nil
}

// HTTP returns the underlying server, on which other front ends can register routes before Serve is called.
func (s *Server) HTTP() *httpd.Server { return s.http }

// Serve accepts browser connections on l until Shutdown; see httpd.Server.Serve.
func (s *Server) Serve(l net.Listener) error { return s.http.Serve(l) }

// ServePassed serves requests forwarded by other nodes until Shutdown.
func (s *Server) ServePassed() error { return s.http.ServePeers() }

// Accept hands a connection from another node to ServePassed, which serves and closes it.
func (s *Server) Accept(c net.Conn) { s.http.Accept(c) }

// Recheck makes every event stream verify its session and its shard's leader. It does not wait.
func (s *Server) Recheck() { s.http.Recheck() }

// Shutdown stops the server and waits for running requests; see httpd.Server.Shutdown.
func (s *Server) Shutdown(ctx context.Context) error { return s.http.Shutdown(ctx) }
