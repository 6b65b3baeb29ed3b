package main

import (
	"slices"
	"testing"
	"time"

	"github.com/covey-mail/covey/bench"
	"github.com/covey-mail/covey/internal/admin/settled"
	"github.com/covey-mail/covey/node/admin"
)

// three is a cluster of three nodes and two shards that lacks nothing.
func three() *admin.Status {
	replicas := []admin.Replica{{Node: "a"}, {Node: "b"}, {Node: "c", Lag: settled.MaxLag}}
	s := &admin.Status{}
	for _, id := range []string{"a", "b", "c"} {
		s.Peers = append(s.Peers, admin.Peer{Node: id, State: "alive"})
	}
	s.Shards = []admin.Shard{
		{ID: 0, Leader: "b", Wanted: []string{"a", "b"}, Replicas: slices.Clone(replicas)},
		{ID: 1, Leader: "a", Wanted: []string{"a", "b", "c"}, Replicas: slices.Clone(replicas)},
		{ID: 2, Leader: "b", Wanted: []string{"a", "b", "c"}, Replicas: slices.Clone(replicas)},
	}
	s.Shards[0].Replicas[2].Learner = true
	return s
}

func TestWholeCluster(t *testing.T) {
	if reason := unhealthy(three(), 3, 3); reason != "" {
		t.Errorf("lacks %q", reason)
	}
	for name, spoil := range map[string]func(*admin.Status){
		"node missing":     func(s *admin.Status) { s.Peers = s.Peers[:2] },
		"node suspect":     func(s *admin.Status) { s.Peers[1].State = "suspect" },
		"no leader":        func(s *admin.Status) { s.Shards[2].Leader = "" },
		"stopped":          func(s *admin.Status) { s.Shards[2].Stopped = "why" },
		"too few replicas": func(s *admin.Status) { s.Shards[1].Replicas = s.Shards[1].Replicas[:2] },
		"learner":          func(s *admin.Status) { s.Shards[1].Replicas[0].Learner = true },
		"no directory":     func(s *admin.Status) { s.Shards[0].Replicas = s.Shards[0].Replicas[:2] },
		"lag":              func(s *admin.Status) { s.Shards[2].Replicas[2].Lag = settled.MaxLag + 1 },
		"silent":           func(s *admin.Status) { s.Shards[2].Replicas[2].Silent = true },
		"copying":          func(s *admin.Status) { s.Shards[2].Replicas[2].Copying = true },
	} {
		s := three()
		spoil(s)
		if unhealthy(s, 3, 3) == "" {
			t.Errorf("%s: called whole", name)
		}
	}
	if unhealthy(three(), 3, 1) == "" {
		t.Error("three replicas where one is wanted")
	}
	s := three()
	if reason := uneven(s, 3); reason != "" {
		t.Errorf("two shards for three nodes: %q", reason)
	}
	s.Shards = append(s.Shards, admin.Shard{ID: 3, Leader: "b", Replicas: s.Shards[2].Replicas})
	if uneven(s, 3) == "" {
		t.Error("two nodes lead all of three shards")
	}
}

func TestPercentile(t *testing.T) {
	values := []float64{4, 1, 3, 2}
	for q, want := range map[float64]float64{0: 1, 0.25: 1, 0.5: 2, 0.51: 3, 0.99: 4, 1: 4} {
		if got := percentile(values, q); got != want {
			t.Errorf("%v of 1 to 4: %v, want %v", q, got, want)
		}
	}
	hundred := make([]float64, 100)
	for i := range hundred {
		hundred[i] = float64(i + 1)
	}
	if got := percentile(hundred, 0.99); got != 99 {
		t.Errorf("p99 of 1 to 100: %v", got)
	}
	if percentile(nil, 0.5) != 0 {
		t.Error("of nothing")
	}
}

func TestDeathInALog(t *testing.T) {
	const log = `time=2026-01-02T03:04:05.100Z level=INFO msg="member changed" member=n2 state=dead gossip=x
time=2026-01-02T03:04:06.100Z level=INFO msg="message taken" member=n2 state=dead
time=2026-01-02T03:04:06.200Z level=INFO msg="member changed" component=gossip member=n2 state=suspect
time=2026-01-02T03:04:06.300Z level=INFO msg="member changed" component=gossip member=n22 state=dead
time=2026-01-02T03:04:08.400Z level=INFO msg="member changed" component=gossip member=n2 state=dead
time=2026-01-02T03:04:09.400Z level=INFO msg="member changed" component=gossip member=n2 state=dead
`
	at, ok := declaredDeadAt(log, "n2", time.Date(2026, 1, 2, 3, 4, 6, 0, time.UTC))
	if want := time.Date(2026, 1, 2, 3, 4, 8, 400e6, time.UTC); !ok || !at.Equal(want) {
		t.Errorf("got %v, %v; want %v", at, ok, want)
	}
	if _, ok := declaredDeadAt(log, "n3", time.Time{}); ok {
		t.Error("a death of nobody")
	}
}

func TestFailuresOfARestart(t *testing.T) {
	rt := &restartTest{}
	kinds := map[*int64]string{&rt.inside: "inside", &rt.between: "between", &rt.deferred: "refused"}
	for what, want := range map[string]string{
		"MAIL: 421 4.3.2 going away":                     "between",
		"greeting: 421 4.3.2 going away":                 "between",
		"MAIL: the server closed the connection":         "between",
		"connect: connection refused":                    "between",
		"RSET: 421 4.3.2 going away":                     "between",
		"RCPT: 421 4.3.2 going away":                     "inside",
		"end of DATA: 421 4.3.2 going away":              "inside",
		"end of DATA: the server closed the connection":  "inside",
		"end of DATA: timeout":                           "inside",
		"send message: the server reset the connection":  "inside",
		"RCPT: 451 4.3.0 try again":                      "refused",
		"end of DATA: 451 4.3.0 try again":               "refused",
		"end of DATA: 554 5.0.0 we do not want messages": "inside",
	} {
		if got := kinds[rt.counter(what)]; got != want {
			t.Errorf("%q is %s, want %s", what, got, want)
		}
	}
}

func TestFailuresAreNamed(t *testing.T) {
	f := make(failures)
	if got := f.String(); got != "none failed" {
		t.Error(got)
	}
	for range 2 {
		f.add(&bench.Result{Failures: []bench.FailureClass{{What: "b", Count: 1}, {What: "a", Count: 1}, {What: "c", Count: 3}, {What: "d", Count: 1}, {What: "e", Count: 1}}})
	}
	if got, want := f.String(), "6 × c; 2 × a; 2 × b; 2 × d"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
