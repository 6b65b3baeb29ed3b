package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
)

// stampInterval is how often a node writes a new stamp, a marker that reveals a rollback of its
// disk. It also writes one at startup. Package lineage detects shorter rollbacks.
const stampInterval = time.Minute

// stamps is the state of stampDisk.
type stamps struct {
	at             time.Time                       // time of the last attempt to write a stamp
	loggedKnown    bool                            // the first stamp of this run has been logged
	loggedRollback bool                            // the rollback of this disk has been logged
	own            atomic.Pointer[covey.DiskStamp] // the disk's stamp, for other goroutines
}

// Stamp returns the current stamp of this node's disk.
func (n *Member) Stamp() covey.DiskStamp { return *n.stamps.own.Load() }

// CheckOwnDisk returns an error if the cluster knows a later state of this node's disk.
func (n *Member) CheckOwnDisk() error {
	// Read the directory first: between the two reads, the disk may get a new stamp and the
	// directory may learn it.
	me, _ := n.directory.Node(n.folder.ID)
	has := *n.stamps.own.Load()
	if has.Follows(me.Stamp) {
		return nil
	}
	return n.directory.CheckDisk(n.folder.ID, has)
}

// maxHandshake is how long after choosing its certificate a node can still present it on a new
// connection. Package peer allows five seconds for a handshake.
const maxHandshake = 6 * time.Second

// A staleStamp is an outdated stamp that a node has presented.
type staleStamp struct {
	stamp   covey.DiskStamp
	since   time.Time
	refused bool // the disk is certainly an older copy
}

// recordStaleStamp records that a node presented a stamp older than the directory's, and reports
// whether its disk is certainly an older copy. A node presents the stamp it had when the handshake
// began, and may store its next one in the directory before the handshake ends. So a stamp that is
// just one behind proves nothing until the node has presented it for longer than maxHandshake.
func (l *Links) recordStaleStamp(id covey.NodeID, has, known covey.DiskStamp, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	s, seen := l.staleStamps[id]
	if !seen || !s.refused && s.stamp != has {
		s = staleStamp{stamp: has, since: now}
	}
	s.refused = s.refused || has.Count+1 != known.Count || now.Sub(s.since) > maxHandshake
	l.staleStamps[id] = s
	return s.refused
}

// stampDisk periodically writes a new stamp to this node's disk and publishes it in the directory.
// At most one stamp is ever unpublished, so an isolated node cannot advance beyond what the others
// know about it, however often it restarts.
func (n *Member) stampDisk(ctx context.Context) {
	me, ok := n.directory.Node(n.folder.ID)
	if n.links.cfg.alone() || !ok || me.State == directory.Removed || !feature.DiskStamps.On(n.directory.Level()) {
		return
	}
	has := n.folder.Stamp()
	switch {
	case has == me.Stamp:
		// A main node commits its stamps alone, and would overtake the one that its standby knows.
		reached, all := n.links.reachable()
		isolated := reached == 1 && all > 1
		if isolated || time.Since(n.stamps.at) < stampInterval {
			return
		}
	case has.Follows(me.Stamp):
		n.publishStamp(ctx, has)
		return
	case !n.links.cfg.AcceptOlderDisks:
		if !n.stamps.loggedRollback {
			n.stamps.loggedRollback = true
			n.log.Error("this node is running on an outdated disk copy, so other nodes reject it", "err", n.directory.CheckDisk(n.folder.ID, has))
		}
		return
	}
	n.stamps.at = time.Now() // also on failure, so that a full disk is not retried constantly
	// Write the disk first, so that a published stamp always survives a crash.
	has, err := n.folder.Restamp(me.Stamp.Count)
	if err == nil {
		n.stamps.own.Store(&has)
		err = n.links.SetStamp(has)
	}
	if err != nil {
		n.log.Warn("could not write a new disk stamp", "err", err)
		return
	}
	n.publishStamp(ctx, has)
}

// publishStamp stores this node's disk stamp in the directory.
func (n *Member) publishStamp(ctx context.Context, has covey.DiskStamp) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	err := n.directory.StampNode(ctx, n.folder.ID, has)
	switch {
	case err == nil && !n.stamps.loggedKnown && !n.stamps.at.IsZero(): // the first stamp of this run
		n.stamps.loggedKnown = true
		n.log.Info("disk stamp recorded in the directory", "count", has.Count)
	case err == nil:
	case !errors.Is(err, covey.Unavailable) && ctx.Err() == nil:
		n.log.Warn("could not record the disk stamp in the directory", "err", err)
	}
}
