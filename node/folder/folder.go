// Package folder keeps the data folder of a node: its lock, where things lie in it, and
// node.toml, which says who the node is and which cluster it is in.
package folder

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/pelletier/go-toml/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
)

// ErrLocked is the error of a data folder that another process uses.
var ErrLocked = errors.New("data folder is in use by a running node")

// MaxShards bounds the mailbox shards of a cluster: each costs a database and a Raft
// group.
const MaxShards = 4096

// folderVersion is the version of the data folder's layout.
const folderVersion = 1

// An Identity is what DIR/node.toml holds: who the node is. It is written before
// anything else is made in the folder.
type Identity struct {
	Version int    `toml:"version"`
	Node    string `toml:"node"`    // covey.NodeID
	Cluster string `toml:"cluster"` // random, 32 hexadecimal digits; empty: in none yet
	Shards  int    `toml:"shards"`  // mailbox shards of the cluster
	Boot    uint64 `toml:"boot"`    // starts so far; part of delivery ids
	Stamp   uint64 `toml:"stamp"`   // covey.DiskStamp.Count
	Mark    uint64 `toml:"mark"`    // covey.DiskStamp.Mark, below 2^63

	// Founding is set from when this node decided to make a cluster until it is
	// made: a start that finds it set goes on with it.
	Founding bool `toml:"founding,omitempty"`

	// Peers are where the cluster was found when this node joined.
	Peers []string `toml:"peers,omitempty"`
}

// A Folder is a locked data folder.
//
//	node.toml     Identity
//	node.key      what the node proves its identity with (internal/peer)
//	cluster.secret  what all nodes of the cluster share, if it is not elsewhere
//	lock          locked (flock) while a node runs
//	log/          the log's segments (storage/seglog)
//	directory.db  the directory's state
//	shards/N.db   each mailbox shard's state
//	shards/N.text/  indexes for searches, which may be deleted
//	tls/          the self-signed certificate, if there is no other
//	reserve       space kept for a full disk
//	reserve.start space kept for a start on one
//	admin.sock, lmtp.sock
//
// What the node does at its start may change Self; later only the stamp changes, which
// is read by Stamp alone.
type Folder struct {
	FS   durable.FS
	Dir  string
	ID   covey.NodeID
	Self Identity
	lock *os.File
}

// ShardPath is the database of a mailbox shard.
func (f *Folder) ShardPath(id covey.ShardID) string {
	return f.Path("shards", fmt.Sprintf("%04d.db", id))
}

// IndexPath is the folder of the text indexes of a mailbox shard's accounts.
func (f *Folder) IndexPath(id covey.ShardID) string {
	return f.Path("shards", fmt.Sprintf("%04d.text", id))
}

// Path joins names to the path of the folder.
func (f *Folder) Path(elem ...string) string {
	return filepath.Join(append([]string{f.Dir}, elem...)...)
}

// Open locks the folder, making it if it is not there.
func Open(fs durable.FS, dir string) (*Folder, error) {
	if err := fs.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("make data folder: %w", err)
	}
	lock, err := lockFolder(dir)
	if err != nil {
		return nil, err
	}
	f := &Folder{FS: fs, Dir: dir, lock: lock}
	if err := f.identify(); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return f, nil
}

// OpenOld is Open for a folder that must be there already.
func OpenOld(fs durable.FS, dir string) (*Folder, error) {
	for _, name := range []string{"node.toml", "log"} {
		_, err := fs.Stat(filepath.Join(dir, name))
		if err == nil {
			return Open(fs, dir)
		}
		if !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
	}
	return nil, covey.Errorf(covey.NotFound, "%s is not a data folder of covey: it has no node.toml", dir)
}

func lockFolder(dir string) (*os.File, error) {
	lock, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_RDWR|os.O_CREATE, 0o600)
	switch {
	case errors.Is(err, syscall.ENOTDIR):
		return nil, covey.Errorf(covey.Invalid, "%s is a file: the data needs a folder", dir)
	case errors.Is(err, os.ErrPermission):
		return nil, fmt.Errorf("lock data folder: %w: run this as the user that the folder belongs to", err)
	case err != nil:
		return nil, fmt.Errorf("lock data folder: %w", err)
	}
	err = syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, errors.Join(fmt.Errorf("%s: %w: stop that node first, or use another data folder", dir, ErrLocked), lock.Close())
	}
	if err != nil { // some network file systems have no locks
		return nil, errors.Join(fmt.Errorf("lock data folder %s: %w: put it on a local disk", dir, err), lock.Close())
	}
	return lock, nil
}

// Runs reports whether a process has the data folder of a node open.
func Runs(dir string) bool {
	lock, err := os.Open(filepath.Join(dir, "lock"))
	if err != nil {
		return false
	}
	defer lock.Close() // which unlocks it
	return errors.Is(syscall.Flock(int(lock.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

// identify reads node.toml, or makes it in a folder that holds nothing yet.
func (f *Folder) identify() error {
	const most = 64 << 10
	b, err := durable.ReadFile(f.FS, f.Path("node.toml"), most)
	if errors.Is(err, os.ErrNotExist) {
		return f.create()
	}
	if err != nil {
		return fmt.Errorf("read identity: %w", err)
	}
	if err := toml.Unmarshal(b, &f.Self); err != nil {
		return covey.Errorf(covey.Corrupt, "%s is damaged: %v: restore it from a copy; the node must not get a new identity over old data", f.Path("node.toml"), err)
	}
	if f.Self.Version != folderVersion {
		return covey.Errorf(covey.Invalid, "data folder %s has layout version %d, this program knows %d: use the program version that made it", f.Dir, f.Self.Version, folderVersion)
	}
	if f.ID, err = covey.ParseNodeID(f.Self.Node); err == nil {
		err = f.checkCluster()
	}
	if err != nil {
		return covey.Errorf(covey.Corrupt, "%s is damaged: %w: restore it from a copy", f.Path("node.toml"), err)
	}
	return nil
}

// checkCluster checks what the Identity says of the cluster. A node that is in
// none yet has no log.
func (f *Folder) checkCluster() error {
	_, err := f.Cluster()
	switch {
	case err != nil:
		return err
	case f.Self.Cluster == "":
		if _, err := f.FS.Stat(f.Path("log")); err == nil {
			return errors.New("it names no cluster, and there is a log")
		}
	case f.Self.Shards < 1 || f.Self.Shards > MaxShards:
		return fmt.Errorf("%d shards", f.Self.Shards)
	}
	return nil
}

func (f *Folder) create() error {
	if _, err := f.FS.Stat(f.Path("log")); err == nil {
		return covey.Errorf(covey.Corrupt, "data folder %s has a log but no node.toml: restore the file from a copy; the node must not get a new identity over old data", f.Dir)
	}
	var b [8]byte
	_, _ = rand.Read(b[:])                                    // never fails (crypto/rand)
	f.ID = covey.NodeID(binary.BigEndian.Uint64(b[:])>>1 | 1) // Raft keeps the highest ids for itself
	f.Self = Identity{Version: folderVersion, Node: f.ID.String()}
	return f.save()
}

// Cluster returns the id of the cluster that the node is in, zero for none.
func (f *Folder) Cluster() (id covey.ClusterID, err error) {
	if f.Self.Cluster == "" {
		return id, nil
	}
	b, err := hex.DecodeString(f.Self.Cluster)
	if err != nil || len(b) != len(id) {
		return id, covey.Errorf(covey.Corrupt, "%s: cluster id %q", f.Path("node.toml"), f.Self.Cluster)
	}
	return covey.ClusterID(b), nil
}

// Found decides that this node makes a cluster; it is made when Founded is
// called.
func (f *Folder) Found(shards int) error {
	var id covey.ClusterID
	_, _ = rand.Read(id[:]) // as above
	f.Self.Cluster, f.Self.Shards, f.Self.Founding = id.String(), shards, true
	return f.save()
}

// Founders are the voters that groups begin with: this node alone if it makes the
// cluster, else nobody that it knows.
func (f *Folder) Founders() []covey.NodeID {
	if f.Self.Founding {
		return []covey.NodeID{f.ID}
	}
	return nil
}

// Founded says that the cluster is made.
func (f *Folder) Founded() error {
	if !f.Self.Founding {
		return nil
	}
	f.Self.Founding = false
	return f.save()
}

// Join says which cluster the node is in from now on.
func (f *Folder) Join(id covey.ClusterID, shards int, peers []string) error {
	f.Self.Cluster, f.Self.Shards, f.Self.Peers = id.String(), shards, peers
	return f.save()
}

// CountBoot counts a start; it is on disk before it returns.
func (f *Folder) CountBoot() error {
	f.Self.Boot++
	return f.save()
}

// AdvanceBoot raises the count of starts to at least boot; it is on disk before it returns.
func (f *Folder) AdvanceBoot(boot uint64) error {
	f.Self.Boot = max(f.Self.Boot, boot)
	return f.save()
}

// Stamp returns the stamp that the disk has now.
func (f *Folder) Stamp() covey.DiskStamp {
	return covey.DiskStamp{Count: f.Self.Stamp, Mark: f.Self.Mark}
}

// Restamp gives the disk another stamp, which follows the one it has and all up to a
// count; it is on disk before it returns. After an error the disk has the one or the
// other, and Stamp returns the one it had.
func (f *Folder) Restamp(count uint64) (covey.DiskStamp, error) {
	was := f.Stamp()
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails (crypto/rand)
	f.Self.Stamp, f.Self.Mark = max(f.Self.Stamp, count)+1, binary.BigEndian.Uint64(b[:])>>1
	if err := f.save(); err != nil {
		f.Self.Stamp, f.Self.Mark = was.Count, was.Mark // others read the rest
		return covey.DiskStamp{}, err
	}
	return f.Stamp(), nil
}

func (f *Folder) save() error {
	b, err := toml.Marshal(f.Self)
	if err != nil {
		return fmt.Errorf("encode identity: %w", err)
	}
	head := "# Who this node is. Written by covey; do not edit, do not copy to another node.\n"
	if err := durable.WriteFile(f.FS, f.Path("node.toml"), append([]byte(head), b...), 0o600); err != nil {
		return fmt.Errorf("write identity: %w", err)
	}
	return nil
}

// Close unlocks the folder.
func (f *Folder) Close() error { return f.lock.Close() }
