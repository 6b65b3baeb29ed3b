// Package folder manages a node's data directory: its lock, its layout, and node.toml, which
// identifies the node and its cluster.
package folder

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/pelletier/go-toml/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
)

// ErrLocked indicates that another process is using the data directory.
var ErrLocked = errors.New("data directory is in use by a running node")

// MaxShards limits the number of mailbox shards in a cluster, since each needs a database and a
// Raft group.
const MaxShards = 16_384

// layoutVersion is the version of the data directory's layout.
const layoutVersion = 1

// An Identity is the content of node.toml. The file is written before any other data in the
// directory.
type Identity struct {
	Version int    `toml:"version"`
	Node    string `toml:"node"`    // covey.NodeID
	Cluster string `toml:"cluster"` // 32 random hexadecimal digits; empty until the node is in a cluster
	Shards  int    `toml:"shards"`  // number of mailbox shards when the node created or joined the cluster
	Boot    uint64 `toml:"boot"`    // number of starts; part of delivery IDs
	Stamp   uint64 `toml:"stamp"`   // disk version, for detecting a rollback: covey.DiskStamp.Count
	Mark    uint64 `toml:"mark"`    // random part of that version, below 2^63: covey.DiskStamp.Mark

	// Founding is set while this node is creating a new cluster. If it is set at startup, the node
	// resumes the creation.
	Founding bool `toml:"founding,omitempty"`

	// Peers lists the addresses through which this node joined the cluster. If they are set while Cluster
	// is empty, the node must join there, and never creates a cluster.
	Peers []string `toml:"peers,omitempty"`
}

// A Folder is a locked data directory. It contains:
//
//	node.toml       the Identity
//	node.key        the node's private key (internal/peer)
//	cluster.secret  the cluster's shared secret, unless configured elsewhere
//	lock            locked with flock while the node runs
//	log/            log segments (storage/seglog)
//	directory.db    the account directory
//	shards/N.db     the state of mailbox shard N
//	shards/N.text/  full-text indexes; safe to delete
//	tls/            the self-signed certificate, if no other is configured
//	reserve         disk space reserved for when the disk is full
//	reserve.start   disk space reserved for starting on a full disk
//	restore.*       marks a directory that covey restore is filling or has filled
//	rejoin.*        marks a directory in which covey cluster rejoin is replacing or has replaced the node
//	reset.incomplete marks one in which a removed node is being replaced; see BeginReset
//	before-rejoin-* the data directory of the node that either has replaced
//	admin.sock, lmtp.sock
//
// Self may change during startup. After that only the disk stamp changes, and it must be read
// through Stamp.
type Folder struct {
	FS   durable.FS
	Dir  string
	ID   covey.NodeID
	Self Identity
	lock *os.File
}

// ShardPath returns the path of a mailbox shard's database.
func (f *Folder) ShardPath(id covey.ShardID) string {
	return f.Path("shards", fmt.Sprintf("%04d.db", id))
}

// IndexPath returns the directory that holds a mailbox shard's full-text indexes.
func (f *Folder) IndexPath(id covey.ShardID) string {
	return f.Path("shards", fmt.Sprintf("%04d.text", id))
}

// HighestShard returns an upper bound for the shards that have files in the data directory, given
// the groups in its log. It does not depend on the directory, which may be older than the shards.
func (f *Folder) HighestShard(groups []covey.ShardID) covey.ShardID {
	highest := slices.Max(append([]covey.ShardID{covey.ShardID(f.Self.Shards)}, groups...))
	entries, _ := f.FS.ReadDir(f.Path("shards")) // opening a shard reports the error
	for _, e := range entries {
		number, _, _ := strings.Cut(e.Name(), ".")
		if id, err := strconv.Atoi(number); err == nil && id > 0 && id <= MaxShards {
			highest = max(highest, covey.ShardID(id))
		}
	}
	return highest
}

// Path returns the path of a file within the data directory.
func (f *Folder) Path(elem ...string) string {
	return filepath.Join(append([]string{f.Dir}, elem...)...)
}

// Open locks the data directory, creating it if necessary.
func Open(fs durable.FS, dir string) (*Folder, error) {
	return open(fs, dir, func() error { return errors.Join(checkComplete(fs, dir), checkNotRejoining(fs, dir)) })
}

// open implements Open. It calls prepare once the directory is locked.
func open(fs durable.FS, dir string, prepare func() error) (*Folder, error) {
	if err := fs.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}
	lock, err := lockDir(dir)
	if err != nil {
		return nil, err
	}
	f := &Folder{FS: fs, Dir: dir, lock: lock}
	makePrivate(dir)
	err = prepare()
	if err == nil {
		err = f.finishReset()
	}
	if err == nil {
		err = f.identify()
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return f, nil
}

// OpenOld is like Open but requires an existing data directory.
func OpenOld(fs durable.FS, dir string) (*Folder, error) {
	for _, name := range []string{"node.toml", "log", rejoiningName} {
		_, err := fs.Stat(filepath.Join(dir, name))
		if err == nil {
			return Open(fs, dir)
		}
		if !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
	}
	return nil, covey.Errorf(covey.NotFound, "%s is not a Covey data directory: node.toml is missing", dir)
}

func lockDir(dir string) (*os.File, error) {
	lock, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_RDWR|os.O_CREATE, 0o600)
	switch {
	case errors.Is(err, syscall.ENOTDIR):
		return nil, covey.Errorf(covey.Invalid, "%s is a file, not a directory", dir)
	case errors.Is(err, os.ErrPermission):
		return nil, fmt.Errorf("lock data directory: %w; run this command as the user who owns the directory", err)
	case err != nil:
		return nil, fmt.Errorf("lock data directory: %w", err)
	}
	err = syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, errors.Join(fmt.Errorf("%s: %w; stop that node first, or use a different data directory", dir, ErrLocked), lock.Close())
	}
	if err != nil { // some network file systems do not support locks
		return nil, errors.Join(fmt.Errorf("lock data directory %s: %w; use a local disk", dir, err), lock.Close())
	}
	return lock, nil
}

// Runs reports whether a running node has locked the data directory.
func Runs(dir string) bool {
	lock, err := os.Open(filepath.Join(dir, "lock"))
	if err != nil {
		return false
	}
	defer lock.Close() // also releases the lock
	return errors.Is(syscall.Flock(int(lock.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

// identify reads node.toml, or creates it in a new data directory.
func (f *Folder) identify() error {
	const maxSize = 64 << 10
	b, err := durable.ReadFile(f.FS, f.Path("node.toml"), maxSize)
	if errors.Is(err, os.ErrNotExist) {
		return f.create()
	}
	if err != nil {
		return fmt.Errorf("read identity: %w", err)
	}
	if err := toml.Unmarshal(b, &f.Self); err != nil {
		return covey.Errorf(covey.Corrupt, "%s is corrupt: %v; restore it from a backup, because existing data must not be used with a new node identity", f.Path("node.toml"), err)
	}
	if f.Self.Version != layoutVersion {
		return covey.Errorf(covey.Invalid, "data directory %s has layout version %d, but this version of Covey supports %d; use the version that created it", f.Dir, f.Self.Version, layoutVersion)
	}
	if f.ID, err = covey.ParseNodeID(f.Self.Node); err == nil {
		err = f.checkCluster()
	}
	if err != nil {
		return covey.Errorf(covey.Corrupt, "%s is corrupt: %w; restore it from a backup", f.Path("node.toml"), err)
	}
	return nil
}

// checkCluster validates the cluster fields of the Identity. A node that is not in a cluster yet
// must not have a log.
func (f *Folder) checkCluster() error {
	_, err := f.Cluster()
	switch {
	case err != nil:
		return err
	case f.Self.Cluster == "":
		if _, err := f.FS.Stat(f.Path("log")); err == nil {
			return errors.New("the cluster ID is missing, but a log exists")
		}
	case f.Self.Shards < 1 || f.Self.Shards > MaxShards:
		return fmt.Errorf("invalid number of shards %d", f.Self.Shards)
	}
	return nil
}

func (f *Folder) create() error {
	if _, err := f.FS.Stat(f.Path("log")); err == nil {
		return covey.Errorf(covey.Corrupt, "data directory %s has a log but no node.toml; restore the file from a backup, because existing data must not be used with a new node identity", f.Dir)
	}
	var b [8]byte
	_, _ = rand.Read(b[:])                                    // never fails (crypto/rand)
	f.ID = covey.NodeID(binary.BigEndian.Uint64(b[:])>>1 | 1) // Raft reserves the highest IDs
	f.Self = Identity{Version: layoutVersion, Node: f.ID.String()}
	return f.save()
}

// Cluster returns the ID of the node's cluster, or zero if it is not in one.
func (f *Folder) Cluster() (id covey.ClusterID, err error) {
	if f.Self.Cluster == "" {
		return id, nil
	}
	b, err := hex.DecodeString(f.Self.Cluster)
	if err != nil || len(b) != len(id) {
		return id, covey.Errorf(covey.Corrupt, "%s: invalid cluster ID %q", f.Path("node.toml"), f.Self.Cluster)
	}
	return covey.ClusterID(b), nil
}

// Found records that this node is founding (creating) a cluster. Call Founded once it exists.
func (f *Folder) Found(shards int) error {
	var id covey.ClusterID
	_, _ = rand.Read(id[:]) // never fails (crypto/rand)
	f.Self.Cluster, f.Self.Shards, f.Self.Founding = id.String(), shards, true
	return f.save()
}

// Founders returns the initial voters of new Raft groups: only this node if it is creating the
// cluster, and otherwise nil.
func (f *Folder) Founders() []covey.NodeID {
	if f.Self.Founding {
		return []covey.NodeID{f.ID}
	}
	return nil
}

// Founded records that the cluster has been created.
func (f *Folder) Founded() error {
	if !f.Self.Founding {
		return nil
	}
	f.Self.Founding = false
	return f.save()
}

// Join records the cluster that the node has joined.
func (f *Folder) Join(id covey.ClusterID, shards int, peers []string) error {
	f.Self.Cluster, f.Self.Shards, f.Self.Peers = id.String(), shards, peers
	return f.save()
}

// CountBoot durably increments the boot count.
func (f *Folder) CountBoot() error {
	f.Self.Boot++
	return f.save()
}

// AdvanceBoot durably raises the boot count to at least boot.
func (f *Folder) AdvanceBoot(boot uint64) error {
	f.Self.Boot = max(f.Self.Boot, boot)
	return f.save()
}

// Stamp returns the disk's version number, which lets other nodes detect a rollback.
func (f *Folder) Stamp() covey.DiskStamp {
	return covey.DiskStamp{Count: f.Self.Stamp, Mark: f.Self.Mark}
}

// Restamp durably gives the disk a new stamp, whose count exceeds both the current count and the
// given one. After an error, the disk may have either stamp, and Stamp returns the old one.
func (f *Folder) Restamp(count uint64) (covey.DiskStamp, error) {
	old := f.Stamp()
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails (crypto/rand)
	f.Self.Stamp, f.Self.Mark = max(f.Self.Stamp, count)+1, binary.BigEndian.Uint64(b[:])>>1
	if err := f.save(); err != nil {
		f.Self.Stamp, f.Self.Mark = old.Count, old.Mark // other fields may be read concurrently
		return covey.DiskStamp{}, err
	}
	return f.Stamp(), nil
}

func (f *Folder) save() error {
	b, err := toml.Marshal(f.Self)
	if err != nil {
		return fmt.Errorf("encode identity: %w", err)
	}
	head := "# This node's identity, written by Covey. Do not edit this file or copy it to another node.\n"
	if err := durable.WriteFile(f.FS, f.Path("node.toml"), append([]byte(head), b...), 0o600); err != nil {
		return fmt.Errorf("write identity: %w", err)
	}
	return nil
}

// Close unlocks the data directory.
func (f *Folder) Close() error {
	// A child process shares the lock between its fork and its exec, so closing alone may not release it.
	_ = syscall.Flock(int(f.lock.Fd()), syscall.LOCK_UN)
	return f.lock.Close()
}
