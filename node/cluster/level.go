package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// raiseLevel raises the cluster level to the highest that all members support, if this node leads
// the directory.
func (n *Member) raiseLevel(ctx context.Context) {
	if leader, _ := n.table.Known(covey.DirectoryShard); leader != n.folder.ID || n.directory.Level() >= directory.Level {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	err := n.directory.RaiseLevel(ctx)
	if err != nil && !errors.Is(err, covey.Unavailable) && ctx.Err() == nil {
		n.log.Warn("could not raise the cluster level", "err", err)
	}
}
