package node

import (
	"encoding/json"
	"os"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/storage"
)

// The node continues a saved pass, and saves its position when it stops.
func TestScrubPositionOutlivesTheNode(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	n := run(t, cfg)
	path := n.dataDir.Path(scrubName)
	servertest.WaitFor(t, "the first pass", func() bool { return scrubPasses(t, n) == 1 })
	want := storage.ScrubPosition{Began: time.Now().Add(-8 * 24 * time.Hour).UTC(), Next: 1, Last: 2}
	n.engine.scrubber.Resume(want)
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	var got storage.ScrubPosition
	text, err := os.ReadFile(path)
	if err != nil || json.Unmarshal(text, &got) != nil || got != want {
		t.Fatalf("%s has %s, %v; want %+v", scrubName, text, err, want)
	}
	// The saved pass began more than a week ago, so the next one follows immediately.
	n = run(t, cfg)
	servertest.WaitFor(t, "two passes", func() bool { return scrubPasses(t, n) == 2 })
}

func scrubPasses(t *testing.T, n *Node) float64 {
	t.Helper()
	families, err := n.metrics.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == "covey_scrub_passes_total" {
			return f.GetMetric()[0].GetCounter().GetValue()
		}
	}
	return 0
}
