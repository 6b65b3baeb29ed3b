package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

type clusterRenewCmd struct {
	dataFlags
	HoldOutbound bool `help:"Also hold outbound mail, which may have been sent since the snapshot, until covey queue release --all."`
	Yes          bool `help:"Do not ask for confirmation."`
}

// Run renews every UIDVALIDITY now, or at the next start if the node is stopped.
func (c *clusterRenewCmd) Run(ctx context.Context, io stdio) error {
	dir, err := c.dir()
	if err != nil {
		return err
	}
	if !c.Yes && hasNode(dir) {
		if err := io.confirm(ctx, "Every folder in the cluster gets a new UIDVALIDITY. "+cacheWarning); err != nil {
			return fmt.Errorf("%w; nothing was changed (--yes skips this question)", err)
		}
	}
	req := admin.RenewRequest{Hold: c.HoldOutbound}
	if err := node.RequestRenewal(dir, req); !errors.Is(err, node.ErrLocked) {
		keepOwner(io, dir)
		return done(io, c.dataFlags, err, "UIDVALIDITY will be renewed before the node serves any mail. Start it with: "+c.source().startHint(dir))
	}
	if _, err := call(ctx, c.dataFlags, ops.ClusterRenew, req); err != nil {
		return err
	}
	if err := c.awaitRenewal(ctx, io, "", 30*time.Second); err != nil {
		return err
	}
	io.warn("POP3 clients may skip mail that arrived between the restore and now; next time, run this command before starting the node")
	return done(io, c.dataFlags, nil, "UIDVALIDITY renewed in all folders; POP3 UIDLs are unchanged")
}
