package node

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery/filter"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/storage"
)

// repliesInterval is how often the shards that this node leads are checked for pending vacation
// replies.
const repliesInterval = time.Second

// filters reports whether every node in the cluster supports filters and vacation replies.
func (n *Node) filters() bool { return n.engine.directory.Level() >= directory.LevelFilters }

// newSorter returns the service that applies filters to new mail in the shards that this node
// leads.
func (n *Node) newSorter() *filter.Sorter {
	local := func(id covey.ShardID) (storage.Reader, error) { return n.engine.shards.Local(id) } // engine.shards is not set yet
	perKind := func() bool { return n.engine.directory.Level() >= directory.LevelRecordLimits }
	return filter.NewSorter(filter.SorterConfig{Local: local, Supported: n.filters, LimitPerKind: perKind, Logger: n.cfg.Logger})
}

// newReplier creates the service that sends vacation replies.
func (n *Node) newReplier() {
	e := &n.engine
	n.replier = filter.NewReplier(filter.ReplierConfig{
		Local: e.shards.Local, Mailboxes: e.mailboxes, Directory: e.directory, Send: n.delivery.Answer, Hostname: n.cfg.Node.Hostname, Logger: n.cfg.Logger,
	})
	n.metrics.MustRegister(n.replier.Collectors()...)
}

// runReplier runs that service until ctx is canceled.
func (n *Node) runReplier(ctx context.Context) {
	tick := time.NewTicker(repliesInterval)
	defer tick.Stop()
	n.replier.Run(ctx, tick.C)
}
