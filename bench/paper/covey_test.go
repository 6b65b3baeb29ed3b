package paper

import (
	"slices"
	"testing"
)

func TestUnsettled(t *testing.T) {
	const (
		nodes  = `[{"node":"a","state":"alive"},{"node":"b","state":"alive"}]`
		onA    = `{"leader":"a","wanted":["a"],"replicas":[{"node":"a"}]}`
		onB    = `{"leader":"b","wanted":["b"],"replicas":[{"node":"b"}]}`
		moving = `{"id":2,"leader":"b","wanted":["b"],"replicas":[{"node":"a"},{"node":"b"}]}`
	)
	for shards, want := range map[string]string{
		onA + "," + onA + "," + onB:    "",
		onA + "," + onA + "," + onA:    "a node leads 3 of 3 shards",
		onA + "," + onA + "," + moving: "shard 2: its voters are [a b], want [b]",
		onA:                            "no shards",
	} {
		status := `{"nodes":` + nodes + `,"shards":[` + shards + `]}`
		if got, err := unbalancedReason([]byte(status), 2); err != nil || got != want {
			t.Errorf("%s: %q, %v, want %q", status, got, err, want)
		}
	}
}

func TestOwners(t *testing.T) {
	const list = `[{"address":"s0000000@example.org","host":"node2.example.org"},{"address":"s0000001@example.org","host":"node1.example.org"},{"address":"postmaster@example.org","host":""}]`
	if got, err := parseOwners([]byte(list), 2, 2); err != nil || !slices.Equal(got, []int{1, 0}) {
		t.Errorf("%v, %v", got, err)
	}
	for name, list := range map[string]string{
		"a user less": `[{"address":"s0000000@example.org","host":"node2.example.org"}]`,
		"no leader":   `[{"address":"s0000000@example.org","host":"node2.example.org"},{"address":"s0000001@example.org","host":""}]`,
		"no list":     `{}`,
	} {
		if got, err := parseOwners([]byte(list), 2, 2); err == nil {
			t.Errorf("%s: %v", name, got)
		}
	}
}
