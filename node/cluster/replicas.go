package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"sync"
	"sync/atomic"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/storage/seglog"
)

// A ReplicasConfig configures Replicas. VFS, Fits and the cache sizes are optional.
type ReplicasConfig struct {
	Folder  *folder.Folder // the data directory
	Log     *seglog.Log
	Host    *replica.Host
	VFS     string // SQLite VFS name for the data directory's file system
	Changed func(covey.ShardID, covey.AccountID, covey.MailboxID)
	Arrived func(covey.ShardID, covey.AccountID, covey.UID) // optional; see storage.Config.Arrived
	Fits    func(bytes int64) bool                          // reports whether there is disk space; see storage.Config.Fits
	Logger  *slog.Logger

	// Damaged is as in storage.Config. If it is set, Open adds a shard whose database is damaged as a
	// stopped replica, and does not fail.
	Damaged func(covey.ShardID, error)

	// Unusable, if set, reports whether Reader should treat a replica as absent.
	Unusable func(covey.ShardID) bool

	// Checksums, if not nil, reports whether a new database gets page checksums.
	Checksums func() bool

	// Cache sizes for each shard, as in storage.Config. 0 selects the default.
	CacheBytes int64
	Mailboxes  int
}

// Replicas holds the mailbox shards that have a replica on this node. The set changes at run time;
// lookups are lock-free.
type Replicas struct {
	cfg      ReplicasConfig
	changing sync.Mutex // held while a replica is opened or removed
	installs atomic.Uint64

	mu  sync.Mutex // held while the map is replaced
	all atomic.Pointer[map[covey.ShardID]storage.State]
}

// NewReplicas returns an empty set of replicas. It does no I/O.
func NewReplicas(cfg ReplicasConfig) *Replicas {
	s := &Replicas{cfg: cfg}
	s.all.Store(&map[covey.ShardID]storage.State{})
	return s
}

func (s *Replicas) config(id covey.ShardID) storage.Config {
	return storage.Config{
		Shard: id, Path: s.cfg.Folder.ShardPath(id), FS: s.cfg.Folder.FS, VFS: s.cfg.VFS, Log: s.cfg.Log, Logger: s.cfg.Logger, Fits: s.cfg.Fits,
		CacheBytes: s.cfg.CacheBytes, Mailboxes: s.cfg.Mailboxes, Checksums: s.cfg.Checksums != nil && s.cfg.Checksums(),
		Changed:  func(account covey.AccountID, box covey.MailboxID) { s.cfg.Changed(id, account, box) },
		Replaced: func() { s.installs.Add(1) },
		Damaged: func(err error) {
			if s.cfg.Damaged != nil {
				s.cfg.Damaged(id, err)
			}
		},
		Arrived: func(account covey.AccountID, uid covey.UID) {
			if s.cfg.Arrived != nil {
				s.cfg.Arrived(id, account, uid)
			}
		},
	}
}

// Installs returns how many snapshots the replicas have installed since the node started.
func (s *Replicas) Installs() uint64 { return s.installs.Load() }

// Open opens the shards that have records in the log, or all shards if this node is creating the
// cluster.
func (s *Replicas) Open() error {
	entries, err := s.cfg.Folder.FS.ReadDir(s.cfg.Folder.Path("shards"))
	if err != nil {
		return fmt.Errorf("list shards: %w", err)
	}
	entries = append(make([]os.DirEntry, 0, len(entries)), entries...) // must be non-nil even if empty
	for id, last := covey.ShardID(1), s.cfg.Folder.HighestShard(s.cfg.Log.Groups()); id <= last; id++ {
		if !s.cfg.Folder.Self.Founding && s.cfg.Log.Group(id).Empty() {
			if err := s.removeState(id); err != nil { // left by an interrupted removal
				return err
			}
			continue
		}
		if err := s.openOrStop(id, entries); err != nil {
			return err
		}
	}
	return nil
}

// open opens a shard's state and adds its group to the host. The entries argument is a listing of
// the shards directory, or nil; see storage.Config.Folder.
func (s *Replicas) open(id covey.ShardID, voters []covey.NodeID, entries []os.DirEntry) error {
	cfg := s.config(id)
	cfg.Folder = entries
	st, err := storage.Open(cfg)
	if err != nil {
		return err
	}
	// Register the state first, so that it can be found as soon as the group has a leader.
	s.add(id, st)
	if err := s.cfg.Host.Add(id, st, voters); err != nil {
		s.remove(id)
		return errors.Join(err, st.Close())
	}
	return nil
}

// removeState deletes the database of a shard that has no replica here.
func (s *Replicas) removeState(id covey.ShardID) error {
	for _, suffix := range []string{"", "-wal", "-shm"} {
		err := s.cfg.Folder.FS.Remove(s.cfg.Folder.ShardPath(id) + suffix)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("remove the database of shard %d: %w", id, err)
		}
	}
	return nil
}

// TakeIn adds an empty local replica of a shard that exists on other nodes.
func (s *Replicas) TakeIn(id covey.ShardID) error { return s.open(id, nil, nil) }

// drop removes a shard from this node. After an error it must be called again.
func (s *Replicas) drop(ctx context.Context, id covey.ShardID) error {
	if err := s.leave(ctx, id); err != nil {
		return err
	}
	return s.removeState(id)
}

// leave removes a shard from the log, and closes its database.
func (s *Replicas) leave(ctx context.Context, id covey.ShardID) error {
	st, here := s.Get(id)
	s.remove(id)
	if err := s.cfg.Host.Remove(ctx, id); err != nil && !errors.Is(err, covey.NotFound) {
		if here { // put it back, or compaction would discard its messages and its files would never be deleted
			s.add(id, st)
		}
		return err
	}
	return nil
}

// recreate recreates a lost shard, with an empty state and a new Raft group. Its log indexes and
// object IDs are above usedIDs.
func (s *Replicas) recreate(id covey.ShardID, term, usedIDs uint64) error {
	if err := s.removeState(id); err != nil { // left by an attempt that failed
		return err
	}
	return s.create(id, func(st storage.State) error {
		if err := storage.StartAfter(st, usedIDs); err != nil {
			return err
		}
		return s.cfg.Host.Found(id, st, term)
	})
}

// found creates this node's replica of a new shard.
func (s *Replicas) found(id covey.ShardID, founders []covey.NodeID, term uint64) error {
	return s.create(id, func(st storage.State) error { return s.cfg.Host.Create(id, st, founders, term) })
}

func (s *Replicas) create(id covey.ShardID, addGroup func(storage.State) error) error {
	st, err := storage.Open(s.config(id))
	if err != nil {
		return err
	}
	s.add(id, st)
	if err := addGroup(st); err != nil {
		s.remove(id)
		return errors.Join(err, st.Close())
	}
	return nil
}

// Resize changes the cache sizes of each present and future replica.
func (s *Replicas) Resize(cacheBytes int64, mailboxes int) {
	s.changing.Lock()
	defer s.changing.Unlock()
	s.cfg.CacheBytes, s.cfg.Mailboxes = cacheBytes, mailboxes
	for _, st := range *s.all.Load() {
		st.Resize(cacheBytes, mailboxes)
	}
}

// Get returns the state of a shard, if there is a replica here.
func (s *Replicas) Get(id covey.ShardID) (storage.State, bool) {
	st, ok := (*s.all.Load())[id]
	return st, ok
}

// Reader is like Get, but returns a read-only view.
func (s *Replicas) Reader(id covey.ShardID) (storage.Reader, bool) {
	if s.cfg.Unusable != nil && s.cfg.Unusable(id) {
		return nil, false
	}
	return s.Get(id)
}

// Placers returns the shards whose bodies the compactor must track.
func (s *Replicas) Placers() map[covey.ShardID]storage.Placer {
	all := make(map[covey.ShardID]storage.Placer)
	for id, st := range *s.all.Load() {
		all[id] = st
	}
	return all
}

// Copy returns all replicas in a new map that the caller may modify.
func (s *Replicas) Copy() map[covey.ShardID]storage.State { return maps.Clone(*s.all.Load()) }

func (s *Replicas) add(id covey.ShardID, st storage.State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := maps.Clone(*s.all.Load())
	next[id] = st
	s.all.Store(&next)
}

func (s *Replicas) remove(id covey.ShardID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := maps.Clone(*s.all.Load())
	delete(next, id)
	s.all.Store(&next)
}
