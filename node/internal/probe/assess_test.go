package probe

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/replica"
)

const self, leader, third, fourth covey.NodeID = 1, 2, 3, 4

// healthyCluster returns three nodes that vote in the directory and in shard 1. In each report, this
// node's replica comes first.
func healthyCluster() observation {
	all := []covey.NodeID{self, leader, third}
	o := observation{
		self: self, replicas: 3, active: all, spaceElsewhere: true, reported: true,
		wanted: make(map[covey.ShardID][]covey.NodeID),
		local:  make(map[covey.ShardID]replica.Status),
		led:    make(map[covey.ShardID]admin.Shard),
	}
	for id := range covey.ShardID(2) {
		o.wanted[id] = all
		o.local[id] = replica.Status{Voters: all, Applied: 10}
		sh := admin.Shard{ID: id, Leader: leader.String(), Commit: 10}
		for _, node := range all {
			sh.Replicas = append(sh.Replicas, admin.Replica{Node: node.String()})
		}
		o.led[id] = sh
	}
	return o
}

func lagging() observation {
	o := healthyCluster()
	o.led[1].Replicas[0].Behind = new(time.Now())
	o.local[1] = replica.Status{Applied: 9}
	return o
}

func TestProblem(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(*observation)
		want   string
	}{
		{"healthy", func(*observation) {}, ""},
		{"lag", func(o *observation) { *o = lagging() }, "lags behind in shard 1"},
		{"lag that only this node sees", func(o *observation) { o.behind = []covey.ShardID{1} }, "lags behind in shard 1"},
		{"entries in flight", func(o *observation) { o.local[1] = replica.Status{Applied: 9} }, ""},
		{"leader does not hear this node", func(o *observation) { o.led[1].Replicas[0].Behind = new(time.Now()) }, ""},
		{"snapshot", func(o *observation) {
			o.led[1].Replicas[0].Copying = true
			delete(o.local, 1)
		}, "lags behind in shard 1"},
		{"another node is down", func(o *observation) {
			o.led[0].Replicas[2].Silent = true
			o.led[1].Replicas[2].Behind = new(time.Now())
		}, ""},
		{"no leaders", func(o *observation) { clear(o.led) }, ""},
		{"stopped replica", func(o *observation) { o.local[1] = replica.Status{Fault: covey.Corrupt} }, "shard 1 has stopped"},
		{"full disk", func(o *observation) { o.full = true }, "disk of this node is full"},
		{"all disks full", func(o *observation) {
			o.full = true
			o.spaceElsewhere = false
		}, ""},
		{"predecessor", func(o *observation) { o.predecessors = []directory.Node{{ID: fourth}} }, "has not replaced"},
		{"removed predecessor", func(o *observation) { o.predecessors = []directory.Node{{ID: fourth, State: directory.Removed}} }, ""},
		{"removed predecessor that votes", func(o *observation) {
			o.predecessors = []directory.Node{{ID: third, State: directory.Removed}}
		}, "has not replaced"},
		{"growing to three voters", func(o *observation) { o.led[1].Replicas[0].Learner = true }, "still copying shard 1"},
		{"growing with another node", func(o *observation) { o.led[1].Replicas[2].Learner = true }, ""},
		{"growth not planned yet", func(o *observation) {
			o.led[1] = admin.Shard{Replicas: o.led[1].Replicas[1:2]}
			o.wanted[1] = []covey.NodeID{leader}
		}, "still copying shard 1"},
		{"one replica", func(o *observation) {
			o.led[1] = admin.Shard{Replicas: o.led[1].Replicas[1:2]}
			o.wanted[1] = []covey.NodeID{leader}
			o.replicas = 1
		}, ""},
		{"standby of a pair", func(o *observation) {
			o.led[1].Replicas[0].Learner = true
			o.active = o.active[:2]
		}, ""},
		{"rebalancing", func(o *observation) {
			*o = lagging()
			o.led[1].Replicas[0].Learner = true
			o.led[1] = admin.Shard{Commit: 10, Replicas: append(o.led[1].Replicas, admin.Replica{Node: fourth.String()})}
		}, ""},
		{"no link to a working node", func(o *observation) { o.unlinked = third }, "have not reached each other"},
		{"stale name", func(o *observation) { o.staleName = true }, "does not resolve to it"},
		{"lag without any report", func(o *observation) {
			clear(o.led)
			o.behind = []covey.ShardID{1}
		}, "lags behind in shard 1"},
		{"growing without any report", func(o *observation) {
			clear(o.led)
			o.local[1] = replica.Status{Leader: leader}
		}, "still copying shard 1"},
	} {
		o := healthyCluster()
		tt.change(&o)
		got := new(assessor).problem(o, time.Now())
		if !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestLagEndsOnlyWhenConfirmed(t *testing.T) {
	unreported := healthyCluster()
	clear(unreported.led)
	var a assessor
	start := time.Now()
	for i, step := range []struct {
		o     observation
		after time.Duration
		fails bool
	}{
		{lagging(), 0, true},
		{healthyCluster(), recoveryTime - 1, true},
		{unreported, recoveryTime, true},
		{healthyCluster(), recoveryTime, false},
		{unreported, 2 * recoveryTime, false},
	} {
		if got := a.problem(step.o, start.Add(step.after)); (got != "") != step.fails {
			t.Errorf("step %d: got %q, want failure to be %v", i, got, step.fails)
		}
	}
}

func TestLaterLossOfALinkIsIgnored(t *testing.T) {
	var a assessor
	o := healthyCluster()
	a.problem(o, time.Now())
	o.unlinked = third
	if got := a.problem(o, time.Now()); got != "" {
		t.Errorf("got %q, want no problem", got)
	}
}

func TestMissingLinks(t *testing.T) {
	everyone := []covey.NodeID{self, leader, third}
	ledByThird := []admin.Shard{{Leader: third.String()}}
	ledWithoutThird := []admin.Shard{{Leader: leader.String(), Replicas: []admin.Replica{{Node: third.String(), Silent: true}}}}
	for _, tt := range []struct {
		name      string
		ofLeader  report
		connected []covey.NodeID
		want      covey.NodeID
	}{
		{"all linked", report{Serving: true, Reaches: everyone}, everyone, 0},
		{"third node is down", report{Serving: true, Reaches: everyone[:2]}, everyone[:2], 0},
		{"only the leader reaches it", report{Serving: true, Reaches: everyone}, everyone[:2], third},
		{"link in one direction", report{Serving: true, Reaches: everyone[1:]}, everyone, leader},
		{"the leader can dial nobody", report{Reaches: everyone[1:2]}, everyone, 0},
		{"older version follows it", inferReport(leader, ledByThird), everyone[:2], third},
		{"older version does not hear it", inferReport(leader, ledWithoutThird), everyone[:2], 0},
	} {
		o := healthyCluster()
		o.addLinks(map[covey.NodeID]report{leader: tt.ofLeader}, func(id covey.NodeID) bool { return slices.Contains(tt.connected, id) })
		if o.unlinked != tt.want {
			t.Errorf("%s: got node %s, want %s", tt.name, o.unlinked, tt.want)
		}
	}
}

func TestLatestLeaderIsBelieved(t *testing.T) {
	o := observation{led: make(map[covey.ShardID]admin.Shard)}
	o.addLed(leader, []admin.Shard{{ID: 1, Leader: leader.String(), Term: 3}})
	o.addLed(third, []admin.Shard{{ID: 1, Leader: third.String(), Term: 2}, {ID: 2, Leader: leader.String(), Term: 3}})
	if len(o.led) != 1 || o.led[1].Leader != leader.String() {
		t.Errorf("got %+v, want only the report of the leader of term 3", o.led)
	}
}

// Whatever state the nodes are in when all of them have a problem, and in whichever order they check,
// some node passes after every check, and only one after two rounds.
func TestOneNodeStaysReady(t *testing.T) {
	states := []state{healthy, deciding, lastResort, failing}
	orders := [][]covey.NodeID{{1, 2, 3}, {1, 3, 2}, {2, 1, 3}, {2, 3, 1}, {3, 1, 2}, {3, 2, 1}}
	for i := range len(states) * len(states) * len(states) {
		for _, order := range orders {
			nodes := map[covey.NodeID]state{1: states[i%4], 2: states[i/4%4], 3: states[i/16]}
			passing := 0
			for _, id := range append(order, order...) {
				was := nodes[id]
				delete(nodes, id)
				nodes[id] = decide(id, was, nodes)
				passing = 0
				for _, s := range nodes {
					if s != failing {
						passing++
					}
				}
				if passing == 0 {
					t.Fatalf("case %d in the order %v: no node passes", i, order)
				}
			}
			if passing != 1 {
				t.Errorf("case %d in the order %v ends with %v, want one node to pass", i, order, nodes)
			}
		}
	}
}
