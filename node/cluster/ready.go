package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/replica"
)

const (
	// readinessInterval is how often a node checks whether it is ready for clients.
	readinessInterval = 500 * time.Millisecond
	// readinessGrace is how long a ready node stays ready despite a problem. When a leader dies,
	// all other nodes are without a leader for about this long too.
	readinessGrace = 3 * time.Second
	// deathDetectionGrace replaces readinessGrace when a leader is unreachable from this node.
	// Gossip may consider a dead node alive for this long (see membership/DESIGN.md).
	deathDetectionGrace = 6 * time.Second
	// catchUpTimeout limits one attempt to catch up with the groups.
	catchUpTimeout = 2 * time.Second
)

// readiness tracks whether this node is ready for clients. The zero value is ready.
type readiness struct {
	mu          sync.Mutex // guards the following
	behind      map[covey.ShardID]bool
	lastHealthy time.Time // time of the last successful check; zero if there was none
	err         error     // why the node is not ready
	leaderless  []covey.ShardID
}

// Fit is the cluster readiness check. It returns nil if the state of the cluster allows this node
// to serve clients, and otherwise the reason why not.
func (n *Member) Fit() error {
	n.readiness.mu.Lock()
	defer n.readiness.mu.Unlock()
	return n.readiness.err
}

// Leaderless describes the shards that have no leader, or returns "". They do not make this node
// unready, since no other node could serve them either.
func (n *Member) Leaderless() string {
	n.readiness.mu.Lock()
	defer n.readiness.mu.Unlock()
	if len(n.readiness.leaderless) == 0 {
		return ""
	}
	return "no leader for " + ShardList(n.readiness.leaderless)
}

// startReadiness records which groups must catch up after the node's downtime, runs the first
// readiness check, and starts the periodic checks.
func (n *Member) startReadiness(ctx context.Context) {
	behind, standby := make(map[covey.ShardID]bool), n.directory.Standbys().Has(n.folder.ID)
	for _, g := range n.host.Status() {
		// Replicas added later do not affect readiness.
		if g.Group == covey.DirectoryShard || standby || slices.Contains(g.Voters, n.folder.ID) {
			behind[g.Group] = true
		}
	}
	n.readiness.mu.Lock()
	n.readiness.behind = behind
	n.readiness.mu.Unlock()
	n.catchUp(ctx)
	n.updateReadiness(n.host.Status())
	n.work.Go(func() {
		for range ctxtime.Every(n.ctx, readinessInterval) {
			n.catchUp(n.ctx)
			groups := n.host.Status()
			n.lags.update(time.Now(), n.folder.ID, groups)
			n.updateReadiness(groups)
		}
	})
}

// catchUp waits for each group that is still behind to apply everything its leader has committed.
func (n *Member) catchUp(ctx context.Context) {
	if !n.readiness.anyBehind() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	var reading sync.WaitGroup
	for _, g := range n.host.Status() {
		if !n.readiness.isBehind(g.Group) || g.Leader == 0 || g.Fault != nil {
			continue
		}
		reading.Go(func() {
			if n.host.ReadIndex(ctx, g.Group) == nil {
				n.readiness.mu.Lock()
				defer n.readiness.mu.Unlock()
				delete(n.readiness.behind, g.Group)
			}
		})
	}
	reading.Wait()
}

func (f *readiness) anyBehind() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.behind) > 0
}

func (f *readiness) isBehind(id covey.ShardID) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.behind[id]
}

// updateReadiness runs a readiness check and records the result.
func (n *Member) updateReadiness(groups []replica.Status) {
	leaderless, grace, notReady := n.checkReadiness(groups)
	f := &n.readiness
	f.mu.Lock()
	defer f.mu.Unlock()
	f.leaderless = leaderless
	now := time.Now()
	switch {
	case notReady == nil:
		f.lastHealthy = now
	case now.Sub(f.lastHealthy) < grace:
		return
	case f.err == nil && !f.lastHealthy.IsZero():
		n.log.Warn("node is no longer ready", "err", notReady)
	}
	f.err = notReady
}

// checkReadiness returns the shards without a leader, the reason why this node is not ready (if
// any), and how long that reason is tolerated.
func (n *Member) checkReadiness(groups []replica.Status) (leaderless []covey.ShardID, grace time.Duration, notReady error) {
	grace = readinessGrace
	if n.links.Removed() {
		return nil, grace, covey.Errorf(covey.Denied, "this node was removed from the cluster")
	}
	here := make(map[covey.ShardID]*replica.Status, len(groups))
	for i := range groups {
		here[groups[i].Group] = &groups[i]
	}
	var voters []covey.NodeID
	if g, ok := here[covey.DirectoryShard]; ok {
		voters = g.Voters
		if g.Fault != nil {
			return nil, 0, covey.Errorf(covey.Unavailable, "the directory has stopped on this node, so it cannot verify logins or recipients: %v", g.Fault)
		}
	}
	if reached := count(voters, n.links.Connected); reached <= len(voters)/2 {
		if pair := n.directory.Standbys().Pair; pair.Standby == n.folder.ID && len(voters) == 1 {
			return nil, grace, covey.Errorf(covey.Unavailable, "this node is a standby and cannot reach the main node %s", pair.Main)
		}
		return nil, grace, covey.Errorf(covey.Unavailable, "this node can reach only %d of the directory's %d voters", reached, len(voters))
	}
	if since, behind := n.lags.since(covey.DirectoryShard, n.folder.ID); behind {
		return nil, grace, covey.Errorf(covey.Unavailable, "the directory on this node has been out of date since %s, so it cannot verify logins or recipients", since.Format(time.DateTime))
	}
	wanted, _ := n.directory.ShardMap()
	for id := range wanted {
		leader, _ := n.table.Known(id)
		_, refused := n.links.Refused(leader) // it may still gossip, but no other node can use it either
		switch {
		case leader != 0 && n.links.Connected(leader):
			// A replica without disk space cannot catch up, but other nodes serve its shard.
			// No shard depends on a standby's learner, which may take hours to catch up.
			if g, ok := here[id]; ok && g.Fault == nil && (id == covey.DirectoryShard || slices.Contains(g.Voters, n.folder.ID)) &&
				n.readiness.isBehind(id) && !n.Refuses(id, n.folder.ID) {
				notReady = covey.Errorf(covey.Unavailable, "shard %d is still catching up on this node", id)
			}
		case leader != 0 && n.links.OthersReach(leader) && !refused:
			grace = deathDetectionGrace
			notReady = covey.Errorf(covey.Unavailable, "node %s, which leads shard %d, is reachable from other nodes but not from this one", leader, id)
		default:
			leaderless = append(leaderless, id)
		}
	}
	slices.Sort(leaderless)
	return leaderless, grace, notReady
}

// count returns the number of nodes that satisfy a predicate.
func count(ids []covey.NodeID, match func(covey.NodeID) bool) (sum int) {
	for _, id := range ids {
		if match(id) {
			sum++
		}
	}
	return sum
}

// ShardList formats shard IDs for a message, listing only the first few.
func ShardList(ids []covey.ShardID) string {
	const maxListed = 5
	if len(ids) == 1 {
		return fmt.Sprintf("shard %d", ids[0])
	}
	var names []string
	for _, id := range ids[:min(len(ids), maxListed)] {
		names = append(names, fmt.Sprint(id))
	}
	text := "shards " + strings.Join(names, ", ")
	if more := len(ids) - maxListed; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}
