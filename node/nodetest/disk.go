package nodetest

import (
	"errors"
	"os"
	"time"

	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/internal/testenv/durabletest"
	"github.com/covey-mail/covey/internal/testenv/durabletest/sqlitedisk"
)

// A disk is an in-memory disk that can simulate a power cut by losing unsynced data. It holds a
// node's data directory, including the databases, and the cluster secret. The real file system is
// still used for the directory lock, sockets, the free space query, and SQLite's unnamed temporary
// files.
type disk struct {
	*durabletest.Disk
	vfs *sqlitedisk.VFS // the same disk, for SQLite

	instant bool // in simulated time, which cannot pass while a goroutine waits for a lock that Sync's caller holds
}

// newDisk returns a disk with an empty data directory and a copy of the secret file.
func newDisk(dir, secret string) (*disk, error) {
	list, err := peer.ReadSecrets(durable.OS(), secret)
	if err != nil {
		return nil, err
	}
	d := &disk{Disk: durabletest.NewDisk()}
	if err := errors.Join(d.MkdirAll(dir, 0o700), os.MkdirAll(dir, 0o700), peer.WriteSecrets(d.Disk, secret, list)); err != nil {
		return nil, err
	}
	d.vfs, err = sqlitedisk.Register(d)
	return d, err
}

func (d *disk) Open(name string, flag int, perm os.FileMode) (durable.File, error) {
	f, err := d.Disk.Open(name, flag, perm)
	if err != nil {
		return nil, err
	}
	if d.instant {
		return f, nil
	}
	return slowFile{f}, nil
}

// A slowFile delays Sync like a real disk, so that a power cut is likely to interrupt a write.
type slowFile struct{ durable.File }

const syncDelay = 3 * time.Millisecond

func (f slowFile) Sync() error {
	<-time.After(syncDelay)
	return f.File.Sync()
}

// FillDisk makes the node see no free disk space until FreeDisk is called. Writes still succeed, so
// this tests how the node reacts to low free space, not how it handles write errors.
func (n *Node) FillDisk() { n.full.Store(true) }

// FreeDisk undoes FillDisk.
func (n *Node) FreeDisk() { n.full.Store(false) }

// free implements node.System.Free.
func (n *Node) free(dir string) (int64, error) {
	if n.full.Load() {
		return 0, nil
	}
	if free := n.freeBytes.Load(); free > 0 {
		return free, nil
	}
	return durable.Free(dir)
}
