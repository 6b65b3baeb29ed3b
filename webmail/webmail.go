// Package webmail is Covey's web mail client: the pages and forms for reading, searching and
// writing mail, and for settings.
//
// It contains handlers and templates. Package httpd provides connections, sessions and forwarding
// to the leader node. The mail logic is in packages submission, account, mailbox/search and
// mailbox/conversation. See DESIGN.md for an overview.
//
// A request can arrive twice, because httpd retries it when the leader node fails and because users
// click twice. Every change is therefore idempotent.
//
// Pages are rendered on the server and work without JavaScript. They load nothing from other sites,
// and their Content-Security-Policy enforces that. HTML mail is sanitized by package display and
// shown in a sandboxed frame.
//
// The text fields of a form are limited to 2 MiB, and attachments to Config.MaxMessageBytes. An
// account can run 8 page requests and 8 downloads at a time. Each request reserves its estimated
// memory from Config.Memory, and gets status 503 if the budget is exhausted.
package webmail

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/autoconfig"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/internal/calendar/calendars"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/meeting"
	"github.com/covey-mail/covey/internal/keylimit"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/service/brand"
	"github.com/covey-mail/covey/internal/service/push"
	"github.com/covey-mail/covey/junk"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/logon/history"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/conversation"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/sso"
	"github.com/covey-mail/covey/submission"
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

// MostLogins is the maximum number of login history entries of each kind to request from a node.
const MostLogins = 100

// Logins gives access to the login history and open mail client sessions on all nodes. Browser
// sessions are stored with the account instead.
type Logins interface {
	// Logins returns each node's history for an account, with at most MostLogins entries of each
	// kind, and the number of nodes that did not respond.
	Logins(ctx context.Context, id covey.AccountID) (known map[covey.NodeID]history.Logons, silent int)

	// EndSession disconnects a session on a node. It returns covey.NotFound if the session has
	// already ended.
	EndSession(ctx context.Context, node covey.NodeID, id covey.AccountID, session uint64) error
}

// Config configures a Server. Logon, Directory, Mailboxes and Delivery are required.
type Config struct {
	Logon     *logon.Service
	Directory *directory.Service
	Mailboxes *mailbox.Service
	Delivery  *delivery.Service
	Junk      *junk.Service // optional; lets the Spam page report blocks that override an allowed sender
	SSO       *sso.Service  // optional; enables OpenID Connect logins
	Push      *push.Service // optional; enables notifications while webmail is closed, with RunPush

	// Collections stores calendars and address books. If nil, the server creates its own.
	Collections *collection.Service

	// Calendars opens own and shared calendars. If nil, the server creates one for a single node.
	Calendars *calendars.Service

	Nodes   Nodes       // nil means a single node
	Logins  Logins      // nil means no login history
	Sharing Sharing     // nil means that users cannot share their own mailboxes
	Ready   func() bool // reports whether every node supports browser sessions; nil means yes

	OpenInvite OpenInvite // nil means that there is no page for invitation links

	CalendarSharing CalendarSharing // nil means that users cannot change calendar shares

	Hostname  string          // used in Received fields; defaults to localhost
	ClearText logon.ClearText // which clients may log in without TLS
	HTTPS     int             // HTTPS port to which clients that need TLS are redirected; if 0, they are rejected

	HSTS func(*http.Request) bool // see httpd.Config

	// Clients returns the settings for mail clients. If it is nil, none are offered.
	Clients func() autoconfig.Settings

	// ClientsFor, if not nil, replaces Clients with settings that depend on the request.
	ClientsFor func(*http.Request) autoconfig.Settings

	// DomainHost, if not nil, returns the host name for the mail clients of a domain, or "" for the usual one.
	DomainHost func(domain string) string

	// Proxies lists the networks that are trusted to set X-Forwarded-For and X-Forwarded-Proto.
	Proxies []netip.Prefix

	MaxMessageBytes int64 // defaults to 50 MiB
	MaxRecipients   int   // per message; defaults to 100

	Memory *memory.Budget // memory budget for requests; nil means unlimited

	// Searches is the search limiter that webmail shares with IMAP. If nil, the server creates its own.
	Searches *search.Limiter

	Undo time.Duration // default undo-send period; 0 turns it off

	HideCalendar   bool // another server has the users' calendars
	HideColleagues bool // do not suggest the other accounts in a user's domain as recipients

	Zone   *time.Location   // default time zone for pages; nil means the host's
	Now    func() time.Time // defaults to time.Now
	Logger *slog.Logger     // nil discards logs

	Metrics *Metrics // optional
}

func (c *Config) setDefaults() {
	if c.Logins == nil {
		c.Logins = noLogins{}
	}
	if c.Clients == nil {
		c.Clients = func() autoconfig.Settings { return autoconfig.Settings{} }
	}
	if c.Ready == nil {
		c.Ready = func() bool { return true }
	}
	c.Hostname = cmp.Or(c.Hostname, "localhost")
	if c.MaxMessageBytes <= 0 {
		c.MaxMessageBytes = 50 << 20
	}
	if c.MaxRecipients <= 0 {
		c.MaxRecipients = 100
	}
	c.Zone = cmp.Or(c.Zone, time.Local)
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Collections == nil {
		const cacheBytes = 16 << 20
		c.Collections = collection.NewService(cacheBytes, c.Directory.Level)
	}
	if c.Calendars == nil {
		meetings := meeting.New(meeting.Config{Directory: c.Directory, Now: c.Now})
		c.Calendars = calendars.New(calendars.Config{Directory: c.Directory, Mailboxes: c.Mailboxes, Collections: c.Collections, Meetings: meetings})
	}
	if c.Searches == nil {
		c.Searches = search.NewLimiter(0)
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
}

// noLogins implements Logins with an empty history.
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

	renderer  *renderer     // uses the server's time zone
	renderers rendererCache // for other time zones and languages

	pageLimiter     *keylimit.Limiter[covey.AccountID]
	downloadLimiter *keylimit.Limiter[covey.AccountID]
	exportLimiter   *keylimit.Limiter[covey.AccountID]
	largeLimiter    *keylimit.Limiter[covey.AccountID] // one large request per account; see largeRequest
	settingsLimiter *keylimit.Limiter[covey.AccountID] // see serialized

	submission *submission.Service

	bulkSearchTimeout time.Duration // defaults to the constant bulkSearchTimeout; tests change it
	orderCache        conversation.Cache
	listIndexes       listIndexCache
	previews          previewCache
	eventUndos        eventUndos
	names             *nameIndex
}

// New returns a Server. It does no I/O and starts no goroutines.
func New(cfg Config) (*Server, error) {
	if cfg.Logon == nil || cfg.Directory == nil || cfg.Mailboxes == nil || cfg.Delivery == nil {
		return nil, covey.Errorf(covey.Invalid, "webmail: Logon, Directory, Mailboxes and Delivery are required")
	}
	cfg.setDefaults()
	s := &Server{
		cfg: cfg, log: cfg.Logger.With("component", "web"),

		pageLimiter:     keylimit.New[covey.AccountID](maxAccountRequests, requestQueueTimeout),
		downloadLimiter: keylimit.New[covey.AccountID](maxAccountRequests, downloadQueueTimeout),
		exportLimiter:   keylimit.New[covey.AccountID](maxAccountExports, time.Second),
		settingsLimiter: keylimit.New[covey.AccountID](1, requestQueueTimeout),
		largeLimiter:    keylimit.New[covey.AccountID](1, requestQueueTimeout),

		bulkSearchTimeout: bulkSearchTimeout,
		names:             newNameIndex(cfg.Directory, cfg.Now),
	}
	var err error
	if s.renderer, err = newRenderer(cfg.Zone, cfg.Now); err != nil {
		return nil, err
	}
	s.renderer.brand = brand.Store{Directory: cfg.Directory}
	s.http, err = httpd.New(httpd.Config{
		Logon: cfg.Logon, Directory: cfg.Directory, Mailboxes: cfg.Mailboxes, Nodes: cfg.Nodes,
		ClearText: cfg.ClearText, HTTPS: cfg.HTTPS, HSTS: cfg.HSTS, Proxies: cfg.Proxies, Now: cfg.Now, Logger: cfg.Logger, Metrics: cfg.Metrics,
	})
	if err != nil {
		return nil, err
	}
	s.baseCtx = s.http.Context()
	s.submission = s.newSubmission()
	s.http.Register(
		httpd.Route{Pattern: "/", Leader: s.serveAccount, Error: s.showHTTPError, Shared: true},
		httpd.Route{Pattern: "GET " + assetPath, Handler: s.serveAsset, Leader: s.serveAccount},
		httpd.Route{Pattern: "GET /assets/", Handler: s.serveLocalAsset}, // used by pages from older versions
		httpd.Route{Pattern: "GET " + manifestPath, Handler: s.serveManifest},
		httpd.Route{Pattern: "GET " + brand.LogoPath, Handler: s.renderer.brand.ServeLogo},
		httpd.Route{Pattern: "GET /login", Handler: s.showLogin},
		httpd.Route{Pattern: "POST /login", Handler: s.logIn},
	)
	if cfg.OpenInvite != nil {
		s.http.Register(
			httpd.Route{Pattern: "GET " + logon.InvitationPath, Handler: s.serveInvite},
			httpd.Route{Pattern: "POST " + logon.InvitationPath, Handler: s.serveInvite},
		)
	}
	if cfg.SSO != nil {
		s.http.Register(
			httpd.Route{Pattern: "GET " + sso.StartPath, Handler: s.startOIDC},
			httpd.Route{Pattern: "GET " + sso.CallbackPath, Handler: s.finishOIDC},
		)
	}
	return s, nil
}

// HTTP returns the underlying server, on which other front ends can register routes before Serve is called.
func (s *Server) HTTP() *httpd.Server { return s.http }

// Serve accepts browser connections on l until Shutdown; see httpd.Server.Serve.
func (s *Server) Serve(l net.Listener) error { return s.http.Serve(l) }

// ServePassed serves the requests that other nodes forward (pass on) to this one, until Shutdown.
func (s *Server) ServePassed() error { return s.http.ServePeers() }

// Accept hands a connection from another node to ServePassed, which serves and closes it.
func (s *Server) Accept(c net.Conn) { s.http.Accept(c) }

// Recheck makes every event stream verify its session and its shard's leader, in the background.
func (s *Server) Recheck() { s.http.Recheck() }

// Shutdown stops the server and waits for running requests; see httpd.Server.Shutdown.
func (s *Server) Shutdown(ctx context.Context) error { return s.http.Shutdown(ctx) }
