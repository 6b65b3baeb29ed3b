package node

import (
	"context"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/internal/restorehold"
	"github.com/covey-mail/covey/node/route"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A shard that has gone back in time would assign UIDs, and with them POP3 UIDLs, that clients have
// already seen. The directory lists the shards that must renew their UIDVALIDITY values first. Each
// shard's leader does that, and until then no node lets a session or a delivery use the shard.

const (
	renewPollInterval  = 20 * time.Millisecond // while waiting for a renewal
	renewRetryInterval = 200 * time.Millisecond
	renewStepTimeout   = 10 * time.Second // for one command
)

// mustRenew reports whether a shard is closed until its UIDVALIDITY values are renewed.
func (n *Node) mustRenew(id covey.ShardID) bool {
	// The first two are cleared only after the directory lists the shard, so they are read first.
	return n.recovering.Load() || n.renewal.Load() != nil || n.engine.directory.Renewing(id)
}

// admitToShard implements route.Config.Admit. It waits for a renewal, which is usually brief.
func (n *Node) admitToShard(ctx context.Context, id covey.ShardID) error {
	if n.engine.directory.Shards() == 0 { // mail would be stored without its filters
		return covey.Errorf(covey.Unavailable, "this node has no copy of the directory yet")
	}
	switch lost, restoring := n.engine.directory.Lost(id), transfer.ForLostShard(ctx); {
	case lost && restoring:
		return nil
	case lost:
		return covey.Errorf(covey.Unavailable, "shard %d is lost and has not been restored yet", id)
	case restoring: // the restore would overwrite new mail
		return covey.Errorf(covey.Unavailable, "shard %d is no longer lost", id)
	}
	for waited := time.Duration(0); n.mustRenew(id); waited += renewPollInterval {
		if waited >= route.Patience || !ctxtime.Sleep(ctx, renewPollInterval) {
			return covey.Errorf(covey.Unavailable, "shard %d is renewing its UIDVALIDITY values", id)
		}
	}
	return nil
}

// startRenewal starts the background work for renewals and recoveries, and waits briefly for the
// shards that this node leads, so that a node is normally usable as soon as it is ready.
func (n *Node) startRenewal(ctx context.Context) error {
	const timeout = 5 * time.Second
	n.startJobs(afterAll)
	for waited := time.Duration(0); waited < timeout && slices.ContainsFunc(n.ledShards(), n.mustRenew); waited += renewPollInterval {
		if !ctxtime.Sleep(ctx, renewPollInterval) {
			return ctx.Err()
		}
	}
	return nil
}

// runRenewal renews the shards that this node leads, whenever the directory asks for it.
func (n *Node) runRenewal(ctx context.Context) {
	changed := make(chan struct{}, 1)
	n.engine.directory.Watch(func(directory.Event) {
		select {
		case changed <- struct{}{}:
		default:
		}
	})
	var logged time.Time
	for {
		err := job.Try(ctx, func(ctx context.Context) error {
			if err := n.beginRequestedRenewal(ctx); err != nil {
				return err
			}
			return n.renewLedShards(ctx)
		})
		if err != nil && ctx.Err() == nil && time.Since(logged) >= time.Minute {
			logged = time.Now()
			n.log.Warn("cannot renew UIDVALIDITY yet; retrying", "err", err)
		}
		var retry <-chan time.Time
		if n.renewal.Load() != nil || len(n.engine.directory.RenewingShards()) > 0 {
			retry = time.After(renewRetryInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-retry:
		}
	}
}

// beginRequestedRenewal passes the request of RequestRenewal on to the directory.
func (n *Node) beginRequestedRenewal(ctx context.Context) error {
	r, dir := n.renewal.Load(), n.engine.directory
	if r == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, renewStepTimeout)
	defer cancel()
	if err := n.engine.host.ReadIndex(ctx, covey.DirectoryShard); err != nil {
		return err
	}
	if r.Hold {
		if err := dir.HoldOutbound(ctx, restorehold.FromSnapshot); err != nil {
			return err
		}
	}
	// Every restored node may have a request, and one renewal serves them all. An era that begins
	// in the future comes from a wrong clock.
	if since := dir.EraSince(); !since.After(r.Requested) || time.Until(since) > time.Minute {
		if err := dir.BeginRenewal(ctx); err != nil {
			return err
		}
	}
	if err := r.Finish(n.dataDir); err != nil {
		return err
	}
	n.renewal.Store(nil)
	return nil
}

func (n *Node) renewLedShards(ctx context.Context) (last error) {
	for _, id := range n.ledShards() {
		if era := n.engine.directory.EraID(); n.engine.directory.Renewing(id) {
			if err := n.renewShard(ctx, id, era); err != nil {
				last = err
			}
		}
	}
	return last
}

// renewShard renews all mailboxes of a shard. After an interruption it starts over, which is harmless
// because no client has seen the new values.
func (n *Node) renewShard(ctx context.Context, id covey.ShardID, era uint64) error {
	n.servers.endSessions(id) // a selected mailbox must not change its UIDVALIDITY
	mailboxes := 0
	for cmd := (storage.RenewValidity{}); ; {
		cmd.Time = time.Now()
		step, cancel := context.WithTimeout(ctx, renewStepTimeout)
		v, err := n.engine.host.Propose(step, id, storage.Encode(cmd))
		cancel()
		if err != nil {
			return err
		}
		res := v.(*storage.Result)
		if res.Err != nil {
			return res.Err
		}
		mailboxes += res.Renewed.Mailboxes
		if cmd.After = res.Renewed.Next; cmd.After == 0 {
			break
		}
	}
	n.log.Info("UIDVALIDITY renewed", "shard", uint32(id), "mailboxes", mailboxes)
	ctx, cancel := context.WithTimeout(ctx, renewStepTimeout)
	defer cancel()
	return n.engine.directory.ShardRenewed(ctx, id, era)
}
