package control

import (
	"strings"
	"testing"
	"time"
)

func TestClockNotes(t *testing.T) {
	for _, tt := range []struct {
		ahead map[string]time.Duration
		want  string
	}{
		{nil, ""},
		{map[string]time.Duration{"a": 29 * time.Second, "b": -time.Second}, ""},
		{map[string]time.Duration{"a": time.Hour + time.Millisecond}, "the clock of node a is 1h0m0s ahead of this node's"},
		{map[string]time.Duration{"a": 0, "b": -time.Minute}, "the clock of node b is 1m0s behind this node's"},
		{map[string]time.Duration{"a": -time.Hour, "b": -time.Hour}, "the clock of this node differs from all others by 1h0m0s"},
	} {
		if got := strings.Join(clockNotes(tt.ahead), "|"); !strings.HasPrefix(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%v: %q, want %q", tt.ahead, got, tt.want)
		}
	}
}
