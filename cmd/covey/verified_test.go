package main

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/doctor"
)

func TestCheckFailsUnlessAllWereCompared(t *testing.T) {
	t.Parallel()
	alike := admin.Comparison{Replicas: []admin.ComparedReplica{{Hash: "1"}, {Hash: "1"}}}
	if err := comparisonError([]admin.Comparison{alike}); err != nil {
		t.Error(err)
	}
	for _, incomplete := range []admin.Comparison{{Replicas: []admin.ComparedReplica{{Hash: "1"}, {Error: "no link"}}}, {}} {
		if err := comparisonError([]admin.Comparison{alike, incomplete}); err == nil || !strings.Contains(err.Error(), "not compared") {
			t.Errorf("%+v: %v, want an error", incomplete, err)
		}
	}
}

func TestShardIsOKOnlyIfVerified(t *testing.T) {
	t.Parallel()
	for want, sh := range map[string]admin.Shard{
		"ok":                                  {Leader: "a"},
		"no leader: waiting for b, c":         {Waiting: []string{"b", "c"}},
		"restoring on b":                      {Leader: "a", Restoring: []string{"b"}},
		"unknown: the leader did not respond": {Leader: "a", Unverified: true},
		"degraded":                            {Leader: "a", Replicas: []admin.Replica{{Node: "b", Copying: true}}},
	} {
		if got := doctor.ShardState(sh); got != want {
			t.Errorf("%+v: %q, want %q", sh, got, want)
		}
	}
}
