package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/recovery"
	"github.com/covey-mail/covey/replica"
)

// This file holds the startup steps that carry out a plan of package recovery.

// ErrRestart is returned by Stop, after Failed, if the node must be started again to continue a
// recovery from a lost majority, or the repair of its directory.
var ErrRestart = recovery.ErrRestart

// loadRecovery reads what covey cluster recover and covey cluster renew-uidvalidity have left in the
// data directory.
func (n *Node) loadRecovery(context.Context) error {
	if err := recovery.CheckExcluded(n.dataDir); err != nil {
		return err
	}
	renewal, err := recovery.LoadRenewal(n.dataDir)
	if err != nil {
		return err
	}
	n.renewal.Store(renewal)
	r, err := recovery.LoadRecord(n.dataDir)
	if !r.Active() {
		return err
	}
	n.plan = r
	n.recovering.Store(true)
	n.cfg.Cluster.AcceptOlderDisks = false // a restore would wait for the lost nodes
	n.log.Warn("recovering from a lost majority", "cluster", r.Plan.Cluster.String(), "survivors", r.Plan.Nodes())
	return n.dataDir.Join(r.Plan.Cluster, n.dataDir.Self.Shards, slices.Sorted(maps.Values(r.Plan.Survivors)))
}

// awaitSurvivors waits until every survivor has the new cluster ID. Only then may this node discard
// replicas in favor of theirs.
func (n *Node) awaitSurvivors(ctx context.Context) error {
	const retryInterval, logInterval = 100 * time.Millisecond, 10 * time.Second
	if n.plan == nil || n.plan.Stage == recovery.Applied {
		return nil
	}
	logged := time.Now().Add(time.Second - logInterval)
	for id, addr := range n.plan.Plan.Survivors {
		for id != n.dataDir.ID && !n.answersAs(ctx, id, append([]string{addr}, n.cfg.Cluster.Join...)) {
			if time.Since(logged) >= logInterval {
				logged = time.Now()
				n.log.Warn("recovery: waiting for a survivor; start it, or if it is lost too, stop this node and run covey cluster recover --force", "id", id.String(), "peer", addr)
			}
			if !ctxtime.Sleep(ctx, retryInterval) {
				return fmt.Errorf("wait for node %s: %w", id, ctx.Err())
			}
		}
	}
	return nil
}

// answersAs reports whether a node answers at one of the addresses with the new cluster ID.
func (n *Node) answersAs(ctx context.Context, id covey.NodeID, addrs []string) bool {
	return slices.ContainsFunc(addrs, func(addr string) bool {
		_, from, _ := n.links.CallAddr(ctx, addr, cluster.MethodHello, nil) // the certificate is enough
		return from.Node == id && from.Cluster == n.plan.Plan.Cluster
	})
}

// rewriteGroups takes over the groups that continue from this node, and discards the replicas of
// those that continue from another. It runs before the groups are opened.
func (n *Node) rewriteGroups() error {
	if n.plan == nil || n.plan.Stage == recovery.Applied {
		return nil
	}
	if err := n.plan.Plan.UpdateEnds(n.dataDir.ID, n.engine.log); err != nil {
		return err
	}
	for i, s := range n.plan.Plan.Shards {
		id := covey.ShardID(i)
		switch {
		case s.Term == 0 && !slices.Contains(n.plan.Plan.Discard, id):
		case slices.Contains(s.Voters, n.dataDir.ID):
			n.engine.host.Force(id, s.Term)
		default: // Replicas.Open deletes the database
			if err := replica.Discard(n.engine.log, id); err != nil {
				return fmt.Errorf("discard the replica of shard %d: %w", id, err)
			}
		}
	}
	if n.recoversDirectory() {
		return nil
	}
	for _, suffix := range []string{"-wal", "-shm", ""} {
		if err := n.sys.FS.Remove(n.dataDir.Path("directory.db" + suffix)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return n.sys.FS.SyncDir(n.dataDir.Dir)
}

// groupsRewritten records that rewriteGroups must not be repeated, because the groups are about to
// run and change their memberships.
func (n *Node) groupsRewritten() error {
	if n.plan == nil {
		return nil
	}
	return n.plan.Advance(n.dataDir, recovery.Applied)
}

// recoversDirectory reports whether the directory continues from this node's replica.
func (n *Node) recoversDirectory() bool {
	return n.plan.Plan.Shards[covey.DirectoryShard].Voters[0] == n.dataDir.ID
}

// finishRecovery records the recovery in the directory. The other survivors have just received the
// directory with that change.
func (n *Node) finishRecovery(ctx context.Context) error {
	if n.plan == nil {
		return nil
	}
	p, dir := &n.plan.Plan, n.engine.directory
	if id, _ := dir.Cluster(); id != p.Cluster && n.recoversDirectory() {
		if err := p.RecordTakeover(ctx, dir); err != nil {
			return fmt.Errorf("record the takeover: %w", err)
		}
		if err := dir.RecoverCluster(ctx, p.Cluster, p.Nodes(), p.Voters()); err != nil {
			return fmt.Errorf("record the recovery: %w", err)
		}
	}
	if err := n.plan.Finish(n.dataDir); err != nil {
		return err
	}
	n.recovering.Store(false)
	n.log.Warn("cluster recovered; outbound mail is held", "lost_shards", dir.LostShards())
	return nil
}

// newRecoveryAgent lets this node take part in planning a recovery.
func (n *Node) newRecoveryAgent() {
	e := &n.engine
	n.agent = recovery.NewAgent(recovery.Config{
		Folder: n.dataDir, Log: e.log, Directory: e.directory, Logger: n.log, Addr: n.links.PeerAddr, Stop: n.abort,
		Damaged:   e.findings.Damaged,
		Newcomers: n.links.Newcomers,
		Call:      recoveryCall(n.links.Net),
		Hostname:  func(id covey.NodeID) string { return n.control.Hostname(id) }, // n.control is set later
		Failed: func() (ids []covey.ShardID) {
			for _, g := range e.host.Status() {
				if g.Fault != nil {
					ids = append(ids, g.Group)
				}
			}
			return ids
		},
	})
	n.links.HandleRecovery(n.agent.Serve, n.agent.Follow)
}

// trackMoves records the replicas that are moved away from nodes that are down, until ctx ends.
func (n *Node) trackMoves(ctx context.Context) {
	const joinTime = 5 * time.Second // a new node is unknown to gossip at first, and so looks dead
	dead := func(id covey.NodeID) (time.Time, bool) {
		since, dead := n.links.Dead(id)
		member, _ := n.engine.directory.Node(id)
		return since, dead && time.Since(member.Joined) > joinTime
	}
	recovery.Tracker{
		Directory: n.engine.directory, Logger: n.log, Dead: dead, Members: n.member.ShardMembers, Leads: n.member.LeadsDirectory,
	}.Run(ctx)
}

func recoveryCall(net *peer.Net) func(context.Context, string, []byte) ([]byte, peer.Remote, error) {
	return func(ctx context.Context, addr string, request []byte) ([]byte, peer.Remote, error) {
		return net.CallAddr(ctx, addr, cluster.MethodRecover, request)
	}
}

// abort stops the storage engine, which closes Failed. Stop then returns the first reason given.
func (n *Node) abort(reason error) {
	if n.aborted.CompareAndSwap(nil, &reason) {
		level := slog.LevelError
		if errors.Is(reason, ErrRestart) {
			level = slog.LevelInfo
		}
		n.log.Log(context.Background(), level, "stopping the node", "reason", reason)
		n.engine.cancel()
	}
}

// storedAddr returns the peer address that the directory has for a member.
func storedAddr(m directory.Node) string { return m.Peer }

// PinPorts replaces each address with port 0 in the lists of l by the address that this node listens
// on, so that a restart after ErrRestart keeps the ports. Call it before Stop.
func (n *Node) PinPorts(l *ListenConfig) {
	open := n.Listening()
	for _, addr := range n.links.ListenAddrs() {
		open = append(open, Listening{"peer", addr})
	}
	for _, s := range append(l.services(), service{"peer", l.Peer}) {
		bound := slices.DeleteFunc(slices.Clone(open), func(o Listening) bool { return o.Service != s.name })
		for i, addr := range s.addrs {
			if len(bound) == len(s.addrs) && strings.HasSuffix(addr, ":0") {
				s.addrs[i] = bound[i].Address
			}
		}
	}
}
