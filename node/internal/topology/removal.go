package topology

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/naming"
)

// checkMajorities returns an error if a node cannot be removed from one of the given shards because
// other voters are dead. In that case, adding a node would not help.
func (s *Service) checkMajorities(id covey.NodeID, shards []covey.ShardID) error {
	var down, needed affected
	for _, shard := range shards {
		voters := s.cfg.Directory.Voters(shard)
		dead := slices.DeleteFunc(slices.Clone(voters), func(v covey.NodeID) bool { return !s.cfg.View.Dead(v) })
		live := len(voters) - len(dead)
		switch {
		case live <= len(voters)/2:
			down.add(shard, naming.Nodes(dead))
		case len(dead) > 0 && !slices.Contains(dead, id) && live-1 <= len(voters)/2:
			needed.add(shard, naming.Nodes(dead))
		}
	}
	switch {
	case len(down.shards) > 0:
		return covey.Errorf(covey.Denied,
			"node %s cannot be removed: there is no quorum in %s, and replicas cannot be moved without a quorum. First restart one of these dead nodes with its data: %s. If they are all permanently lost, see covey cluster recover",
			id, cluster.ShardList(down.shards), down.nodeList())
	case len(needed.shards) > 0:
		return covey.Errorf(covey.Denied, "node %s is needed for the quorum of %s: first start, remove or replace the dead %s",
			id, cluster.ShardList(needed.shards), needed.nodeList())
	}
	return nil
}

// needsNoReplacement reports whether a node may be removed even though too few nodes would remain
// for the configured number of replicas. If several members are dead, all of them may be removed,
// one after another. If only one member is dead, it must be replaced instead.
func (s *Service) needsNoReplacement(id covey.NodeID) bool {
	if !s.cfg.View.Dead(id) {
		return false
	}
	if s.cfg.View.UnderReplicated() != "" {
		return true
	}
	since, _ := s.cfg.Links.Dead(id)
	return slices.ContainsFunc(s.cfg.Directory.Ever(), func(other covey.NodeID) bool {
		n, _ := s.cfg.Directory.Node(other)
		switch {
		case other == id:
			return n.State == directory.Draining // its removal has already been allowed
		case n.State == directory.Removed:
			return !n.Changed.Before(since.Truncate(time.Second))
		}
		return s.cfg.View.Dead(other)
	})
}

const waitingForCopy = "waiting for replicas to be copied to %s: if this stalls, check in `covey status` that it is running and has disk space"

// waitingFor explains why the pending shards have not left a node yet and what the operator can do.
// candidates are the live, active nodes. It returns "" if the move is not waiting for any node.
func waitingFor(id covey.NodeID, pending []admin.Shard, candidates []covey.NodeID) string {
	var leaderless, silent, unplaced, copying, notDropped affected
	for _, sh := range pending {
		var silentVoters, learners []string
		responds := false
		for _, r := range sh.Replicas {
			switch {
			case r.Node == id.String():
				responds = !r.Silent
			case r.Learner && slices.Contains(sh.Wanted, r.Node):
				learners = append(learners, r.Node)
			case !r.Learner && (r.Silent || r.Behind != nil):
				silentVoters = append(silentVoters, r.Node)
			}
		}
		hasCandidate := slices.ContainsFunc(candidates, func(h covey.NodeID) bool {
			return !slices.Contains(sh.Wanted, h.String())
		})
		switch {
		case sh.Leader == "":
			leaderless.add(sh.ID, nil)
		case responds && len(silentVoters) > 0:
			silent.add(sh.ID, silentVoters)
		case len(learners) > 0:
			copying.add(sh.ID, learners)
		case responds && !hasCandidate && slices.Contains(sh.Wanted, id.String()):
			unplaced.add(sh.ID, nil)
		case !hasCandidate && slices.Contains(sh.Wanted, id.String()):
			notDropped.add(sh.ID, nil)
		}
	}
	switch {
	case len(leaderless.shards) > 0:
		return fmt.Sprintf("waiting for a leader of %s: if this persists, there is no quorum; start the nodes that `covey status` shows as dead",
			cluster.ShardList(leaderless.shards))
	case len(silent.shards) > 0:
		return fmt.Sprintf("waiting for %s (not responding or behind in %s): start, remove or replace it",
			silent.nodeList(), cluster.ShardList(silent.shards))
	case len(unplaced.shards) > 0:
		return fmt.Sprintf("waiting for a node that can hold a replica of %s: add or start one, or cancel a drain with `covey node drain --undo`",
			cluster.ShardList(unplaced.shards))
	case len(copying.shards) > 0:
		return fmt.Sprintf(waitingForCopy, copying.nodeList())
	case len(notDropped.shards) > 0: // older versions drop a dead voter only when another node replaces it
		return "waiting for the dead node's replicas to be dropped: if this persists, upgrade all nodes or add a node"
	}
	return ""
}

// An affected value collects the shards that have the same problem, and the nodes that cause it.
type affected struct {
	shards []covey.ShardID
	nodes  []string
}

func (f *affected) add(shard covey.ShardID, nodes []string) {
	f.shards = append(f.shards, shard)
	f.nodes = append(f.nodes, nodes...)
}

func (f *affected) nodeList() string {
	return "node " + strings.Join(slices.Compact(slices.Sorted(slices.Values(f.nodes))), ", node ")
}
