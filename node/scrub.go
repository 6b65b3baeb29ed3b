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

// runScrubber scrubs, and saves the position. A pass over a large store takes a week or more, so a
// node that started over after every restart might never read its newer mail.
func (n *Node) runScrubber(ctx context.Context) {
	s := n.engine.scrubber
	var saved storage.ScrubPosition
	if err := n.readStateFile(scrubName, &saved); err != nil {
		n.log.Warn("cannot load the position of the scrubber: starting a new pass", "err", err)
	} else {
		s.Resume(saved)
	}
	n.background.Go(func() {
		n.saveStateFile(ctx, scrubName, saveScrubInterval, func() ([]byte, error) { return json.Marshal(s.Position()) })
	})
	s.Run(ctx)
}
