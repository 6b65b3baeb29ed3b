package quorum

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
)

// status returns a healthy cluster of the nodes a to e, as a sees it. Each argument lists the voters of a
// shard, leader first, and its learners in upper case.
func status(shards ...string) admin.Status {
	s := admin.Status{Node: "a", Ready: true}
	for _, id := range "abcde" {
		s.Peers = append(s.Peers, admin.Peer{Node: string(id), State: "alive"})
	}
	for i, members := range shards {
		sh := admin.Shard{ID: covey.ShardID(i), Leader: members[:1], Commit: 100}
		for _, id := range members {
			node := strings.ToLower(string(id))
			sh.Replicas = append(sh.Replicas, admin.Replica{Node: node, Learner: node != string(id)})
		}
		s.Shards = append(s.Shards, sh)
	}
	return s
}

// blocked returns the nodes that cannot stop alone.
func blocked(v View) (nodes string) {
	for _, o := range v.Outages(nil) {
		nodes += strings.Join(o.Without, "")
	}
	return nodes
}

func TestAnyOneNode(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(s *admin.Status, r *admin.Replica, p *admin.Peer) // gets c and its replica of shard 1
		want   string
	}{
		{"healthy", func(*admin.Status, *admin.Replica, *admin.Peer) {}, ""},
		{"silent", func(_ *admin.Status, r *admin.Replica, _ *admin.Peer) { r.Silent = true }, "ab"},
		{"copying", func(_ *admin.Status, r *admin.Replica, _ *admin.Peer) { r.Copying = true }, "ab"},
		{"stopped", func(_ *admin.Status, r *admin.Replica, _ *admin.Peer) { r.Stopped = true }, "ab"},
		{"behind", func(_ *admin.Status, r *admin.Replica, _ *admin.Peer) { r.Behind = new(time.Now()) }, "ab"},
		{"lacks entries", func(_ *admin.Status, r *admin.Replica, _ *admin.Peer) { r.Lag = 1 }, "ab"},
		{"learner", func(_ *admin.Status, r *admin.Replica, _ *admin.Peer) { r.Learner = true }, "ab"},
		{"differs", func(s *admin.Status, _ *admin.Replica, _ *admin.Peer) { s.Shards[1].Differ = []string{"c"} }, "ab"},
		{"restoring", func(s *admin.Status, _ *admin.Replica, _ *admin.Peer) { s.Shards[1].Restoring = []string{"c"} }, "ab"},
		{"frozen", func(_ *admin.Status, _ *admin.Replica, p *admin.Peer) { p.Unresponsive = true }, "ab"},
		{"stopping", func(_ *admin.Status, _ *admin.Replica, p *admin.Peer) { p.NotReady = "stopping" }, "ab"},
		{"left", func(_ *admin.Status, _ *admin.Replica, p *admin.Peer) { p.State = "left" }, "ab"},
		{"dead", func(_ *admin.Status, _ *admin.Replica, p *admin.Peer) { p.State = "dead" }, "ab"},
		{"full disk", func(_ *admin.Status, _ *admin.Replica, p *admin.Peer) { p.DiskFull = true }, "ab"},
		{"removed but voting", func(_ *admin.Status, r *admin.Replica, _ *admin.Peer) { r.Node = "x" }, "ab"},
		{"responding node is stopping", func(s *admin.Status, _ *admin.Replica, _ *admin.Peer) { s.Ready = false }, "bc"},
		{"no leader", func(s *admin.Status, _ *admin.Replica, _ *admin.Peer) { s.Shards[1].Leader = "" }, "abcde"},
		{"leader does not respond", func(s *admin.Status, _ *admin.Replica, _ *admin.Peer) { s.Shards[1].Unverified = true }, "abcde"},
		{"all disks full", func(s *admin.Status, _ *admin.Replica, _ *admin.Peer) {
			for i := range s.Peers {
				s.Peers[i].DiskFull = true
			}
		}, ""},
	} {
		s := status("abcde", "abcD")
		tt.change(&s, &s.Shards[1].Replicas[2], &s.Peers[2])
		if got := blocked(View{Status: s}); got != tt.want {
			t.Errorf("%s: %q cannot stop, want %q", tt.name, got, tt.want)
		}
	}
}

func TestSecondSample(t *testing.T) {
	earlier := status("abc")
	s := status("abc")
	s.Shards[0].Commit = 110
	s.Peers[1].State = "dead" // but its leader hears it
	for lag, want := range map[uint64]string{10: "", 11: "ab"} {
		s.Shards[0].Replicas[2].Lag = lag
		if got := blocked(View{s, &earlier}); got != want {
			t.Errorf("lag %d: %q cannot stop, want %q", lag, got, want)
		}
	}
}

func TestNamedNodes(t *testing.T) {
	s := status("abcde", "abc", "cde", "ade")
	s.Shards[3].Replicas[2].Silent = true
	want := []Outage{{Without: []string{"c", "d"}, Shards: []covey.ShardID{2, 3}, Missing: []string{"e"}}}
	if diff := cmp.Diff(want, View{Status: s}.Outages([]string{"c", "d"})); diff != "" {
		t.Errorf("outages (-want +got):\n%s", diff)
	}
	if got := blocked(View{Status: status("aB", "aB")}); got != "a" {
		t.Errorf("in a pair, %q cannot stop, want the main node", got)
	}
}

func TestFind(t *testing.T) {
	s := admin.Status{Peers: []admin.Peer{
		{Node: "a1", Hostname: "one.example.org"}, {Node: "a2", Hostname: "two.example.org"}, {Node: "b3", Hostname: "two.example.org"}, {Node: "c4"},
	}}
	for name, want := range map[string]string{"a1": "a1", "B": "b3", "ONE": "a1", "two.example.org": "a2 b3", "a": "", "": "", "three": ""} {
		ids, err := Find(s, name)
		if got := strings.Join(ids, " "); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q and %v, want %q", name, got, err, want)
		}
	}
}
