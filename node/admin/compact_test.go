package admin

import "testing"

func TestCompactionSummary(t *testing.T) {
	for want, n := range map[string]NodeCompaction{
		"idle":              {State: CompactIdle},
		"done (erase)":      {State: CompactDone, Erase: true},
		"running: starting": {State: CompactRunning},
		"running: compressing the log (0 of 1 segment)":   {State: CompactRunning, Step: "compress", Total: 1},
		"erasing: waiting for replicas to catch up":       {State: CompactRunning, Erase: true, Step: "catch up"},
		"erasing: rewriting the log (0 of 2 segments)":    {State: CompactRunning, Erase: true, Step: "erase", Total: 2},
		"erasing: rewriting the databases (1 of 3 files)": {State: CompactRunning, Erase: true, Step: "erase files", Done: 1, Total: 3},
	} {
		if got := n.Summary(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
