package peer

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"log/slog"
	"net"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/internal/sockets"
)

// Config holds a node's identity and the functions that look up its peers. Node, Key, Secrets, Pin
// and Addr are required.
type Config struct {
	Node    covey.NodeID
	Cluster covey.ClusterID // zero: not in a cluster yet; see SetCluster
	Key     ed25519.PrivateKey
	Secrets []Secret // one or two; see SetSecrets

	// Pin returns the public key that the given node must authenticate with, or false if the node
	// is not in the cluster. Addr returns the current host:port of the node's peer port. Both may
	// be called from any goroutine, including during a handshake, and must not block.
	Pin  func(covey.NodeID) (ed25519.PublicKey, bool)
	Addr func(covey.NodeID) (string, bool)

	// Stamp is the value that lets peers detect a rollback of this node's disk; see SetStamp.
	// CheckStamp verifies a peer's stamp and returns covey.Denied, with a reason, to reject the
	// peer. Like Pin, it may be called from any goroutine and must not block. It may be nil.
	Stamp      covey.DiskStamp
	CheckStamp func(covey.NodeID, covey.DiskStamp) error

	// Dial opens connections; nil dials TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)

	// DialTimeout limits connection setup: TCP, TLS and hello. Call, Dial and CallAddr wait this
	// long for a node, but fail sooner if it is already known to be unreachable. Default 2 s.
	DialTimeout time.Duration

	// SilenceTimeout is how long a link can be silent before it is considered broken. It also
	// limits how long Call waits for an unresponsive node. Unless the link is quiet, four
	// heartbeats are sent in that time. Default 2 s.
	SilenceTimeout time.Duration

	// Quiet reports whether links may do without heartbeats. Such a link is pinged only when the
	// peer is expected to send something and does not. Quiet must not block. nil means false.
	Quiet func() bool

	// QueueBytes limits a link's send queue. When it is full, Post drops messages and Call fails.
	// Default 32 MiB; the minimum is slightly above MaxPayload.
	QueueBytes int

	// Calls and CallBytes limit the number and total request size of one peer's concurrent calls.
	// Further calls fail with Unavailable. Defaults 1,024 and 64 MiB.
	Calls     int
	CallBytes int

	// Streams limits the session streams from one peer. Default 8,192.
	Streams int

	// MaxUnauthenticated limits the connections that have not completed the handshake. Half are
	// reserved for IP addresses that members have connected from. Default 128.
	MaxUnauthenticated int

	Logger          *slog.Logger   // nil: discard logs
	Metrics         *Metrics       // nil: not reported
	ListenerMetrics *serve.Metrics // for the peer port, labeled "peer"; nil: not reported
}

const (
	// handshakeTimeout is how long an inbound connection has to authenticate.
	handshakeTimeout = 5 * time.Second
	// joinTimeout limits a join call, on both sides.
	joinTimeout = 30 * time.Second
	// retireTimeout is how long calls may take to finish on a link that is being replaced.
	retireTimeout = 10 * time.Second
	// redialWait is how long a call to an unreachable node waits for a new connection attempt.
	redialWait = 100 * time.Millisecond
	// heartbeats is the number of heartbeats sent in each direction per Config.SilenceTimeout.
	heartbeats = 4
	// stableAfter is how long a link must stay up for its peer to count as reachable.
	stableAfter = time.Second

	minBackoff = 50 * time.Millisecond
	maxBackoff = 2 * time.Second

	joinFailures = 10 // failures (about 10 s) before a joining node's link logs a warning

	// maxPending limits our outstanding calls on one link.
	maxPending = 1 << 16
	// maxJoins limits the join calls that are handled concurrently.
	maxJoins = 16
	// maxInbound limits a peer's inbound links of one class. The peer uses only one, but links that
	// it has replaced, or that broke unnoticed, may still be open.
	maxInbound = 4
)

func (cfg Config) withDefaults() (Config, error) {
	switch {
	case cfg.Node == 0:
		return cfg, covey.Errorf(covey.Invalid, "peer: no node id")
	case len(cfg.Key) != ed25519.PrivateKeySize:
		return cfg, covey.Errorf(covey.Invalid, "peer: no node key")
	case cfg.Pin == nil || cfg.Addr == nil:
		return cfg, covey.Errorf(covey.Invalid, "peer: Pin and Addr are required")
	}
	set := func(v *int, def int) {
		if *v <= 0 {
			*v = def
		}
	}
	set(&cfg.QueueBytes, 32<<20)
	cfg.QueueBytes = max(cfg.QueueBytes, MaxPayload+4<<10)
	set(&cfg.Calls, 1024)
	set(&cfg.CallBytes, 64<<20)
	cfg.CallBytes = max(cfg.CallBytes, MaxPayload)
	set(&cfg.Streams, 8192)
	set(&cfg.MaxUnauthenticated, 128)
	if cfg.DialTimeout <= 0 {
		cfg.DialTimeout = 2 * time.Second
	}
	if cfg.SilenceTimeout <= 0 {
		cfg.SilenceTimeout = 2 * time.Second
	}
	if cfg.Quiet == nil {
		cfg.Quiet = func() bool { return false }
	}
	if cfg.Dial == nil {
		cfg.Dial = dialTCP
	}
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	cfg.Metrics = cmp.Or(cfg.Metrics, NewMetrics())
	return cfg, nil
}

// keepAlive detects dead peers on connections without heartbeats, such as idle streams.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: time.Second, Count: 3}

func dialTCP(ctx context.Context, addr string) (net.Conn, error) {
	d := net.Dialer{KeepAliveConfig: keepAlive}
	return sockets.Dial(ctx, d, "tcp", addr)
}
