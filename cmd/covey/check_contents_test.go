package main

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/node/admin"
)

func TestCheckContents(t *testing.T) {
	t.Parallel()
	type replicas = []admin.ComparedReplica
	good := admin.ComparedReplica{Node: "a1", Hash: "0a"}
	bad := admin.ComparedReplica{Node: "a2", Hostname: "mail2", Hash: "0b", Differs: true, DiffersIn: "accounts"}
	for _, tt := range []struct {
		result   admin.Comparison
		code     int
		out, err string
	}{
		{admin.Comparison{Replicas: replicas{good, good}}, 0, "All replicas have equal contents.", ""},
		{admin.Comparison{Replicas: replicas{good}}, 0, "nothing to compare", ""},
		{admin.Comparison{Replicas: replicas{good, good, {Error: "older", Skipped: true}}}, 0, "1 replica not compared because", ""},
		{admin.Comparison{Replicas: replicas{good, good, {Error: "disk full"}}}, 1, "disk full", "fix the cause"},
		{admin.Comparison{Replicas: replicas{good, good, {Node: "a3", Error: "malformed"}}}, 1, "malformed", "node a3 cannot read its data, run covey check"},
		{admin.Comparison{Differ: true, Replicas: replicas{good, good, bad}}, 1, "DIFFERS", "Stop it now"},
		{admin.Comparison{Replicas: replicas{good, good, {Error: "older", Skipped: true}}}, 0, "not compared: older", ""},
		{admin.Comparison{Replicas: replicas{good, good, {Error: "no link"}}}, 1, "not compared: no link", "were not compared"},
		{admin.Comparison{Differ: true, Replicas: replicas{good, good, bad}}, 1, "DIFFERS in accounts", "Node a2 (mail2) differs from the majority in the directory"},
		{admin.Comparison{Shard: 1, Differ: true, Replicas: replicas{good, good, bad}}, 1, "DIFFERS", "covey node replace a2 NEW"},
		{admin.Comparison{Differ: true, NoMajority: true, Replicas: replicas{bad, bad}}, 1, "DIFFERS", "cannot tell which"},
	} {
		args := []string{"check", "--cluster", "--contents", "--data", answers(t, []admin.Comparison{tt.result})}
		r := covey(t, "", args...)
		if r.code != tt.code || !strings.Contains(r.out, tt.out) || !strings.Contains(r.err, tt.err) {
			t.Errorf("got %+v, want %+v", r, tt)
		}
		if equal := "equal contents"; strings.Contains(r.out, equal) != strings.Contains(tt.out, equal) {
			t.Errorf("wrong verdict for %+v: %s", tt.result, r.out)
		}
		if r := covey(t, "", append(args, "--json")...); r.code != tt.code || !strings.HasPrefix(r.out, "[") {
			t.Errorf("--json: got %+v, want a list and status %d", r, tt.code)
		}
	}
	if r := covey(t, "", "check", "--contents"); r.code == 0 || !strings.Contains(r.err, "requires --cluster") {
		t.Errorf("without --cluster: %+v", r)
	}
}
