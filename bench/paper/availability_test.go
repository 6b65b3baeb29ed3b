package paper

import (
	"slices"
	"testing"
)

// Whichever node fails, the users of the others are to get the same share of any few messages.
func TestSpreadIsEven(t *testing.T) {
	owners := []int{0, 0, 0, 0, 0, 1, 2, 0} // as shards may have it
	to := make([]int, 300)
	if err := spread(to, owners, 3); err != nil {
		t.Fatal(err)
	}
	orders := make(map[int]bool)
	for i := 0; i < len(to); i += 3 {
		nodes := []int{owners[to[i]], owners[to[i+1]], owners[to[i+2]]}
		orders[100*nodes[0]+10*nodes[1]+nodes[2]] = true
		if slices.Sort(nodes); !slices.Equal(nodes, []int{0, 1, 2}) {
			t.Fatalf("messages from %d on are for users of the nodes %v", i, nodes)
		}
	}
	if len(orders) != 6 {
		t.Errorf("the nodes have %d orders, want all 6", len(orders))
	}
	if err := spread(to, owners, 4); err == nil {
		t.Error("a node without users was taken")
	}
}

func TestRecovered(t *testing.T) {
	line := func(before, gap, after int) []Moment {
		m := make([]Moment, 30)
		for i := range m {
			switch {
			case i < 10:
				m[i].Delivered = before
			case i >= 10+gap:
				m[i].Delivered = after
			}
		}
		return m
	}
	for _, tt := range []struct {
		name    string
		moments []Moment
		want    int
	}{
		{"at once", line(100, 0, 75), 0}, {"after 4 seconds", line(100, 4, 75), 4}, {"never", line(100, 0, 0), -1}, {"half as much", line(100, 0, 37), -1},
	} {
		if got := recovered(tt.moments, 75); got != tt.want {
			t.Errorf("%s: %d, want %d", tt.name, got, tt.want)
		}
	}
}

func TestRecoveredInAShortOutage(t *testing.T) {
	for _, seconds := range []int{1, 2} {
		if got := recovered(slices.Repeat([]Moment{{Delivered: 75}}, 10+seconds), 75); got != 0 {
			t.Errorf("all mail came for %d s: %d, want 0", seconds, got)
		}
		if got := recovered(make([]Moment, 10+seconds), 75); got != -1 {
			t.Errorf("none came for %d s: %d, want -1", seconds, got)
		}
	}
}

// Of 100 messages a second, 25 are for the users of each of four nodes.
func TestRecoveryIsOfTheOtherNodesUsers(t *testing.T) {
	for _, tt := range []struct {
		name      string
		queues    bool
		taken     [4]int // in a second, by the node of the user
		delivered int
		want      int
	}{
		{"replicas take all", false, [4]int{25, 25, 25, 25}, 100, 0},
		{"replicas, and a quarter of all senders hang", false, [4]int{19, 19, 19, 18}, 75, -1},
		{"the failed node's mail is refused", false, [4]int{25, 25, 25, 0}, 75, 0},
		{"the failed node's mail stays in queues", true, [4]int{25, 25, 25, 25}, 75, 0},
	} {
		m, queued := &meter{failing: 3, queues: tt.queues, others: make([]Moment, 30)}, 0
		for i := range m.others {
			for node, n := range tt.taken {
				for range n {
					m.accept(node)
				}
			}
			if tt.queues {
				queued += tt.taken[3]
			}
			if got := m.endSecond(i, queued); got != tt.delivered {
				t.Fatalf("%s: %d delivered in second %d, want %d", tt.name, got, i, tt.delivered)
			}
		}
		if got := recovered(m.others, 75); got != tt.want {
			t.Errorf("%s: %d, want %d", tt.name, got, tt.want)
		}
	}
}
