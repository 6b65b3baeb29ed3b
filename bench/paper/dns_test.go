package paper

import (
	"slices"
	"testing"
)

// Even sixteen nodes fit into one answer, each time beginning with the next.
func TestNames(t *testing.T) {
	n, err := startDNS("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer n.close()
	names := newResolver(n.server.PacketConn.LocalAddr().String())
	defer names.close()
	if _, err := names.lookUp(t.Context()); err == nil {
		t.Error("a name without nodes has an address")
	}
	var nodes []string
	for i := range 16 {
		nodes = append(nodes, nodeIP(i))
	}
	n.set(nodes)
	for i := range 17 {
		i %= len(nodes)
		want := slices.Concat(nodes[i:], nodes[:i])
		if got, err := names.lookUp(t.Context()); err != nil || !slices.Equal(got, want) {
			t.Fatalf("answer %d: %v, %v; want %v", i, got, err, want)
		}
	}
}
