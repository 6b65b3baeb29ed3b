// Package settled defines when a cluster has settled. Tests and benchmarks that launch nodes wait
// for that before they measure or inject a failure.
package settled

import (
	"errors"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
)

// MaxLag is how many log entries a replica may lack, so that a cluster can settle under load.
const MaxLag = 100

// Want is what the launcher knows about its cluster. Without it, a cluster that has not yet reacted
// to a new node looks settled. A field that is zero is not checked.
type Want struct {
	Nodes  int // the exact number of live nodes
	Voters int // the minimum number of live voters in each shard; 1 for a pair

	// Growing accepts moving replicas, for a test that injects failures while new nodes fill up.
	Growing bool
}

// Check returns an error unless, in the status of one node, every shard has a live leader and exactly
// its assigned voters, no replica is moving, and the replicas on live nodes have caught up. Nodes may
// be down. Leadership may be uneven, because rebalancing pauses for minutes after a failure.
func Check(s admin.Status, want Want) error {
	live := make(map[string]admin.Peer)
	for _, p := range s.Peers {
		if p.State == "alive" {
			live[p.Node] = p
		}
	}
	if want.Nodes > 0 && len(live) != want.Nodes {
		return fmt.Errorf("%d nodes are alive, want %d", len(live), want.Nodes)
	}
	if len(s.Shards) < 2 { // the count includes the directory
		return errors.New("no shards")
	}
	degraded := len(live) < len(s.Peers)
	for _, shard := range s.Shards {
		err := errors.Join(checkLeader(shard, live), checkVoters(shard, live, want), checkReplicas(shard, live, want, degraded))
		if err != nil {
			return fmt.Errorf("shard %d: %w", shard.ID, err)
		}
	}
	return nil
}

func checkLeader(shard admin.Shard, live map[string]admin.Peer) error {
	if _, alive := live[shard.Leader]; !alive {
		return fmt.Errorf("leader %q is not alive", shard.Leader)
	}
	if shard.Unverified {
		return fmt.Errorf("leader %q did not respond", shard.Leader)
	}
	return nil
}

func checkVoters(shard admin.Shard, live map[string]admin.Peer, want Want) error {
	var voters []string
	liveVoters := 0
	for _, r := range shard.Replicas {
		if r.Learner {
			continue
		}
		voters = append(voters, r.Node)
		if _, alive := live[r.Node]; alive {
			liveVoters++
		}
	}
	slices.Sort(voters)
	switch {
	case liveVoters < want.Voters:
		return fmt.Errorf("%d voters are alive, want %d", liveVoters, want.Voters)
	case want.Growing:
		return nil
	case shard.Changing:
		return errors.New("its voters are changing")
	case !slices.Equal(voters, slices.Sorted(slices.Values(shard.Wanted))):
		return fmt.Errorf("its voters are %v, want %v", voters, shard.Wanted)
	}
	return nil
}

func checkReplicas(shard admin.Shard, live map[string]admin.Peer, want Want, degraded bool) error {
	if shard.Stopped != "" {
		return fmt.Errorf("stopped: %s", shard.Stopped)
	}
	for _, r := range shard.Replicas {
		node, alive := live[r.Node]
		mayLag := want.Growing && r.Learner
		if !alive || mayLag {
			continue
		}
		if r.Silent || r.Copying || r.Lag > MaxLag {
			return fmt.Errorf("a replica is behind: %+v", r)
		}
		// Every node has the directory. A standby has every shard, also while it is being replaced.
		// A former standby keeps them for as long as the node that ended its pair is down.
		staysLearner := shard.ID == covey.DirectoryShard || node.Role != "active" || degraded
		if r.Learner && !staysLearner {
			return fmt.Errorf("the replica on %s is moving", r.Node)
		}
	}
	return nil
}
