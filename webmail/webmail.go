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
	"net/http"
	"net/netip"
	"runtime"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/logon/history"
	"github.com/covey-mail/covey/mailbox"
)

// Service is what connections of this package are called among nodes.
const Service = "web"

// Nodes reaches the nodes that have the mail.
type Nodes interface {
	// Leader returns the node that leads a shard, 0 if it is this one. It waits for one a
	// little; Unavailable if there is none.
	Leader(ctx context.Context, shard covey.ShardID) (covey.NodeID, error)

	// Dial opens a connection to the Server of another node, which gets it by Accept.
	Dial(ctx context.Context, node covey.NodeID) (net.Conn, error)
}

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
	if c.Nodes == nil {
		c.Nodes = singleNode{}
	}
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
	if c.Metrics == nil {
		c.Metrics = NewMetrics()
	}
}

// singleNode is Nodes without others.
type singleNode struct{}

func (singleNode) Leader(context.Context, covey.ShardID) (covey.NodeID, error) { return 0, nil }

func (singleNode) Dial(_ context.Context, node covey.NodeID) (net.Conn, error) {
	return nil, covey.Errorf(covey.Unavailable, "there is no node %s", node)
}

// noLogins is Logins that nobody knows.
type noLogins struct{}

func (noLogins) Logins(context.Context, covey.AccountID) (map[covey.NodeID]history.Logons, int) {
	return nil, 0
}

func (noLogins) EndSession(_ context.Context, _ covey.NodeID, id covey.AccountID, session uint64) error {
	return covey.Errorf(covey.NotFound, "no session %d of account %d", session, id)
}

// A Server answers browsers, and other nodes on their behalf. It is safe for concurrent use.
type Server struct {
	cfg               Config
	log               *slog.Logger
	renderer          *renderer
	gzippedAssets     map[string][]byte // see gzipAssets; not changed
	zoneRenderers     rendererCache     // looks for users who live elsewhere
	publicServer      *http.Server
	peerServer        *http.Server // for what other nodes pass on
	peerListener      *connListener
	peerTransport     *http.Transport // to other nodes
	replaySlots       chan struct{}   // holds a token for each body that is kept to be sent again
	searchSlots       chan struct{}   // holds a token for each search that reads
	bulkSearchTimeout time.Duration   // see the constant
	pageLimiter       *keyedLimiter[covey.AccountID]
	downloadLimiter   *keyedLimiter[covey.AccountID] // for files
	largeLimiter      *keyedLimiter[covey.AccountID] // see largeRequest
	draftLocks        *keyedLimiter[draftKey]        // one request at a time for each
	orderCache        orderCache                     // of folders
	baseCtx           context.Context                // of all requests
	cancel            context.CancelFunc

	metrics      *Metrics
	streams      streamLimiter
	relays       relayPool
	recheck      *broadcast      // rings when sessions may have ended, or mail may have moved
	streamCtx    context.Context // of streams
	closeStreams context.CancelFunc

	requests sync.RWMutex // held for reading by each request; guards stopped
	stopped  bool
}

// New returns a Server. It does no I/O and starts nothing.
func New(cfg Config) (*Server, error) {
	if cfg.Logon == nil || cfg.Directory == nil || cfg.Mailboxes == nil || cfg.Delivery == nil {
		return nil, covey.Errorf(covey.Invalid, "webmail: Logon, Directory, Mailboxes and Delivery are needed")
	}
	cfg.setDefaults()
	looks, err := newRenderer(cfg.Zone, cfg.Now)
	if err != nil {
		return nil, err
	}
	packed, err := gzipAssets()
	if err != nil {
		return nil, err
	}
	s := &Server{
		cfg: cfg, log: cfg.Logger.With("component", "web"), renderer: looks, gzippedAssets: packed, peerListener: newConnListener(),
		replaySlots: make(chan struct{}, maxReplayBodies),
		searchSlots: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)), bulkSearchTimeout: bulkSearchTimeout, pageLimiter: newKeyedLimiter[covey.AccountID](maxAccountRequests, requestQueueTimeout),
		downloadLimiter: newKeyedLimiter[covey.AccountID](maxAccountRequests, downloadQueueTimeout), draftLocks: newKeyedLimiter[draftKey](1, requestQueueTimeout),
		largeLimiter: newKeyedLimiter[covey.AccountID](1, requestQueueTimeout),
	}
	s.baseCtx, s.cancel = context.WithCancel(context.Background())
	s.metrics, s.recheck, s.streams.perAccount = cfg.Metrics, newBroadcast(), make(map[covey.AccountID]int)
	s.streamCtx, s.closeStreams = context.WithCancel(s.baseCtx)
	s.relays = relayPool{ctx: s.streamCtx, nodes: cfg.Nodes, open: make(map[covey.NodeID]*relay)}
	s.peerTransport = s.newPeerTransport()
	s.publicServer = s.newHTTPServer(s.publicHandler())
	s.peerServer = s.newHTTPServer(http.HandlerFunc(s.serveForwarded))
	return s, nil
}
