package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/fixedtext"
)

// electionWait is how long startup waits for a leader while no group makes progress.
const electionWait = 30 * time.Second

// Elect waits until this node has the directory, and until it is the up-to-date leader of every
// group in which it is the only voter. It also waits briefly for the other groups, so that in a
// rolling restart this node is back in service before the next one stops. If those groups get a
// leader only later, their users see temporary errors until then.
func (n *Member) Elect(ctx context.Context) error {
	for _, g := range n.host.Status() {
		// In a restore, another node may have a newer copy even if this node is the only voter.
		waits := g.Restoring && len(n.directory.Nodes()) > 1
		if len(g.Voters) == 1 && g.Voters[0] == n.folder.ID && !waits {
			err := n.awaitLeader(ctx, g.Group)
			if damage.Is(err) && g.Group != covey.DirectoryShard {
				continue // the other shards can be served
			}
			if err != nil {
				return err
			}
		}
	}
	if n.folder.Self.Founding {
		return nil
	}
	if err := n.awaitDirectory(ctx); err != nil {
		return err
	}
	return n.awaitOtherLeaders(ctx)
}

// startupWait limits how long startup waits for groups that need other nodes.
const startupWait = 5 * time.Second

// awaitOtherLeaders waits up to startupWait until each local group knows its leader and has applied
// what was committed at that point.
func (n *Member) awaitOtherLeaders(ctx context.Context) error {
	const retryInterval = 20 * time.Millisecond
	target := make(map[covey.ShardID]uint64)
	for end := time.Now().Add(startupWait); time.Now().Before(end); {
		left := 0
		for _, g := range n.host.Status() {
			if g.Leader != 0 && target[g.Group] == 0 {
				target[g.Group] = max(g.Committed, 1)
			}
			if g.Fault == nil && (g.Leader == 0 || g.Applied < target[g.Group]) {
				left++
			}
		}
		if left == 0 {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for the leaders of %d shards: %w", left, ctx.Err())
		case <-n.cfg.Stopped:
			return errors.New("replication stopped during startup") // Stop adds the cause
		case <-time.After(retryInterval):
		}
	}
	n.log.Warn("some shards have no leader yet: too few of their nodes are reachable")
	return nil
}

// awaitDirectory waits until a node that has joined receives the directory.
func (n *Member) awaitDirectory(ctx context.Context) error {
	const waiting = "waiting for the directory: a majority of the cluster's nodes must be running"
	lastLogged := time.Now()
	for again := false; ; again = true {
		if _, shards := n.directory.Cluster(); shards > 0 {
			return nil
		}
		n.links.reportWaiting(waiting)
		if again {
			n.links.rejoin(ctx)
		}
		if time.Since(lastLogged) >= logInterval {
			lastLogged = time.Now()
			n.log.Info(waiting)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for the directory: %w", ctx.Err())
		case <-n.cfg.Stopped:
			return errors.New("replication stopped during startup") // Stop adds the cause
		case <-time.After(retryInterval):
		}
	}
}

// awaitLeader waits for one group's leader. There may be many entries to replay after a crash, so
// it times out only when no progress is made.
func (n *Member) awaitLeader(ctx context.Context, id covey.ShardID) error {
	const attemptTimeout, retryInterval = time.Second, 5 * time.Millisecond
	applied, moved := n.applied(), time.Now()
	for {
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		err := n.host.ReadIndex(attempt, id)
		cancel()
		if err == nil {
			return nil
		}
		for _, g := range n.host.Status() {
			if g.Group == id && g.Fault != nil { // it will never get a leader
				return fmt.Errorf("%w", g.Fault)
			}
		}
		if now := n.applied(); now != applied {
			applied, moved = now, time.Now()
		} else if time.Since(moved) > electionWait {
			return fmt.Errorf("shard %d has had "+fixedtext.NoLeader+" for %v: %w", id, electionWait, err)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for a leader of shard %d: %w", id, ctx.Err())
		case <-n.cfg.Stopped:
			return errors.New("replication stopped during startup") // Stop adds the cause
		case <-time.After(retryInterval):
		}
	}
}

// applied returns the sum of all groups' applied indexes.
func (n *Member) applied() (sum uint64) {
	for _, g := range n.host.Status() {
		sum += g.Applied
	}
	return sum
}

// Found records a newly created cluster in an empty directory, or checks that an existing directory
// belongs to this node's cluster. (The name is the verb "to found".)
func (n *Member) Found(ctx context.Context) error {
	want, err := n.folder.Cluster()
	if err != nil {
		return err
	}
	first := directory.AddNode{ID: n.folder.ID, Key: n.links.Key(), NodeInfo: n.links.Info()}
	id, shards := n.directory.Cluster()
	if shards == 0 {
		if err := n.directory.Found(ctx, directory.Found{Cluster: want, Shards: uint32(n.folder.Self.Shards), First: &first}); err != nil {
			return err
		}
		id, _ = n.directory.Cluster()
	}
	if id != want {
		return covey.Errorf(covey.Corrupt, "the directory belongs to a different cluster than the one in %s: a file from another cluster was copied here", n.folder.Path("node.toml"))
	}
	return nil
}
