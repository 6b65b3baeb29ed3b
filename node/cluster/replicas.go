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

// A ReplicasConfig is what Replicas need. All of it is required, but for VFS and Fits.
type ReplicasConfig struct {
	Folder  *folder.Folder
	Log     *seglog.Log
	Host    *replica.Host
	VFS     string // SQLite's name for the folder's file system
	Changed func(covey.ShardID, covey.AccountID, covey.MailboxID)
	Fits    func(bytes int64) bool // storage.Config.Fits
	Logger  *slog.Logger

	// CacheBytes and Mailboxes size the caches of each shard, as in storage.Config. 0: its defaults.
	CacheBytes int64
	Mailboxes  int
}

// Replicas are the mailbox shards that have a replica on this node. They come and go
// while it runs; looking one up takes no lock.
type Replicas struct {
	cfg      ReplicasConfig
	changing sync.Mutex // held while a replica is opened or removed

	mu  sync.Mutex // held while the map is replaced
	all atomic.Pointer[map[covey.ShardID]storage.State]
}

// NewReplicas returns Replicas without any. It does no I/O.
func NewReplicas(cfg ReplicasConfig) *Replicas {
	s := &Replicas{cfg: cfg}
	s.all.Store(&map[covey.ShardID]storage.State{})
	return s
}

func (s *Replicas) config(id covey.ShardID) storage.Config {
	return storage.Config{
		Shard: id, Path: s.cfg.Folder.ShardPath(id), FS: s.cfg.Folder.FS, VFS: s.cfg.VFS, Log: s.cfg.Log, Logger: s.cfg.Logger, Fits: s.cfg.Fits,
		CacheBytes: s.cfg.CacheBytes, Mailboxes: s.cfg.Mailboxes,
		Changed: func(account covey.AccountID, box covey.MailboxID) { s.cfg.Changed(id, account, box) },
	}
}

// Open opens the groups that this node has: those that the log knows and,
// if it makes the cluster, all.
func (s *Replicas) Open() error {
	folder, err := s.cfg.Folder.FS.ReadDir(s.cfg.Folder.Path("shards"))
	if err != nil {
		return fmt.Errorf("list shards: %w", err)
	}
	folder = append(make([]os.DirEntry, 0, len(folder)), folder...) // not nil: there may be none yet
	for id := covey.ShardID(1); id <= covey.ShardID(s.cfg.Folder.Self.Shards); id++ {
		if !s.cfg.Folder.Self.Founding && s.cfg.Log.Group(id).Empty() {
			if err := s.removeState(id); err != nil { // of a removal that was cut short
				return err
			}
			continue
		}
		if err := s.open(id, s.cfg.Folder.Founders(), folder); err != nil {
			return err
		}
	}
	return nil
}

// open opens the state of a shard and brings it to the host. folder is
// storage.Config.Folder.
func (s *Replicas) open(id covey.ShardID, voters []covey.NodeID, folder []os.DirEntry) error {
	cfg := s.config(id)
	cfg.Folder = folder
	st, err := storage.Open(cfg)
	if err != nil {
		return err
	}
	// Before the group, so that whoever hears of its leader finds its state.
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
			return fmt.Errorf("remove what is left of shard %d: %w", id, err)
		}
	}
	return nil
}

// TakeIn opens a replica that comes to this node: others have the shard.
func (s *Replicas) TakeIn(id covey.ShardID) error { return s.open(id, nil, nil) }

// drop removes a shard from this node. After an error it is to be called again.
func (s *Replicas) drop(ctx context.Context, id covey.ShardID) error {
	st, here := s.Get(id)
	s.remove(id)
	if err := s.cfg.Host.Remove(ctx, id); err != nil && !errors.Is(err, covey.NotFound) {
		if here { // or its bodies would be nobody's, and its files would stay
			s.add(id, st)
		}
		return err
	}
	return s.removeState(id)
}

// found opens a new state for a shard and begins its group.
func (s *Replicas) found(id covey.ShardID, term uint64) error {
	st, err := storage.Open(s.config(id))
	if err != nil {
		return err
	}
	s.add(id, st)
	if err := s.cfg.Host.Found(id, st, term); err != nil {
		s.remove(id)
		return errors.Join(err, st.Close())
	}
	return nil
}

// Get returns the state of a shard, if there is a replica here.
func (s *Replicas) Get(id covey.ShardID) (storage.State, bool) {
	st, ok := (*s.all.Load())[id]
	return st, ok
}

// Reader is Get for those who only read.
func (s *Replicas) Reader(id covey.ShardID) (storage.Reader, bool) { return s.Get(id) }

// Placers returns those whose bodies the compactor must know of.
func (s *Replicas) Placers() map[covey.ShardID]storage.Placer {
	all := make(map[covey.ShardID]storage.Placer)
	for id, st := range *s.all.Load() {
		all[id] = st
	}
	return all
}

// Copy returns all, for a caller who may change the map.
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
