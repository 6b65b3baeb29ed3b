package main

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

func TestShardRows(t *testing.T) {
	t.Parallel()
	const a, b, c, d = "000000000000000a", "000000000000000b", "000000000000000c", "000000000000000d"
	of := func(nodes ...string) (list []admin.Replica) {
		for _, n := range nodes {
			list = append(list, admin.Replica{Node: n})
		}
		return list
	}
	silent := of(a, b, c)
	silent[2] = admin.Replica{Node: c, Lag: 7, Silent: true}
	late := of(a, b, c)
	at := time.Date(2026, 1, 2, 15, 4, 5, 0, time.Local)
	late[1] = admin.Replica{Node: b, Lag: 70, Behind: &at}
	for _, tt := range []struct {
		name            string
		shard           admin.Shard
		lag, state, all string
	}{
		{"as it should be", admin.Shard{Leader: a, Wanted: []string{c, b, a}, Replicas: of(a, b, c)}, "0", "ok", a + " " + b + " " + c},
		{"one is silent", admin.Shard{Leader: a, Wanted: []string{a, b, c}, Replicas: silent}, "7", "degraded", a + " " + b + " " + c + " (not responding)"},
		{"one is behind", admin.Shard{Leader: a, Wanted: []string{a, b, c}, Replicas: late}, "70", "degraded", a + " " + b + " (behind since 2026-01-02 15:04:05) " + c},
		{"one comes", admin.Shard{Leader: a, Wanted: []string{a, b, d}, Replicas: append(of(a, b, c), admin.Replica{Node: d, Learner: true, Copying: true, Lag: 9})},
			"9", "moving", a + " " + b + " " + c + " " + d + " (learner, copying)"},
		{"one is awaited", admin.Shard{Leader: a, Wanted: []string{a, b, d}, Replicas: append(of(a, b), admin.Replica{Node: d, Learner: true, Silent: true, Lag: 9})},
			"9", "degraded", a + " " + b + " " + d + " (learner, not responding)"},
		{"a learner stays", admin.Shard{Leader: a, Wanted: []string{a}, Replicas: append(of(a), admin.Replica{Node: d, Learner: true})}, "0", "ok", a + " " + d + " (learner)"},
		{"no leader", admin.Shard{Wanted: []string{a}}, "0", "no leader", ""},
		{"stopped", admin.Shard{Leader: a, Stopped: "broken", Replicas: of(a)}, "0", "stopped: broken", a},
	} {
		row := shardRows([]admin.Shard{tt.shard})[0]
		if d := cmp.Diff([]string{tt.lag, tt.state, tt.all}, []string{row[5], row[8], row[9]}); d != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, d)
		}
	}
}

// When the disk became full is another moment than when the node started.
func TestStateText(t *testing.T) {
	t.Parallel()
	started := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	full := started.Add(time.Hour)
	for _, tt := range []struct {
		s    admin.Status
		want string
	}{
		{admin.Status{Ready: true}, "ready since 2026-01-02T03:04:05Z"},
		{admin.Status{Reason: "alone"}, "not ready (alone), started 2026-01-02T03:04:05Z"},
		{admin.Status{Ready: true, DiskFull: true, DiskFullSince: &full}, "disk full since 2026-01-02T04:04:05Z: "},
		{admin.Status{Ready: true, DiskFull: true}, "disk full since before the start at 2026-01-02T03:04:05Z: "},
	} {
		tt.s.Started = started
		if got := stateText(tt.s); !strings.HasPrefix(got, tt.want) {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
}

func TestVerdict(t *testing.T) {
	t.Parallel()
	good := admin.Shard{Leader: "a", Wanted: []string{"a"}, Replicas: []admin.Replica{{Node: "a"}}}
	for want, change := range map[string]func(*admin.Status){
		"Healthy: 2 nodes up, all shards available":                  func(s *admin.Status) { s.Shards[1].Wanted = []string{"b"} }, // a move is routine
		"NEEDS ATTENTION: this node is not ready":                    func(s *admin.Status) { s.Ready = false },
		"NEEDS ATTENTION: node mx1 is out of disk space":             func(s *admin.Status) { s.Peers[0].DiskFull = true },
		"NEEDS ATTENTION: node b has left (it was shut down)":        func(s *admin.Status) { s.Peers[1].State = "left" },
		"NEEDS ATTENTION: node b is in an unknown state":             func(s *admin.Status) { s.Peers[1].State = "unknown" },
		"NEEDS ATTENTION: 1 shard with a stopped replica":            func(s *admin.Status) { s.Shards[1].Stopped = "disk error" },
		"NEEDS ATTENTION: 1 shard with replicas that differ":         func(s *admin.Status) { s.Shards[1].Differ = []string{"b"} },
		"NEEDS ATTENTION: 1 shard being restored":                    func(s *admin.Status) { s.Shards[1].Restoring = []string{"b"} },
		"NEEDS ATTENTION: 1 shard with an unresponsive leader":       func(s *admin.Status) { s.Shards[1].Unverified = true },
		"NEEDS ATTENTION: 1 shard degraded":                          func(s *admin.Status) { s.Shards[1].Replicas = []admin.Replica{{Node: "a", Silent: true}} },
		"NEEDS ATTENTION: account database lookups are failing":      func(s *admin.Status) { s.AccountsProblem = "timeout" },
		"NEEDS ATTENTION: 1 warning below":                           func(s *admin.Status) { s.Problems = []string{"clocks differ"} },
		"NEEDS ATTENTION: node b is dead; 2 shards without a leader": func(s *admin.Status) { s.Peers[1].State, s.Shards = "dead", make([]admin.Shard, 2) },
		"NEEDS ATTENTION: node mx1 (01234567) is dead": func(s *admin.Status) {
			s.Peers[1] = admin.Peer{Node: "0123456789abcdef", Hostname: "mx1", State: "dead"}
		},
		"NEEDS ATTENTION: this node was removed from the cluster, so the details below are out of date": func(s *admin.Status) {
			s.Ready, s.Reason, s.Shards[1].Unverified = false, control.ErrRemoved.Error(), true
		},
	} {
		s := admin.Status{
			Ready: true, Shards: []admin.Shard{good, good},
			Peers: []admin.Peer{{Node: "a", Hostname: "mx1", State: "alive"}, {Node: "b", State: "alive"}},
		}
		change(&s)
		if got := verdict(s); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestStatusStartsWithVerdict(t *testing.T) {
	t.Parallel()
	if got, want := ok(t, "", "status", "--data", serve(t)), "Healthy: 1 node up, all shards available\n"; !strings.HasPrefix(got, want) {
		t.Errorf("got\n%s\nwant it to start with %q", got, want)
	}
}
