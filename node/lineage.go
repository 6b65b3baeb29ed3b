package node

import (
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/node/internal/lineage"
	"github.com/covey-mail/covey/node/internal/rejoin"
	"github.com/covey-mail/covey/node/recovery"
)

// This file holds the startup steps that keep a node from serving a history that its cluster has left.

// checkNotRolledBack runs before the peer port opens, so that a main node that systemd keeps restarting
// does not block a takeover. With a stable name, checkMembership does this check instead.
func (n *Node) checkNotRolledBack(context.Context) error {
	if n.cfg.Node.StableName {
		return nil
	}
	return n.rolledBackErr()
}

func (n *Node) rolledBackErr() error {
	r, err := lineage.Load(n.dataDir)
	if err != nil || !r.Stopped || n.cfg.Cluster.AcceptOlderDisks {
		return err
	}
	return r.Err()
}

// checkHistory compares this node's history with those of the nodes that it can reach. A sole voter
// elects itself only afterwards, because even its first entry would start a second history.
func (n *Node) checkHistory(ctx context.Context) error {
	if err := n.awaitReplay(ctx); err != nil {
		return err
	}
	if err := checkNodeKey(n.dataDir, n.engine.directory, n.links.Key()); err != nil {
		return err
	}
	checker := n.links.Lineage()
	checker.Activate(lineage.Actions{Stop: n.abort, Exclude: n.agent.Met, TookOver: n.tookOver})
	n.member.Seek()
	if !n.recovering.Load() { // the operator has just declared the other nodes lost
		checker.CheckAll(ctx)
	}
	if err := n.awaitStandby(ctx); err != nil {
		return err
	}
	if n.aborted.Load() != nil {
		return errAborted
	}
	n.engine.host.ReleaseSoleVoters()
	n.startJobs(afterHistory)
	return nil
}

var errAborted = errors.New("stopped during startup") // Stop adds the cause

// awaitReplay waits until the directory knows the members and roles that are committed in its log. It
// gives up if the replay stalls, which the later steps report.
func (n *Node) awaitReplay(ctx context.Context) error {
	const pollInterval, stallTimeout = 2 * time.Millisecond, 30 * time.Second
	var applied uint64
	for progress := time.Now(); time.Since(progress) < stallTimeout; {
		g := n.engine.host.Status()[covey.DirectoryShard] // it is added first
		if errors.Is(g.Fault, feature.ErrTooNew) {
			return g.Fault
		}
		if g.Fault != nil || g.Applied >= g.Committed {
			break
		}
		if g.Applied != applied {
			applied = g.Applied
			progress = time.Now()
		}
		if !ctxtime.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
	return nil
}

// tookOver implements lineage.Actions.TookOver with the first request of a rejoin.
func (n *Node) tookOver(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, partnerTimeout)
	defer cancel()
	return rejoin.TookOver(ctx, n.links.Cluster(), func(ctx context.Context, request []byte) ([]byte, error) {
		reply, _, err := n.links.CallAsOutsider(ctx, addr, cluster.MethodRejoin, request)
		return reply, err
	})
}

// StartRefusal returns why the stopped node in a data directory refuses to start, if it was excluded or
// rolled back, and otherwise nil.
func StartRefusal(dir string) error {
	f := &folder.Folder{FS: durable.OS(), Dir: dir} // locking it could make a start fail
	if err := recovery.CheckExcluded(f); errors.Is(err, covey.Denied) {
		return err
	}
	return lineage.WhyStopped(f)
}
