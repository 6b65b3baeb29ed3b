// Package outbound sends mail to other servers.
//
// What waits is state of the sender's shard (storage.Outgoing). The node that leads a
// shard looks for what is due (dispatcher) and offers it to the node that sends for the
// recipient's domain (sender). That is one node for all shards, so that greylisting and the
// limits of providers see one address. The sender claims each message in the shard just
// before it transmits it, and records the outcome there.
//
// If a node dies while it sends, its attempts stay open in the shard; the leader asks the
// node when it is there again, and only then does another attempt begin. A copy more is
// possible in one case, which is counted: another server took a message, and the node died
// before it could write that down.
//
// DESIGN.md has the reasons.
package outbound

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/outbound/client"
	"github.com/covey-mail/covey/outbound/mtasts"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/outbound/replies"
	"github.com/covey-mail/covey/outbound/sign"
	"github.com/covey-mail/covey/storage"
)

// A Config is what a Service needs. What is not marked otherwise is required.
type Config struct {
	Node     covey.NodeID
	Hostname string
	Shards   mailbox.Shards

	// Propose proposes to a shard as its leader in a term; covey.Unavailable, and
	// certainly not done, if this node is not that any more.
	Propose func(ctx context.Context, id covey.ShardID, term uint64, cmd storage.Command) (*storage.Result, error)

	// Senders returns the nodes that can send mail, this one among them if it can. Nodes
	// returns all that ever could: some may have died while they sent.
	Senders, Nodes func() []covey.NodeID
	// Leaving reports whether one of Senders is about to be removed from the cluster, and
	// Removed whether one of Nodes was.
	Leaving, Removed func(covey.NodeID) bool
	// Dead reports whether the whole cluster takes one of Nodes for dead, and since when. Nil:
	// that is never known.
	Dead func(covey.NodeID) (since time.Time, dead bool)

	// Ask has another node answer Serve.
	Ask func(ctx context.Context, node covey.NodeID, request []byte) ([]byte, error)

	// Mail opens a message that leaves a shard, wherever that is. ctx bounds reading it too.
	Mail func(ctx context.Context, id covey.ShardID, m *storage.OutgoingMessage) (io.ReaderAt, *message.Summary, error)

	// Local reports whether a domain is one of ours. Mail that waits for recipients here goes
	// to Deliver and not to another server: the node that leads its shard puts it into their
	// mailboxes. Deliver returns what became of it for each; nil: it is there. Both nil: no
	// such mail comes.
	Local   func(domain string) bool
	Deliver func(ctx context.Context, id covey.ShardID, m *storage.OutgoingMessage) []error

	// Report delivers the report of what became of a message to its sender.
	Report func(ctx context.Context, id covey.ShardID, to covey.Address, text []byte, about storage.Report) error

	// Signer returns the key that a message names. Where it, or what it returns, is nil, the
	// message is sent without a signature.
	Signer func(key string) (*sign.Signer, error)
	// AwaitKey names the key of a domain for a message that names none; "" if the domain gets
	// none. It waits for a key that is being created until ctx ends. Nil: such mail is unsigned.
	AwaitKey func(ctx context.Context, domain string) (string, error)

	Resolver *mx.Resolver
	Policies *mtasts.Cache
	Client   *client.Client

	Smarthost *client.Server // without an address: it is looked up; nil: mail goes to the servers of its domains
	Port      uint16         // of other servers; 0: 25
	Replies   *replies.Book  // what refusals mean; nil: what is known of all clusters
	Domain    string         // whose postmaster reports are from, if the domain of who gets one is not Local

	// Memory bounds the buffers of large messages that are being transmitted; nil: no bound.
	Memory *memory.Budget

	Now     func() time.Time // nil: time.Now
	Logger  *slog.Logger     // nil: silent
	Metrics *Metrics         // nil: not reported
}

// A Service is a node's part in sending mail. Its methods may be called by several
// goroutines.
type Service struct {
	cfg        Config
	dispatcher *dispatcher
	sender     *sender
	records    *records
}

// New returns a Service that leads nothing yet. It does no I/O.
func New(cfg Config) *Service {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Metrics == nil {
		cfg.Metrics = NewMetrics()
	}
	if cfg.Local == nil {
		cfg.Local = func(string) bool { return false }
	}
	if cfg.Dead == nil {
		cfg.Dead = func(covey.NodeID) (time.Time, bool) { return time.Time{}, false }
	}
	if cfg.Port == 0 {
		cfg.Port = 25
	}
	if cfg.Replies == nil {
		cfg.Replies = replies.NewBook(nil)
	}
	cfg.Logger = cfg.Logger.With("component", "outbound")
	s := &Service{cfg: cfg}
	s.records = newRecords(&s.cfg)
	s.sender = newSender(&s.cfg, s.records)
	s.dispatcher = newDispatcher(&s.cfg, s)
	return s
}

// Lead says that this node leads a shard in a term, or with term 0 that it does not lead
// it. It does not block.
func (s *Service) Lead(id covey.ShardID, term uint64) { s.dispatcher.lead(id, term) }

// Kick says that there is new mail in a shard. It does not block, and does nothing where
// this node does not lead the shard.
func (s *Service) Kick(id covey.ShardID) { s.dispatcher.kick(id) }

// Kill has Run end as a crash does: what is under way is broken off where it is, and nothing
// is written down any more. It does nothing before Run.
func (s *Service) Kill() {
	s.sender.kill()
	s.records.kill()
}

// Run sends until ctx ends, and returns when nothing is under way any more. What was under
// way then is put off: other servers are not waited for. With each tick it looks what is
// due.
func (s *Service) Run(ctx context.Context, tick <-chan time.Time) {
	s.records.start()
	s.sender.start(ctx)
	s.dispatcher.run(ctx, tick)
	s.sender.wait()
	s.records.stop()
}
