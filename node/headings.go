package node

import (
	"context"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/mailbox"
)

// describeInterval is how often the shards that this node leads are checked for messages without a
// heading.
const describeInterval = 2 * time.Second

// headings reports whether every node in the cluster supports message headings.
func (n *Node) headings() bool { return n.engine.directory.Level() >= directory.LevelHeadings }

// newDescriber creates the service that adds headings to messages stored by earlier releases.
func (n *Node) newDescriber() {
	n.describer = mailbox.NewDescriber(mailbox.DescriberConfig{Mailboxes: n.engine.mailboxes, Propose: n.proposeIn, Logger: n.cfg.Logger})
	n.metrics.MustRegister(n.describer.Collectors()...)
}

// runDescriber runs that service until ctx is canceled.
func (n *Node) runDescriber(ctx context.Context) {
	tick := time.NewTicker(describeInterval)
	defer tick.Stop()
	n.describer.Run(ctx, tick.C)
}
