package reconcile

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/placement"
)

// A node whose disk is full leads nothing at the next pass, and again as many groups as the
// others when it has room. In between nothing moves.
func TestFullNodeLeadsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := founded()
		m.nodes = []directory.Node{{ID: 1}, {ID: 2}, {ID: 3}}
		m.run(t.Context(), 2*time.Minute)
		for _, room := range []placement.Room{placement.Scant, placement.Full} {
			m.room[2] = room
			m.run(t.Context(), passInterval)
			moved := m.transfers
			if n := m.leads(); n[2] != 0 {
				t.Errorf("room %d: the node leads %d groups after a pass", room, n[2])
			}
			m.run(t.Context(), 10*time.Minute)
			if n := m.leads(); n[2] != 0 || m.transfers > moved+3 { // to level the others
				t.Errorf("room %d: leaders %v after %d more hand-overs", room, n, m.transfers-moved)
			}
		}
		m.room[2] = placement.Ample
		m.run(t.Context(), time.Minute)
		if n := m.leads(); n[2] < 2 {
			t.Errorf("with room again the node leads %d of 7 groups", n[2])
		}
	})
}

// What a node hands over for want of room goes to who leads least, as after a restart.
func TestReliefLevels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, least := range []covey.NodeID{1, 3} {
			m := founded()
			m.nodes = []directory.Node{{ID: 1}, {ID: 2}, {ID: 3}}
			m.run(t.Context(), 2*time.Minute)
			for id, g := range m.groups {
				if g.Leader = 4 - least; id > 3 {
					g.Leader = 2
				}
			}
			m.room[2] = placement.Scant
			m.run(t.Context(), passInterval)
			if n := m.leads(); n[least] != 3 {
				t.Errorf("node %d led nothing, and now leaders are %v", least, n)
			}
		}
	})
}

// Where nobody has more room, who leads goes on to.
func TestAllAreFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := founded()
		m.nodes = []directory.Node{{ID: 1}, {ID: 2}, {ID: 3}}
		m.run(t.Context(), 2*time.Minute)
		moved := m.transfers
		for _, n := range m.nodes {
			m.room[n.ID] = placement.Full
		}
		m.run(t.Context(), 10*time.Minute)
		if m.transfers != moved {
			t.Errorf("%d hand-overs between full disks", m.transfers-moved)
		}
	})
}

// stubborn is a node whose groups nobody takes over.
type stubborn struct {
	view
	asked map[covey.NodeID]int
}

func (s stubborn) TransferLeader(_ context.Context, _ covey.ShardID, to covey.NodeID) error {
	s.asked[to]++
	return nil
}

// Nothing is proposed while a group is handed over, so one that stays is asked for seldom,
// and of everybody who may take it.
func TestReliefIsPatient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := founded()
		m.nodes = []directory.Node{{ID: 1}, {ID: 2}, {ID: 3}}
		m.run(t.Context(), 2*time.Minute)
		id := covey.ShardID(1)
		m.groups = map[covey.ShardID]*placement.Group{id: m.groups[id]}
		leader := m.groups[id].Leader
		m.room[leader] = placement.Full
		s := stubborn{view{m, leader}, map[covey.NodeID]int{}}
		r := New(Config{Self: leader, Directory: m, Groups: s, Gossip: m})
		sum := 0
		for range 10 * 60 {
			r.pass(t.Context())
			<-time.After(passInterval)
		}
		for _, n := range s.asked {
			sum += n
		}
		if len(s.asked) != 2 || sum < 5 || sum > 20 {
			t.Errorf("in ten minutes asked were %v", s.asked)
		}
	})
}
