package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

type queueHoldCmd struct {
	queueChange
	Cluster bool `help:"Hold all outbound mail, including messages that are queued later."`
}

type queueReleaseCmd struct {
	queueChange
	Cluster bool `help:"End only the cluster-wide hold. Messages that were held individually stay held; --all releases both, except after a restore or recovery."`
}

var errClusterWithFilter = errors.New("--cluster applies to all outbound mail: use it by itself")

// Run puts the messages on hold.
func (c *queueHoldCmd) Run(ctx context.Context, io stdio) error {
	if !c.Cluster {
		return c.change(ctx, io, c.request(admin.HoldOutgoing), "held")
	}
	if c.isSet() {
		return errClusterWithFilter
	}
	_, err := call(ctx, c.dataFlags, ops.QueueHold, admin.HoldRequest{Hold: true})
	return done(io, c.dataFlags, err, c.advice("all outbound mail is held until you run: covey queue release --all"))
}

// Run releases held messages.
func (c *queueReleaseCmd) Run(ctx context.Context, io stdio) error {
	if c.Cluster {
		return c.endHold(ctx, io)
	}
	if err := c.check(); err != nil {
		return err
	}
	hold, err := c.outboundHold(ctx)
	switch {
	case err != nil:
		return err
	case hold == nil:
		return c.release(ctx, io, c.request(admin.ReleaseOutgoing), "released")
	case !c.All:
		io.warn("nothing is sent yet: %s", hold.Advice())
		return c.change(ctx, io, c.request(admin.ReleaseOutgoing), "released")
	}
	// End the hold first: an unavailable shard must not keep the mail of all others waiting.
	if _, err := call(ctx, c.dataFlags, ops.QueueHold, admin.HoldRequest{}); err != nil {
		return err
	}
	if !c.JSON {
		fmt.Fprintln(io.out, holdEnded)
	}
	req := c.request(admin.ReleaseOutgoing)
	req.OnlyRestored = hold.AfterRestore
	return c.release(ctx, io, req, "released from individual holds")
}

// release releases messages, and reports those of the selection that are still on hold.
func (c *queueReleaseCmd) release(ctx context.Context, io stdio, req admin.OutgoingRequest, text string) error {
	if err := c.change(ctx, io, req, text); err != nil {
		return err
	}
	return c.withQueue(ctx, func(q control.OutboundQueue) error {
		const limit = 10_000
		list, _ := q.List(ctx, c.request(""), limit) // the release has succeeded
		held := slices.DeleteFunc(list.Messages, func(m admin.Outgoing) bool {
			return !hasHeldRecipient(m)
		})
		if len(held) == 0 {
			return nil
		}
		count := plural(len(held), "message")
		if list.More {
			count = "at least " + count
		}
		how := "with `covey sending release ADDRESS` if `covey sending held` lists the sender"
		if c.All {
			how = "by delivery ID, --account, --from or --to, or " + how
		}
		io.warn("still on hold: %s; %s", count, c.advice("see covey queue list for the reasons, and release "+how))
		return nil
	})
}

const holdEnded = "the cluster-wide hold has ended: outbound mail is being sent"

func (c *queueReleaseCmd) endHold(ctx context.Context, io stdio) error {
	if c.isSet() || c.All {
		return errClusterWithFilter
	}
	res, err := call(ctx, c.dataFlags, ops.QueueHold, admin.HoldRequest{})
	if err != nil {
		return err
	}
	if !res.WasHeld {
		return done(io, c.dataFlags, nil, "there is no cluster-wide hold")
	}
	return done(io, c.dataFlags, nil, holdEnded)
}

// outboundHold returns the cluster-wide hold, or nil. It uses the status operation, which nodes of
// every version have.
func (f dataFlags) outboundHold(ctx context.Context) (*admin.OutboundHold, error) {
	s, err := call(ctx, f, ops.NodeStatus, admin.Empty{})
	return s.OutboundHold, err
}
