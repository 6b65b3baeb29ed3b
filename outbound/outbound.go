// Package outbound sends mail to remote servers.
//
// The outbound queue is part of the replicated state of the author's shard (storage.Outgoing). The
// shard's leader finds due mail (see dispatcher) and offers it to the sending node for the
// recipient's domain (see sender). All shards use the same node for a domain, so that greylisting
// and provider rate limits see a single IP address. Just before it transmits a message, the sending
// node claims it: it records an open attempt in the shard. Recording the outcome closes the
// attempt.
//
// If a node dies while sending, its attempts stay open. The leader queries the node when it is back
// up, and only then starts another attempt. If a remote server accepted a message and the node died
// before recording that, the message is sent twice; a metric counts possible duplicates.
//
// DESIGN.md explains the design.
package outbound

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/receiver"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/outbound/client"
	"github.com/covey-mail/covey/outbound/mtasts"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/outbound/replies"
	"github.com/covey-mail/covey/outbound/sign"
	"github.com/covey-mail/covey/storage"
)

// Config configures a Service. Fields are required unless noted otherwise.
type Config struct {
	Node     covey.NodeID
	Hostname string
	Shards   mailbox.Shards

	// Propose proposes a command to a shard as its leader in the given term. If this node is no
	// longer that leader, it returns covey.Unavailable and the command is certainly not applied.
	Propose func(ctx context.Context, id covey.ShardID, term uint64, cmd storage.Command) (*storage.Result, error)

	// Senders returns the nodes that can send mail, which may include this one. Nodes returns every
	// node that was ever able to send, because such a node may still have open attempts.
	Senders, Nodes func() []covey.NodeID
	// Leaving reports whether a node is about to be removed from the cluster. Removed reports
	// whether it has been removed.
	Leaving, Removed func(covey.NodeID) bool
	// Dead reports whether the whole cluster considers a node dead, and since when. If nil, no node
	// is considered dead.
	Dead func(covey.NodeID) (since time.Time, dead bool)

	// Hold reports whether all mail for remote servers is held. If it is not, since is when the last
	// hold ended, if there was one. If Hold is nil, mail is never held.
	Hold func() (held bool, since time.Time)

	// SendHold returns the state of an account's hold; see Author. Results is called with the number of an
	// account's external recipients that were delivered or have bounced, and must not block. Both may be nil.
	SendHold func(covey.AccountID) directory.SendHold
	Results  func(id covey.AccountID, delivered, bounced int)

	// Suspension finds the mail that must wait because a domain is suspended. If it is nil, there is none.
	Suspension SuspensionLookup

	// Ask sends a request to another node's Serve method and returns the response.
	Ask func(ctx context.Context, node covey.NodeID, request []byte) ([]byte, error)

	// Mail opens a message in a shard's outbound queue, on whichever node it is stored. ctx also
	// applies to reading it.
	Mail func(ctx context.Context, id covey.ShardID, m *storage.OutgoingMessage) (io.ReaderAt, *message.Summary, error)

	// Local reports whether a domain is hosted here. Queued mail for local recipients is passed to
	// Deliver on the shard's leader instead of being sent to a remote server. Deliver returns one
	// error per recipient, nil for success. Both may be nil if no such mail is queued.
	Local   func(domain string) bool
	Deliver func(ctx context.Context, id covey.ShardID, m *storage.OutgoingMessage) []error

	// PendingSince reports whether a domain is hosted here but not activated, and since when. Local must
	// be false for it. PendingSince may be nil; otherwise it needs DomainCreated, and all nodes' Hostnames.
	PendingSince func(domain string) (since time.Time, pending bool)
	Hostnames    func() []string

	// Report delivers a delivery status notification to the sender of a message.
	Report func(ctx context.Context, id covey.ShardID, to covey.Address, text []byte, subject storage.Report) error

	// DelayWarning returns the age of a queued message at which its sender is warned, or 0 for never.
	// If DelayWarning is nil, the age is four hours.
	DelayWarning func() time.Duration

	// Withdraw is called on the shard's leader when a scheduled message is due, and reports whether
	// it has removed the message from the queue. It may be nil.
	Withdraw func(ctx context.Context, m *storage.Letter) (bool, error)

	// Stop is called on the shard's leader before the first attempt at a message that has a send time,
	// however short the delay. It reports whether it has held or removed the message. It may be nil.
	Stop func(ctx context.Context, id covey.ShardID, m *storage.OutgoingMessage) (bool, error)

	// Forwarder may be nil if no forwards are queued.
	Forwarder Forwarder

	// Archiver may be nil if no journal entries are queued.
	Archiver Archiver

	// Routes may be nil if there are no routes.
	Routes *RouteConfig

	// Signer returns the DKIM key with the given name. If Signer or its result is nil, the message
	// is sent unsigned.
	Signer func(key string) (*sign.Signer, error)
	// AwaitKey returns the name of a domain's DKIM key, or "" if the domain will not get one. It is
	// called for messages that were queued without a key, and waits for a key that is being created
	// until ctx is done. If AwaitKey is nil, such mail is sent unsigned.
	AwaitKey func(ctx context.Context, domain string) (string, error)
	// DomainCreated returns when a local domain was added. Its keys do not sign mail that was queued
	// earlier. If DomainCreated is nil, they sign mail of any age.
	DomainCreated func(domain string) time.Time

	Resolver *mx.Resolver
	Policies *mtasts.Cache
	Client   *client.Client

	Smarthost *client.Server // resolved by name if it has no address; nil: deliver to MX hosts
	Port      uint16         // port of remote servers; 0: 25
	Replies   *replies.Book  // classifies negative replies; nil: the built-in table
	Domain    string         // reports for remote senders come from postmaster at this domain

	// Limits returns the limit that an operator has set for a receiver, for the whole cluster. It is called
	// for each message, and must be fast. It may be nil.
	Limits func(name string) receiver.Limit

	// Memory limits the buffers of large messages in transit; nil: no limit.
	Memory *memory.Budget

	// Source seeds the jitter of retry delays. Only New reads it. If it is nil, the seed is random.
	Source rand.Source

	Now     func() time.Time // nil: time.Now
	Logger  *slog.Logger     // nil: discard logs
	Metrics *Metrics         // nil: not reported
}

// A Service runs one node's share of outbound delivery. It is safe for concurrent use.
type Service struct {
	cfg        Config
	dispatcher *dispatcher
	sender     *sender
	recorder   *recorder
	verifier   *verifier
}

// New returns a Service that leads no shards yet. It does no I/O.
func New(cfg Config) *Service {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	cfg.Metrics = cmp.Or(cfg.Metrics, NewMetrics())
	if cfg.Local == nil {
		cfg.Local = func(string) bool { return false }
	}
	if cfg.Dead == nil {
		cfg.Dead = func(covey.NodeID) (time.Time, bool) { return time.Time{}, false }
	}
	if cfg.Hold == nil {
		cfg.Hold = func() (bool, time.Time) { return false, time.Time{} }
	}
	cfg.Port = cmp.Or(cfg.Port, 25)
	if cfg.Replies == nil {
		cfg.Replies = replies.NewBook(nil)
	}
	cfg.Logger = cfg.Logger.With("component", "outbound")
	s := &Service{cfg: cfg}
	s.recorder = newRecorder(&s.cfg)
	s.sender = newSender(&s.cfg, s.recorder)
	s.verifier = newVerifier(s.sender)
	s.dispatcher = newDispatcher(&s.cfg, s)
	return s
}

// Lead notifies the Service that this node leads a shard in the given term. Term 0 means that it
// does not lead the shard. Lead does not block.
func (s *Service) Lead(id covey.ShardID, term uint64) { s.dispatcher.lead(id, term) }

// Kick notifies the Service of new mail in a shard. It does not block, and does nothing if this
// node does not lead the shard.
func (s *Service) Kick(id covey.ShardID) { s.dispatcher.kick(id) }

// Kill makes Run end as if the node had crashed: transactions are aborted and no more results are
// recorded. It does nothing before Run.
func (s *Service) Kill() {
	s.sender.kill()
	s.recorder.kill()
}

// Run sends mail until ctx is done, checking for due mail on each tick. It returns when nothing is
// in flight. Transactions that do not finish within a short grace period are aborted and their mail
// is deferred.
func (s *Service) Run(ctx context.Context, tick <-chan time.Time) {
	s.recorder.start()
	s.sender.start(ctx)
	s.dispatcher.run(ctx, tick)
	s.sender.wait()
	s.recorder.stop()
}
