package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// stampEvery is how often a node's disk gets a new stamp, beside once at each start.
// A disk that is put back to what it was less than that before the node ended is not
// noticed.
const stampEvery = time.Minute

// stamps is what stampDisk remembers.
type stamps struct {
	at      time.Time // when the disk got its stamp, or was to
	told    bool      // it was said that the cluster knows one of this start
	putBack bool      // it was said that the disk was put back

	own atomic.Pointer[covey.DiskStamp] // the disk's stamp, for other goroutines
}

// CheckOwnDisk returns an error if the cluster knows a later state of this node's disk.
func (n *Member) CheckOwnDisk() error {
	// The directory first: the disk may get a new stamp, and the directory learn of it, in between.
	me, _ := n.directory.Node(n.folder.ID)
	has := *n.stamps.own.Load()
	if has.Follows(me.Stamp) {
		return nil
	}
	return n.directory.CheckDisk(n.folder.ID, has)
}

// maxHandshake is how long after choosing its certificate a node can still show it in a new
// connection: package peer gives a handshake five seconds.
const maxHandshake = 6 * time.Second

// A staleStamp is an outdated stamp that a node has shown.
type staleStamp struct {
	stamp   covey.DiskStamp
	since   time.Time
	refused bool // it is certain that the disk is an older copy
}

// judgeStale records that a node has shown a stamp that does not follow the one that the directory
// knows, and reports whether its disk must be an older copy. A node shows the stamp that it had when
// the handshake began, and may have stored its next one in the directory before the handshake ends.
// So the stamp just before the known one proves nothing until it has outlived every such handshake.
func (l *Links) judgeStale(id covey.NodeID, has, known covey.DiskStamp, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	s, seen := l.putBack[id]
	if !seen || !s.refused && s.stamp != has {
		s = staleStamp{stamp: has, since: now}
	}
	s.refused = s.refused || has.Count+1 != known.Count || now.Sub(s.since) > maxHandshake
	l.putBack[id] = s
	return s.refused
}

// stampDisk gives this node's disk a new stamp when it is time, and the directory the
// one that it has. There is never more than one that the directory does not know: a
// node that reaches nobody gets no further, however often it is started, and so never
// past what others know of it.
func (n *Member) stampDisk(ctx context.Context) {
	me, ok := n.directory.Node(n.folder.ID)
	if n.links.cfg.alone() || !ok || me.State == directory.Removed || n.directory.Level() < directory.LevelStamps {
		return
	}
	has := n.folder.Stamp()
	switch {
	case has == me.Stamp:
		if time.Since(n.stamps.at) < stampEvery {
			return
		}
	case has.Follows(me.Stamp):
		n.tellStamp(ctx, has)
		return
	case !n.links.cfg.AcceptOlderDisks:
		if !n.stamps.putBack {
			n.stamps.putBack = true
			n.log.Error("this node is not believed", "err", n.directory.CheckDisk(n.folder.ID, has))
		}
		return
	}
	n.stamps.at = time.Now() // or was tried: a full disk can wait
	// On the disk first: what the others know must be there after a crash.
	has, err := n.folder.Restamp(me.Stamp.Count)
	if err == nil {
		n.stamps.own.Store(&has)
		err = n.links.SetStamp(has)
	}
	if err != nil {
		n.log.Warn("could not give the disk a new stamp", "err", err)
		return
	}
	n.tellStamp(ctx, has)
}

// tellStamp tells the directory of the stamp that this node's disk has.
func (n *Member) tellStamp(ctx context.Context, has covey.DiskStamp) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	err := n.directory.StampNode(ctx, n.folder.ID, has)
	switch {
	case err == nil && !n.stamps.told && !n.stamps.at.IsZero(): // the first of this start
		n.stamps.told = true
		n.log.Info("the cluster knows the stamp of this node's disk", "count", has.Count)
	case err == nil:
	case !errors.Is(err, covey.Unavailable) && ctx.Err() == nil:
		n.log.Warn("could not tell the cluster of the stamp of this node's disk", "err", err)
	}
}
