// Package mailbox turns mailbox operations into shard commands and gives
// sessions the read side: folders, messages, contents, and a view of one mailbox
// with the sequence numbers that a session has been told.
//
// It keeps no mail of its own. State is written by proposing a command to the
// account's shard and read from the replica of it on this node, which must be
// the shard's leader for what it reads to be current; Shards.Read makes sure.
// Front ends and delivery come here; nothing here knows a protocol.
package mailbox

import (
	"context"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/storage/seglog"
)

// Shards reaches the mailbox shards of the cluster. All methods may be called
// concurrently.
type Shards interface {
	// Propose returns the result of a command once it is committed by a quorum
	// and applied. A refusal by the command itself is returned as the error and
	// changed nothing; covey.Unavailable means certainly not done, covey.Unknown
	// that it may yet be.
	Propose(ctx context.Context, id covey.ShardID, cmd storage.Command) (*storage.Result, error)

	// ProposeOnce is Propose for a command that may not come twice. It waits, for as long
	// as ctx allows, until it is certain whether the command was done, so that
	// covey.Unknown is rare. It needs a replica of the shard on this node.
	ProposeOnce(ctx context.Context, id covey.ShardID, cmd storage.Command) (*storage.Result, error)

	// Read returns the shard's state after everything committed before the call
	// was applied to it; covey.Unavailable if that cannot be had here and now.
	Read(ctx context.Context, id covey.ShardID) (storage.Reader, error)

	// Local returns the shard's state on this node as far as it is applied.
	Local(id covey.ShardID) (storage.Reader, error)
}

// Bodies reads runs of message bytes from the node's log; *seglog.Log is one.
type Bodies interface {
	// Read fills p with the bytes of e after checking them. covey.NotFound: they
	// have been moved, look the place up again. covey.Corrupt: they are damaged.
	Read(e seglog.Extent, p []byte) error
}

// Config is what a Service needs. Shards and Bodies are required.
type Config struct {
	Shards Shards
	Bodies Bodies

	// Repair replaces what is damaged of a body by what another replica has. It
	// blocks for a bounded time. Nil: there are no others.
	Repair func(context.Context, covey.ShardID, covey.BodyID) error

	// Room returns covey.DiskFull while no new data may be stored in a shard. Nil: there
	// is always room.
	Room func(covey.ShardID) error

	// Most returns how many bytes an account may hold whose user stores more. It is
	// less the fuller the disk is, so that the largest accounts leave room for the mail
	// of all; deliveries do not ask. Nil: as many as the quota says.
	Most func() int64

	// Crowded is called for each upload that was refused for it. Nil: it is not called.
	Crowded func(account covey.AccountID, holds int64)

	// Uploads numbers the uploads and deliveries of this node. Required.
	Uploads *Sequence

	// UploadMemory and ProposalMemory bound the bytes of messages that are being received, and
	// UploadTurns the number of them that arrive at full speed: see Admit. Nil: no limit.
	UploadMemory, ProposalMemory, UploadTurns *memory.Budget

	// Index says where indexes of text lie. Nil: there are none, and searches read all
	// messages.
	Index *IndexConfig

	// Headings reports whether every node of the cluster understands headings of messages.
	// New messages bring them from then on. Nil: every node does.
	Headings func() bool

	MaxMailboxes uint32           // per account; 0: 10,000
	Now          func() time.Time // nil: time.Now
	Logger       *slog.Logger     // nil: discard
}

// ErrCrowded is the error of an upload to an account that is too large for what is
// left of the disk.
var ErrCrowded = covey.Errorf(covey.OverQuota, "the disk is nearly full, and the account large")

// A Service is safe for concurrent use.
type Service struct {
	cfg     Config
	hub     hub
	locks   locks
	recents recents
	gates   gates
	scratch sync.Pool      // of *scratch
	buffers memory.Buffers // of uploads
	indexer *indexer       // nil: there are no indexes
	changes atomic.Uint64  // of mailboxes in this node's replicas
}

// New returns a Service. It does no I/O.
func New(cfg Config) *Service {
	if cfg.Room == nil {
		cfg.Room = func(covey.ShardID) error { return nil }
	}
	if cfg.Most == nil {
		cfg.Most = func() int64 { return math.MaxInt64 }
	}
	if cfg.Crowded == nil {
		cfg.Crowded = func(covey.AccountID, int64) {}
	}
	if cfg.Headings == nil {
		cfg.Headings = func() bool { return true }
	}
	if cfg.MaxMailboxes == 0 {
		cfg.MaxMailboxes = 10000
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Service{cfg: cfg, hub: newHub(), locks: newLocks(), recents: newRecents(), scratch: sync.Pool{New: newScratch}}
	if cfg.Index != nil {
		s.indexer = newIndexer(s, *cfg.Index)
	}
	return s
}

// Changed wakes the views of a mailbox and whoever watches the account. It is meant for
// storage.Config.Changed and does not block.
func (s *Service) Changed(shard covey.ShardID, account covey.AccountID, id covey.MailboxID) {
	s.changes.Add(1)
	s.hub.wake(owner{shard, account}, id)
}

// Room returns covey.DiskFull while no new data may be stored in a shard.
func (s *Service) Room(id covey.ShardID) error { return s.cfg.Room(id) }

// Account returns a handle on an account's mailboxes. quota is in bytes, 0 for
// none. No I/O; the handle needs no closing.
func (s *Service) Account(id covey.AccountID, shard covey.ShardID, quota int64) *Account {
	return &Account{s: s, id: id, shard: shard, quota: quota}
}

// place names a mailbox within the node.
type place struct {
	shard covey.ShardID
	id    covey.MailboxID
}
