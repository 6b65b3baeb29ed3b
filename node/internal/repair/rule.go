package repair

import (
	"errors"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/replica"
)

// The reasons why a repair waits. Status shows them to the operator.
var (
	errChanging  = errors.New("the repair waits until the shard has all its replicas and they have stopped changing")
	errTwoVoters = errors.New("the repair would leave the shard with one voter; add a node, or replace the damaged one")
)

func errSilent(node covey.NodeID) error {
	return fmt.Errorf("the repair waits for the replica on node %s; if that node is down, start or replace it", node)
}

func errAlsoDamaged(node covey.NodeID) error {
	return fmt.Errorf("the replica on node %s is damaged too, so neither is repaired automatically; see %s", node, manual)
}

// A situation is what a leader knows when it decides on a removal.
type situation struct {
	group     replica.Status
	wanted    []covey.NodeID // the voters in the shard map
	switching bool           // the nodes of a pair are changing roles
	damaged   func(covey.NodeID) bool
}

// allowsRemoval returns nil if a node's replica may be removed once the other voters have passed a check.
// A quorum is not enough, because damaged replicas are part of it.
func (s situation) allowsRemoval(node covey.NodeID) error {
	g := s.group
	remaining := without(g.Voters, node)
	for _, voter := range remaining {
		if s.damaged(voter) {
			return errAlsoDamaged(voter)
		}
		if voter != g.Leader && !keepsUp(g, voter) {
			return errSilent(voter)
		}
	}
	votes := slices.Contains(g.Voters, node)
	joining := !votes && slices.Contains(s.wanted, node) // the shard cannot become complete without its repair
	switch {
	case g.Joint, s.switching:
		return errChanging
	case len(g.Voters) < len(s.wanted) && !joining: // as when another of five voters is being repaired
		return errChanging
	case votes && len(remaining) < 2:
		return errTwoVoters
	}
	return nil
}

// keepsUp reports whether a follower responds to the leader and has a copy.
func keepsUp(g replica.Status, node covey.NodeID) bool {
	return slices.ContainsFunc(g.Followers, func(f replica.Follower) bool {
		return f.Node == node && f.Active && !f.Snapshot && f.Match > 0
	})
}
