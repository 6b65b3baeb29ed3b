// Package mailbox translates mailbox operations into shard commands, and gives sessions read access
// to folders, messages and their content. A View tracks one mailbox with the sequence numbers that
// a session has reported to its client.
//
// The package stores no mail itself. It writes by proposing commands to the account's shard, and
// reads from this node's replica of that shard. Reads are current only on the shard's leader, which
// Shards.Read verifies. Front ends and delivery use this package; it is independent of any
// protocol.
package mailbox

import (
	"cmp"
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

// Shards provides access to the cluster's mailbox shards. Its methods are safe for concurrent use.
type Shards interface {
	// Propose returns the result of a command once it is committed by a quorum and applied. If the
	// state machine rejects the command, that error is returned and nothing has changed.
	// covey.Unavailable means that the command was not applied, and covey.Unknown that it may still
	// be.
	Propose(ctx context.Context, id covey.ShardID, cmd storage.Command) (*storage.Result, error)

	// ProposeOnce is Propose for a command that is not idempotent. It waits as long as ctx allows
	// for a definite outcome, so covey.Unknown is rare. It requires a replica of the shard on this
	// node.
	ProposeOnce(ctx context.Context, id covey.ShardID, cmd storage.Command) (*storage.Result, error)

	// Read returns the shard's state including everything committed before the call, or
	// covey.Unavailable if this node cannot guarantee that right now.
	Read(ctx context.Context, id covey.ShardID) (storage.Reader, error)

	// Local returns the state of the local replica, which may be stale.
	Local(id covey.ShardID) (storage.Reader, error)
}

// Bodies reads extents of message data from the node's log. *seglog.Log implements it.
type Bodies interface {
	// Read fills p with the verified bytes of e. It returns covey.NotFound if they have moved and
	// must be looked up again, and covey.Corrupt if they fail their checksum.
	Read(e seglog.Extent, p []byte) error
}

// Config configures a Service. Shards, Bodies and Uploads are required.
type Config struct {
	Shards Shards
	Bodies Bodies

	// Repair replaces the corrupt parts of a body with data from another replica. It blocks for a
	// bounded time. Nil disables repair.
	Repair func(context.Context, covey.ShardID, covey.BodyID) error

	// Room returns covey.DiskFull while a shard has no disk space for new data. Nil disables the
	// check.
	Room func(covey.ShardID) error

	// Most returns the maximum account size in bytes for uploads and copies. The limit shrinks as
	// the disk fills, so that large accounts cannot use up the space needed for incoming mail.
	// Deliveries are exempt. If Most is nil, only the quota applies.
	Most func() int64

	// Crowded, if not nil, is called with the account's size when Config.Most rejects an upload.
	Crowded func(account covey.AccountID, holds int64)

	// Uploads generates the IDs of this node's uploads and deliveries.
	Uploads *Sequence

	// UploadMemory and ProposalMemory bound the memory used by messages being received, and
	// UploadTurns is the number of upload slots; see Admit. Nil means no limit. Without
	// ProposalMemory, an upload has one chunk in flight.
	UploadMemory, ProposalMemory, UploadTurns *memory.Budget

	// Index configures the text indexes. If it is nil, searches scan all messages.
	Index *IndexConfig

	// Headings reports whether every node in the cluster supports sorting and threading data
	// (message.Heading). If so, it is stored with new messages. Nil means that all nodes do.
	Headings func() bool

	// Imports reports whether every node in the cluster supports storage.TrackValidity. Nil means
	// that the command is never proposed.
	Imports func() bool

	// KeepIdentical reports whether every node in the cluster supports storage.Undelete.KeepIdentical.
	// Nil means that all nodes do.
	KeepIdentical func() bool

	// KeepDeleted returns how long deleted mail is retained. If it is nil or returns 0, deletion is
	// permanent.
	KeepDeleted func() time.Duration

	// RetainLimit returns the storage.Retention.Limit of an account with a quota. If it is nil, the
	// limit is the quota.
	RetainLimit func(id covey.AccountID, quota int64) int64

	// PurgingDrafts, if not nil, is called before a user's deletion removes drafts without retaining
	// them. Only Account, Deleted and Message are set in the entries.
	PurgingDrafts func(context.Context, covey.ShardID, []storage.Retained)

	MaxMailboxes uint32           // per account; default 10,000
	Now          func() time.Time // default time.Now
	Logger       *slog.Logger     // nil discards logs
}

// DefaultMaxMailboxes is the default of Config.MaxMailboxes.
const DefaultMaxMailboxes = 10_000

// ErrCrowded is returned for an upload to an account that is too large for the remaining disk
// space.
var ErrCrowded = covey.Errorf(covey.OverQuota, "disk is nearly full; large accounts cannot store more mail")

// A Service provides access to the mailboxes of all accounts. It is safe for concurrent use.
type Service struct {
	cfg         Config
	hub         hub
	locks       locks
	recents     recents
	gates       gates
	scratch     sync.Pool      // of *scratch
	buffers     memory.Buffers // for uploads
	extraChunks atomic.Int32   // in flight for all uploads; see window
	indexer     *indexer       // nil if indexing is disabled
	changes     atomic.Uint64  // counts mailbox changes in the local replicas

	observers []func(Act) // see OnAct
	onAccess  func(context.Context, *Account, Access)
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
	cfg.MaxMailboxes = cmp.Or(cfg.MaxMailboxes, DefaultMaxMailboxes)
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	s := &Service{cfg: cfg, hub: newHub(), locks: newLocks(), recents: newRecents(), scratch: sync.Pool{New: newScratch}}
	if cfg.Index != nil {
		s.indexer = newIndexer(s, *cfg.Index)
	}
	return s
}

// Changed notifies the views of a mailbox and the watchers of its account. It is the callback for
// storage.Config.Changed and does not block.
func (s *Service) Changed(shard covey.ShardID, account covey.AccountID, id covey.MailboxID) {
	s.changes.Add(1)
	s.hub.wake(accountKey{shard, account}, id)
}

// Room returns covey.DiskFull while a shard has no disk space for new data.
func (s *Service) Room(id covey.ShardID) error { return s.cfg.Room(id) }

// NewDeliveryID returns an ID that is unique across the cluster.
func (s *Service) NewDeliveryID() covey.DeliveryID { return s.cfg.Uploads.Next() }

// Account returns a handle on an account's mailboxes. The quota is in bytes, or 0 for no limit.
// Account does no I/O, and the handle does not need to be closed.
func (s *Service) Account(id covey.AccountID, shard covey.ShardID, quota int64) *Account {
	return &Account{s: s, id: id, shard: shard, quota: quota}
}

// A mailboxKey identifies a mailbox on this node.
type mailboxKey struct {
	shard covey.ShardID
	id    covey.MailboxID
}

// A Sequence generates delivery IDs that are unique across the cluster. It is safe for concurrent
// use.
type Sequence struct {
	node covey.NodeID
	boot uint64
	last atomic.Uint64
}

// NewSequence returns the sequence for one run of a node. The boot count must be higher than in any
// earlier run with the same node ID.
func NewSequence(node covey.NodeID, boot uint64) *Sequence {
	return &Sequence{node: node, boot: boot}
}

// Next returns a new ID.
func (s *Sequence) Next() covey.DeliveryID {
	return covey.DeliveryID{Node: s.node, Boot: s.boot, Seq: s.last.Add(1)}
}
