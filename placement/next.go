package placement

import (
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
)

// A Role is what a change makes of a node.
type Role uint8

const (
	Voter   Role = iota + 1 // counts for the quorum
	Learner                 // gets all entries, does not count
	Removed                 // gets nothing
	Leader                  // is handed the leadership by the group's leader
)

// String returns what messages call the role.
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

// A Group is what a group is at present, as its leader sees it.
type Group struct {
	Voters, Learners []covey.NodeID
	Leader           covey.NodeID          // 0 if there is none
	CaughtUp         map[covey.NodeID]bool // members that answer and have nearly all of the log
	Steady           map[covey.NodeID]bool // those of them of whom that has been true for a while
	Joint            bool                  // a change is under way
}

// Next returns what to do next, all at once, on the way from what a group is to
// the voters and learners it should have: either roles of members, or one
// hand-over of the leadership. Nil means that it is there, or that something must
// happen first: a change end, a leader be elected, a member catch up or come
// back.
//
// Nodes that are new come in as learners. Once all that are to vote have caught
// up, one change makes them voters and lets the others go. A group on the way from one
// voter to three or more does not wait long for all: who is steady votes, so that what
// is acknowledged is on two disks while the third is awaited. A leader is not asked
// to take its own vote: it hands over first, to a node that stays or, if there is
// none, to one that has been made a voter beside it. No change is made unless a
// majority of the voters before it and of those after it have caught up.
//
// A voter that has caught up never loses its vote while another voter has not: the group
// would then depend on a node that may be dead. Such voters are replaced first, if the
// plan drops them; otherwise the move waits.
func Next(g Group, voters, learners Assignment) []Change {
	if g.Joint || g.Leader == 0 || len(voters) == 0 {
		return nil
	}
	m := move{g, sorted(voters), sorted(learners)}
	if c := m.invite(); len(c) > 0 {
		return c
	}
	return m.vote()
}

type move struct {
	Group
	want, follow Assignment
}

// invite returns the changes that take in as learners who is missing, and dismiss
// learners that nobody wants.
func (m *move) invite() []Change {
	var c []Change
	for _, id := range sorted(slices.Concat(m.want, m.follow)) {
		if !slices.Contains(m.Voters, id) && !slices.Contains(m.Learners, id) {
			c = append(c, Change{id, Learner})
		}
	}
	for _, id := range sorted(m.Learners) {
		if !slices.Contains(m.want, id) && !slices.Contains(m.follow, id) {
			c = append(c, Change{id, Removed})
		}
	}
	return c
}

// vote returns the changes of voters, or the hand-over that has to go before.
func (m *move) vote() []Change {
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
	late := false
	for _, id := range after {
		switch {
		case slices.Contains(m.Voters, id):
		case m.ready(id):
			c = append(c, Change{id, Voter})
		default:
			late = true
		}
	}
	const enough = 3 // voters, for one to be awaited
	growing := len(m.want) >= enough && len(m.Voters) < enough
	switch {
	case growing && (late || len(m.Voters)%2 == 0 && len(after)%2 == 0): // from two to four would be of no use
		return m.some(c)
	case late:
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

// replaceSilent returns the change that removes one silent voter of those that are
// leaving, or nil if there is none. One of the promotions goes with it if that keeps the
// number of voters odd.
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

// demote returns the change that takes the vote from a node.
func (m *move) demote(id covey.NodeID) Change {
	if slices.Contains(m.follow, id) {
		return Change{id, Learner}
	}
	return Change{id, Removed}
}

// some returns the change with which a group of one or two voters grows when not all
// that are to vote have caught up: one more votes. It must be steady, as two voters stop
// when either dies, and one that died a moment ago still seems to be there.
func (m *move) some(ready []Change) []Change {
	ready = slices.DeleteFunc(ready, func(c Change) bool { return !m.Steady[c.Node] })
	if len(ready) == 0 || !m.quorum(m.Voters) {
		return nil
	}
	return ready[:1]
}

func (m *move) ready(id covey.NodeID) bool { return id == m.Leader || m.CaughtUp[id] }

// silent also covers a voter that responds but is far behind: it cannot help to commit either.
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
