package main

import (
	"testing"

	"github.com/covey-mail/covey/node/admin"
)

func TestReplicaListShowsCopyProgress(t *testing.T) {
	t.Parallel()
	for want, p := range map[string]admin.CopyProgress{
		"n (copying)":                                   {},
		"n (copying: 25% of 4.0 GiB)":                   {Sent: 1 << 30, Size: 4 << 30},
		"n (copying: 25% of 4.0 GiB, about 1h30m left)": {Sent: 1 << 30, Size: 4 << 30, Remaining: 5400},
	} {
		if got := replicaList(admin.Shard{Replicas: []admin.Replica{{Node: "n", Copying: true, Copy: p}}}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
