package settled

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
)

// A cluster has the nodes a to d, and the voters of both of its shards on a, b and c.
type cluster struct {
	admin.Status
	shard *admin.Shard // the one that is not the directory
	want  Want
}

func newCluster() *cluster {
	c := &cluster{want: Want{Nodes: 4, Voters: 3}}
	for _, node := range []string{"a", "b", "c", "d"} {
		c.Peers = append(c.Peers, admin.Peer{Node: node, State: "alive", Role: "active"})
	}
	for id := range covey.ShardID(2) {
		replicas := []admin.Replica{{Node: "b"}, {Node: "a"}, {Node: "c", Lag: MaxLag}}
		c.Shards = append(c.Shards, admin.Shard{ID: id, Leader: "a", Wanted: []string{"c", "a", "b"}, Replicas: replicas})
	}
	c.Shards[0].Replicas = append(c.Shards[0].Replicas, admin.Replica{Node: "d", Learner: true})
	c.shard = &c.Shards[1]
	return c
}

func (c *cluster) addLearner(role string, lag uint64) {
	c.Peers[3].Role = role
	c.shard.Replicas = append(c.shard.Replicas, admin.Replica{Node: "d", Learner: true, Lag: lag})
}

func (c *cluster) killVoter(want Want) {
	c.Peers[2].State = "dead"
	c.shard.Replicas[2].Silent = true
	c.want = want
}

func TestCheck(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name   string
		change func(*cluster)
		reason string // empty if the cluster has settled
	}{
		{"healthy", func(*cluster) {}, ""},
		{"standby", func(c *cluster) { c.addLearner("standby", 0) }, ""},
		{"replaced standby", func(c *cluster) { c.addLearner("draining", 0) }, ""},
		{"degraded on purpose", func(c *cluster) { c.killVoter(Want{Nodes: 3}) }, ""},
		{"former standby while a node is down", func(c *cluster) {
			c.killVoter(Want{Nodes: 3})
			c.addLearner("active", 0)
		}, ""},
		{"more voters than required", func(c *cluster) { c.want = Want{Voters: 1} }, ""},
		{"growing", func(c *cluster) {
			c.want.Growing = true
			c.shard.Wanted[0] = "d"
			c.addLearner("active", MaxLag+1)
		}, ""},

		{"growing without a voter", func(c *cluster) { c.killVoter(Want{Voters: 3, Growing: true}) }, "2 voters are alive"},
		{"join not noticed", func(c *cluster) { c.want.Nodes = 5 }, "4 nodes are alive"},
		{"death not noticed", func(c *cluster) { c.want.Nodes = 3 }, "4 nodes are alive"},
		{"dead voter", func(c *cluster) { c.killVoter(Want{Voters: 3}) }, "2 voters are alive"},
		{"only the directory", func(c *cluster) { c.Shards = c.Shards[:1] }, "no shards"},
		{"no leader", func(c *cluster) { c.Shards[0].Leader = "" }, "shard 0: leader"},
		{"dead leader", func(c *cluster) {
			c.killVoter(Want{})
			c.shard.Leader = "c"
		}, "not alive"},
		{"a follower's view", func(c *cluster) { c.shard.Unverified = true }, "did not respond"},
		{"joint consensus", func(c *cluster) { c.shard.Changing = true }, "changing"},
		{"move not begun", func(c *cluster) { c.shard.Wanted[0] = "d" }, "want [d a b]"},
		{"old voter remains", func(c *cluster) { c.shard.Wanted = c.shard.Wanted[1:] }, "want [a b]"},
		{"not promoted", func(c *cluster) { c.shard.Replicas[2].Learner = true }, "2 voters are alive"},
		{"old replica remains", func(c *cluster) { c.addLearner("active", 0) }, "moving"},
		{"stopped", func(c *cluster) { c.shard.Stopped = "corrupt" }, "corrupt"},
		{"silent", func(c *cluster) { c.shard.Replicas[2].Silent = true }, "behind"},
		{"copying", func(c *cluster) { c.shard.Replicas[2].Copying = true }, "behind"},
		{"lagging", func(c *cluster) { c.shard.Replicas[2].Lag++ }, "behind"},
		{"lagging standby", func(c *cluster) { c.addLearner("standby", MaxLag+1) }, "behind"},
	} {
		c := newCluster()
		tt.change(c)
		err := Check(c.Status, c.want)
		switch {
		case err == nil && tt.reason != "":
			t.Errorf("%s: settled, want %q", tt.name, tt.reason)
		case err != nil && (tt.reason == "" || !strings.Contains(err.Error(), tt.reason)):
			t.Errorf("%s: got %q, want %q", tt.name, err, tt.reason)
		}
	}
}
