package peer

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey"
)

// A node that has not loaded its members yet lets nobody in, but does not claim that
// the caller is not a member.
func TestPendingMember(t *testing.T) {
	r := newRoster()
	b := start(t, 2, r)
	b.SetPending(func(id covey.NodeID) bool { return id == 98 })
	for id, want := range map[covey.NodeID]covey.Kind{98: covey.Unavailable, 99: covey.Denied} {
		n := outsider(t, r.clone(), func(c *Config) { c.Node, c.Key = id, testKey(id) })
		c, err := n.dialMember(t.Context(), 2, hello{class: control})
		if err == nil {
			n.release(c)
			t.Fatalf("node %d was let in", id)
		}
		if covey.KindOf(err) != want || strings.Contains(err.Error(), "not a member") != (want == covey.Denied) {
			t.Errorf("node %d: %v, want %v", id, err, want)
		}
	}
}
