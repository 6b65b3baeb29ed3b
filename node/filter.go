package node

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery/filter"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/storage"
)

// repliesEvery is how often it is looked whether shards that this node leads owe vacation replies.
const repliesEvery = time.Second

// filters reports whether every node of the cluster understands filters and vacation replies.
func (n *Node) filters() bool { return n.engine.directory.Level() >= directory.LevelFilters }

// newSorter returns what applies filters to new mail for the shards that this node leads.
func (n *Node) newSorter() *filter.Sorter {
	local := func(id covey.ShardID) (storage.Reader, error) { return n.engine.shards.Local(id) } // which are not there yet
	perKind := func() bool { return n.engine.directory.Level() >= directory.LevelRecordLimits }
	return filter.NewSorter(filter.SorterConfig{Local: local, Supported: n.filters, LimitPerKind: perKind, Logger: n.cfg.Logger})
}

// makeReplier makes what sends vacation replies.
func (n *Node) makeReplier() {
	e := &n.engine
	n.replier = filter.NewReplier(filter.ReplierConfig{
		Local: e.shards.Local, Mailboxes: e.mailboxes, Directory: e.directory, Send: n.delivery.Answer, Hostname: n.cfg.Node.Hostname, Logger: n.cfg.Logger,
	})
	n.metrics.MustRegister(n.replier.Collectors()...)
}

// runReplier runs it until ctx ends.
func (n *Node) runReplier(ctx context.Context) {
	tick := time.NewTicker(repliesEvery)
	defer tick.Stop()
	n.replier.Run(ctx, tick.C)
}
