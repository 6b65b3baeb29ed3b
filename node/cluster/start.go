package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// electTimeout bounds the wait for a leader of every group without any progress.
const electTimeout = 30 * time.Second

// Elect waits until this node leads every group of which it is the only voter, and
// has applied what was committed there, and until there is a directory. Groups
// that need others get a moment too, so that who restarts one node after the other
// does not stop the next before this one counts again; they may also get a leader
// later, and their users are told to come back until then.
func (n *Member) Elect(ctx context.Context) error {
	for _, g := range n.host.Status() {
		// In a restore, another node may have a newer copy even of such a group.
		waits := g.Restoring && len(n.directory.Nodes()) > 1
		if len(g.Voters) == 1 && g.Voters[0] == n.folder.ID && !waits {
			if err := n.awaitLeader(ctx, g.Group); err != nil {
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
	return n.awaitPart(ctx)
}

// partTime bounds how long a start waits for groups that need other nodes.
const partTime = 5 * time.Second

// awaitPart waits until each group of this node knows who leads it and has applied
// what was committed when it learned that, for at most partTime.
func (n *Member) awaitPart(ctx context.Context) error {
	const again = 20 * time.Millisecond
	target := make(map[covey.ShardID]uint64)
	for end := time.Now().Add(partTime); time.Now().Before(end); {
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
			return errors.New("the engine stopped during the start") // Stop adds why
		case <-time.After(again):
		}
	}
	n.log.Warn("some shards have no leader yet: too few of their nodes are there")
	return nil
}

// awaitDirectory waits for the first copy of the directory of a node that has
// joined.
func (n *Member) awaitDirectory(ctx context.Context) error {
	said := time.Now()
	for again := false; ; again = true {
		if _, shards := n.directory.Cluster(); shards > 0 {
			return nil
		}
		if again {
			n.links.rejoin(ctx)
		}
		if time.Since(said) >= sayEvery {
			said = time.Now()
			n.log.Info("waiting for the directory: a majority of the cluster's nodes must be there")
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for the directory: %w", ctx.Err())
		case <-n.cfg.Stopped:
			return errors.New("the engine stopped during the start") // Stop adds why
		case <-time.After(askEvery):
		}
	}
}

// awaitLeader waits for one group. After a crash there may be much to apply
// first: the wait ends when nothing moves, not at a time.
func (n *Member) awaitLeader(ctx context.Context, id covey.ShardID) error {
	const each, again = time.Second, 5 * time.Millisecond
	applied, moved := n.applied(), time.Now()
	for {
		try, cancel := context.WithTimeout(ctx, each)
		err := n.host.ReadIndex(try, id)
		cancel()
		if err == nil {
			return nil
		}
		for _, g := range n.host.Status() {
			if g.Group == id && g.Fault != nil { // it will never have one
				return fmt.Errorf("%w", g.Fault)
			}
		}
		if now := n.applied(); now != applied {
			applied, moved = now, time.Now()
		} else if time.Since(moved) > electTimeout {
			return fmt.Errorf("shard %d has no leader for %v: %w", id, electTimeout, err)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for a leader of shard %d: %w", id, ctx.Err())
		case <-n.cfg.Stopped:
			return errors.New("the engine stopped during the start") // Stop adds why
		case <-time.After(again):
		}
	}
}

// applied is how far all groups together have come.
func (n *Member) applied() (sum uint64) {
	for _, g := range n.host.Status() {
		sum += g.Applied
	}
	return sum
}

// Found makes the cluster in a new directory, and checks that an old one is ours.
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
		id, shards = n.directory.Cluster()
	}
	if id != want || int(shards) != n.folder.Self.Shards {
		return covey.Errorf(covey.Corrupt, "the directory belongs to another cluster than %s says: a file of another node was copied here", n.folder.Path("node.toml"))
	}
	return nil
}
