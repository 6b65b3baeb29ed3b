package status

import (
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
)

func TestClockNotes(t *testing.T) {
	for _, tt := range []struct {
		ahead map[covey.NodeID]time.Duration
		want  string
	}{
		{nil, ""},
		{map[covey.NodeID]time.Duration{0xa: 29 * time.Second, 0xb: -time.Second}, ""},
		{map[covey.NodeID]time.Duration{0xa: time.Hour + time.Millisecond}, "the clock of node 000000000000000a is 1h0m0s ahead of this node's"},
		{map[covey.NodeID]time.Duration{0xa: 0, 0xb: -time.Minute}, "the clock of node 000000000000000b is 1m0s behind this node's"},
		{map[covey.NodeID]time.Duration{0xa: -time.Hour, 0xb: -time.Hour}, "the clock of this node differs from all others by 1h0m0s"},
	} {
		if got := strings.Join(clockNotes(tt.ahead), "|"); !strings.HasPrefix(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%v: %q, want %q", tt.ahead, got, tt.want)
		}
	}
}
