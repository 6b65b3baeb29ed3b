package paper

import (
	"slices"
	"testing"
)

func TestUnsettled(t *testing.T) {
	for status, want := range map[string]string{
		`{"shards":[{"id":0,"leader":"a"},{"id":1,"leader":"a","wanted":["a"],"replicas":[{}]},{"id":2,"leader":"b","wanted":["b"],"replicas":[{}]}]}`:    "",
		`{"shards":[{"id":0,"leader":"a"},{"id":1,"leader":"a","wanted":["a"],"replicas":[{}]},{"id":2,"leader":"a","wanted":["a"],"replicas":[{}]}]}`:    "a node leads 3 of 3 shards",
		`{"shards":[{"id":0,"leader":"a"},{"id":1,"leader":"a","wanted":["a"],"replicas":[{}]},{"id":2,"leader":"b","wanted":["b"],"replicas":[{},{}]}]}`: `shard 2 has leader "b" and 2 of 1 replicas`,
		`{"shards":[{"id":0,"leader":"a"}]}`: "no shards",
	} {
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
