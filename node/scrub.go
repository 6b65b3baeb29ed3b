package node

import (
	"context"
	"encoding/json"
	"time"

	"github.com/covey-mail/covey/storage"
)

const (
	scrubName = "scrub.json"

	// saveScrubInterval limits how much scrubbing is repeated after a crash.
	saveScrubInterval = 10 * time.Minute
)

// loadScrubPosition lets the scrubber resume the pass that a restart interrupted.
func (n *Node) loadScrubPosition() {
	s := n.engine.scrubber
	var saved storage.ScrubPosition
	if err := n.readStateFile(scrubName, &saved); err != nil {
		n.log.Warn("cannot load the position of the scrubber: starting a new pass", "err", err)
	} else {
		s.Resume(saved)
	}
}

func (n *Node) saveScrubPosition(ctx context.Context, tick <-chan time.Time) {
	n.saveStateFile(ctx, scrubName, tick, func() ([]byte, error) { return json.Marshal(n.engine.scrubber.Position()) })
}
