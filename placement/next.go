package placement

import (
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
)

// A Role is the role that a Change gives a node.
type Role uint8

const (
	Voter   Role = iota + 1 // counts toward the quorum
	Learner                 // receives entries but does not vote
	Removed                 // not a member
	Leader                  // receives the leadership from the current leader
)

// String returns the role's name.
func (r Role) String() string {
	switch r {
	case Voter:
		return "voter"
	case Learner:
		return "learner"
	case Removed:
		return "removed"
	case Leader:
		return "leader"
	}
	return fmt.Sprintf("role %d", uint8(r))
}

// A Change gives a node a role.
type Change struct {
	Node covey.NodeID
	Role Role
}

// A Group is the current state of a Raft group, as seen by its leader.
type Group struct {
	Voters, Learners []covey.NodeID
	Leader           covey.NodeID          // 0 if there is none
	CaughtUp         map[covey.NodeID]bool // members that respond and have nearly the whole log
	Steady           map[covey.NodeID]bool // members that have been caught up for a while
	Joint            bool                  // a membership change is in progress
}

// Next returns the next step toward the wanted voters and learners: either a set of role changes to
// apply atomically, or one leadership transfer. It returns nil if the group has reached the target
// or must wait for a change to finish, a leader to be elected, or a member to catch up or return.
//
// New nodes join as learners. Once all future voters have caught up, one change promotes them and
// removes the old voters. A group growing from one voter to three or more does not wait for all of
// them: it promotes a steady node first, so that acknowledged mail is on two disks in the meantime.
// A leader never removes its own vote. It first transfers leadership to a voter that stays,
// promoting one if necessary. No change is made unless a majority of both the old and the new
// voters have caught up.
//
// A voter that has caught up never loses its vote while another voter is behind, because the group
// would then depend on a node that may be dead. Lagging voters are replaced first if the plan drops
// them; otherwise the move waits.
func Next(g Group, voters, learners Assignment) []Change {
	if g.Joint || g.Leader == 0 || len(voters) == 0 {
		return nil
	}
	m := move{g, sorted(voters), sorted(learners)}
	if c := m.learnerChanges(); len(c) > 0 {
		return c
	}
	return m.voterChanges()
}

type move struct {
	Group
	want, learners Assignment
}

// learnerChanges returns the changes that add missing nodes as learners and remove unwanted
// learners.
func (m *move) learnerChanges() []Change {
	var c []Change
	for _, id := range sorted(slices.Concat(m.want, m.learners)) {
		if !slices.Contains(m.Voters, id) && !slices.Contains(m.Learners, id) {
			c = append(c, Change{id, Learner})
		}
	}
	for _, id := range sorted(m.Learners) {
		if !slices.Contains(m.want, id) && !slices.Contains(m.learners, id) {
			c = append(c, Change{id, Removed})
		}
	}
	return c
}

// voterChanges returns the changes to the voters, or the leadership transfer that must precede
// them.
func (m *move) voterChanges() []Change {
	after := m.want
	if !slices.Contains(m.want, m.Leader) {
		for _, id := range m.want {
			if slices.Contains(m.Voters, id) && m.ready(id) {
				return []Change{{id, Leader}}
			}
		}
		after = sorted(append(slices.Clone(m.want), m.Leader))
	}
	var c []Change
	lagging := false
	for _, id := range after {
		switch {
		case slices.Contains(m.Voters, id):
		case m.ready(id):
			c = append(c, Change{id, Voter})
		default:
			lagging = true
		}
	}
	const minVoters = 3 // smallest group that can tolerate a missing voter
	growing := len(m.want) >= minVoters && len(m.Voters) < minVoters
	switch {
	case growing && (lagging || len(m.Voters)%2 == 0 && len(after)%2 == 0): // an even number of voters adds no fault tolerance
		return m.addOneVoter(c)
	case lagging:
		return nil
	}
	if !m.quorum(m.Voters) {
		return nil
	}
	leaving := slices.DeleteFunc(sorted(m.Voters), func(id covey.NodeID) bool { return slices.Contains(after, id) })
	if slices.ContainsFunc(m.Voters, m.silent) && slices.ContainsFunc(leaving, m.ready) {
		return m.replaceSilent(leaving, c)
	}
	if !m.quorum(after) {
		return nil
	}
	for _, id := range leaving {
		c = append(c, m.demote(id))
	}
	return c
}

// replaceSilent returns the change that removes one of the leaving voters that has not caught up,
// or nil if there is none. It includes one promotion if that keeps the number of voters odd.
func (m *move) replaceSilent(leaving Assignment, promotions []Change) []Change {
	i := slices.IndexFunc(leaving, m.silent)
	switch {
	case i < 0:
		return nil
	case len(promotions) > 0 && len(m.Voters)%2 == 1:
		return []Change{promotions[0], m.demote(leaving[i])}
	}
	return []Change{m.demote(leaving[i])}
}

// demote returns the change that removes a node's vote.
func (m *move) demote(id covey.NodeID) Change {
	if slices.Contains(m.learners, id) {
		return Change{id, Learner}
	}
	return Change{id, Removed}
}

// addOneVoter promotes one node in a group of one or two voters whose future voters have not all
// caught up. The node must be steady, because a group of two stops when either dies, and a node
// that has just died still appears caught up.
func (m *move) addOneVoter(ready []Change) []Change {
	ready = slices.DeleteFunc(ready, func(c Change) bool { return !m.Steady[c.Node] })
	if len(ready) == 0 || !m.quorum(m.Voters) {
		return nil
	}
	return ready[:1]
}

func (m *move) ready(id covey.NodeID) bool { return id == m.Leader || m.CaughtUp[id] }

// silent reports whether a member cannot help to commit, because it is unresponsive or far behind.
func (m *move) silent(id covey.NodeID) bool { return !m.ready(id) }

func (m *move) quorum(voters []covey.NodeID) bool {
	n := 0
	for _, id := range voters {
		if m.ready(id) {
			n++
		}
	}
	return n >= majority(len(voters))
}
