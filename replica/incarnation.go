package replica

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
)

// A replica that is removed and added back within one term is a new incarnation with the same node
// ID: it no longer has the entries that the old one acknowledged. If such an acknowledgment were
// still in flight, the core would accept it, and the leader would never send those entries for the
// rest of its term. So a leader's messages carry the index at which the follower became a member,
// and the follower echoes it.

// An incarnation identifies one period of a follower's membership, by the leader's term and the log
// index at which the follower joined. It is owned by the loop.
type incarnation struct{ term, since uint64 }

// memberSinceFor returns the value of Message.Since for an outgoing message.
func (g *group) memberSinceFor(to covey.NodeID, m *raftpb.Message) uint64 {
	switch {
	case g.isLeader:
		return g.memberSince[to]
	case m.GetTerm() == g.incarnation.term:
		return g.incarnation.since
	}
	return 0
}

// noteMembers updates memberSince on the leader after a membership change.
func (g *group) noteMembers(before *raftpb.ConfState) {
	if !g.isLeader {
		return
	}
	for _, id := range members(before) {
		if !slices.Contains(members(g.conf), id) {
			delete(g.memberSince, covey.NodeID(id))
		}
	}
	for _, id := range members(g.conf) {
		if !slices.Contains(members(before), id) {
			g.memberSince[covey.NodeID(id)] = g.confIndex
		}
	}
}

func members(cs *raftpb.ConfState) []uint64 {
	return slices.Concat(cs.GetVoters(), cs.GetLearners(), cs.GetVotersOutgoing(), cs.GetLearnersNext())
}

// fromCurrentIncarnation returns false for a response from an earlier incarnation of its sender. If
// m comes from a leader, it also records which incarnation this node is.
func (g *group) fromCurrentIncarnation(from covey.NodeID, m Message) bool {
	switch m.Message.GetType() {
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap:
		if term := m.Message.GetTerm(); term > g.incarnation.term {
			g.incarnation = incarnation{term, m.Since}
		} else if term == g.incarnation.term {
			g.incarnation.since = max(g.incarnation.since, m.Since)
		}
	case raftpb.MsgAppResp, raftpb.MsgHeartbeatResp:
		return !g.isLeader || m.Message.GetTerm() != g.term || m.Since == g.memberSince[from]
	}
	return true
}

// A position is an entry's index and term.
type position struct{ index, term uint64 }

// behind reports whether a log that ends at p is less up to date than one that
// ends at q, in the sense of Raft's elections.
func (p position) behind(q position) bool {
	return p.term < q.term || p.term == q.term && p.index < q.index
}

// lastEntry returns the last entry that this replica or its previous incarnation may have
// acknowledged.
func (g *group) lastEntry() (position, error) {
	last, err := g.log.LastIndex()
	if err != nil {
		return position{}, err
	}
	term, err := g.log.Term(last)
	if err != nil {
		return position{}, err
	}
	return position{last, term}, nil
}

// blank reports whether this replica has no membership yet: it was added to an existing group and
// has not received a snapshot.
//
// A blank replica does not vote. Its previous incarnation may have helped to commit entries, and
// its vote could elect a node that lacks them and does not know of the removal. Once it has a
// snapshot that is not behind that incarnation (see handleSnapshotOffer), it rejects every
// candidate that the incarnation would have rejected.
func (g *group) blank() bool { return len(g.conf.GetVoters()) == 0 }
