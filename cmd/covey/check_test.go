package main

import (
	"context"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/doctor"
)

// answers is a node that knows only how its replicas compare.
func answers(t *testing.T, list []admin.Comparison) (dir string) {
	t.Helper()
	dir = t.TempDir()
	l, err := net.Listen("unix", filepath.Join(dir, admin.SocketName))
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	admin.Handle(mux, admin.Compare, func(context.Context, admin.Empty) ([]admin.Comparison, error) { return list, nil })
	admin.Handle(mux, admin.CompareContents, func(context.Context, admin.Empty) ([]admin.Comparison, error) { return list, nil })
	s := &http.Server{Handler: mux}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = s.Serve(l) // until Close
	}()
	t.Cleanup(func() {
		s.Close()
		<-done
	})
	return dir
}

func TestCheckCluster(t *testing.T) {
	t.Parallel()
	alike := []admin.Comparison{
		{Shard: 0, Index: 7, Replicas: []admin.ComparedReplica{{Node: "a1", Hash: "00ff"}}},
		{Shard: 1, Index: 9, Replicas: []admin.ComparedReplica{{Node: "a1", Hash: "0102"}, {Node: "a2", Error: "no link"}}},
	}
	dir := answers(t, alike)
	want := "SHARD  INDEX  NODE  HASH  STATE\n" +
		"0      7      a1    00ff  only replica\n" +
		"1      9      a1    0102  ok\n" +
		"1      9      a2    -     not compared: no link\n"
	r := covey(t, "", "check", "--cluster", "--data", dir)
	if d := cmp.Diff(want, r.out); d != "" || r.code != 1 {
		t.Errorf("status %d, want 1; -want +got:\n%s", r.code, d)
	}
	alike[1].Replicas[1] = admin.ComparedReplica{Node: "a2", Hash: "0102"}
	dir = answers(t, alike)
	if d := cmp.Diff(alike, decoded[[]admin.Comparison](t, "", "check", "--cluster", "--data", dir)); d != "" {
		t.Errorf("JSON (-want +got):\n%s", d)
	}
	dir = answers(t, append(alike, admin.Comparison{Shard: 2, Index: 8, Differ: true, Replicas: []admin.ComparedReplica{
		{Node: "a1", Hash: "0a"}, {Node: "a2", Hash: "0b", Differs: true}, {Node: "a3", Hash: "0a"},
	}}))
	for _, args := range [][]string{{}, {"--json"}} {
		r := covey(t, "", append([]string{"check", "--cluster", "--data", dir}, args...)...)
		if r.code != 1 || !strings.Contains(r.err, "1 shard differ") || len(args) == 0 && !strings.Contains(r.out, "2      8      a2    0b    DIFFERS\n") {
			t.Errorf("%v: status %d, %s\n%s", args, r.code, r.err, r.out)
		}
	}
	if err := fails(t, "", "check", "--cluster", "--data", t.TempDir()); !strings.Contains(err, "no node is running") {
		t.Errorf("without a node: %s", err)
	}
}

func TestIncompleteCheckIsNotCorruption(t *testing.T) {
	t.Parallel()
	res := admin.CheckResult{Problems: []string{"shard 1: not checked"}, Incomplete: 1}
	if err := checkError(res); err == nil || strings.Contains(err.Error(), "corruption") {
		t.Errorf("a busy shard: %v", err)
	}
	res.Problems = append(res.Problems, "shard 2: body 7 is missing")
	if err := checkError(res); err == nil || !strings.Contains(err.Error(), "1 problem found") {
		t.Errorf("a busy and a corrupt shard: %v", err)
	}
}

func TestDifferingReplicasInStatus(t *testing.T) {
	t.Parallel()
	if state := doctor.ShardState(admin.Shard{ID: 3, Leader: "a1", Differ: []string{"a2", "a3"}}); !strings.Contains(state, "DIFFER on a2, a3") {
		t.Errorf("state is %q", state)
	}
}
