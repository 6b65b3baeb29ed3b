package main

import (
	"errors"
	"testing"

	"github.com/covey-mail/covey/node/admin"
)

func TestEveryUpgradedNodeMustBeCompared(t *testing.T) {
	type replicas = []admin.ComparedReplica
	ok := func(node, digest string) admin.ComparedReplica {
		return admin.ComparedReplica{Node: node, Hash: digest, State: admin.ContentsOK}
	}
	skipped := func(node string) admin.ComparedReplica {
		return admin.ComparedReplica{Node: node, Skipped: true, State: admin.ContentsNotCompared}
	}
	for _, tt := range []struct {
		name          string
		replicas      replicas
		old           []string
		fails, differ bool
	}{
		{name: "equal", replicas: replicas{ok("a", "1"), ok("b", "1"), ok("c", "1")}},
		{name: "one old node", replicas: replicas{ok("a", "1"), ok("b", "1"), skipped("c")}, old: []string{"c"}},
		{name: "one new node", replicas: replicas{skipped("a"), skipped("b"), skipped("c")}, old: []string{"b", "c"}},
		{name: "old node passes", replicas: replicas{ok("a", "1"), ok("b", "1"), ok("c", "1")}, old: []string{"c"}, fails: true},
		{name: "new node skipped", replicas: replicas{ok("a", "1"), ok("b", "1"), skipped("c")}, fails: true},
		{name: "node missing", replicas: replicas{ok("a", "1"), ok("b", "1")}, fails: true},
		{name: "difference and a skipped node", replicas: replicas{skipped("a"), ok("b", "1"), ok("c", "2")}, fails: true, differ: true},
	} {
		err := checkComparisons([]admin.Comparison{{Replicas: tt.replicas}, {Shard: 1, Replicas: tt.replicas}}, 3, tt.old)
		if (err != nil) != tt.fails || errors.Is(err, errContentsDiffer) != tt.differ {
			t.Errorf("%s: got %v", tt.name, err)
		}
	}
}

func TestJSONIsFoundAmongMessages(t *testing.T) {
	var run struct{ ID string }
	err := jsonIn("reading mail: 1 of 2\n{\n  \"id\": \"a\"\n}\ncovey: failed\n").Decode(&run)
	if err != nil || run.ID != "a" {
		t.Errorf("got %+v, error %v", run, err)
	}
}
