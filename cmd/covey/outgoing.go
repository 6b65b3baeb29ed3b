package main

import (
	"context"
	"time"

	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

// An outgoingFilter selects messages in the outbound queue.
type outgoingFilter struct {
	IDs   []string `arg:"" name:"id" optional:"" help:"Delivery IDs, as shown in the log and by covey trace."`
	To    string   `help:"Select messages to this remote domain or address." placeholder:"NAME"`
	From  string   `help:"Select messages from this domain or address; use <> for bounces." placeholder:"NAME"`
	Since timeArg  `help:"Select messages queued since this time: an age such as 2h, or a time such as 2026-01-31T15:04." placeholder:"WHEN"`
	Until timeArg  `help:"Select messages queued before this time; 4h selects those older than four hours." placeholder:"WHEN"`
}

// request returns a request that applies change to the selected messages. An empty change only
// lists them.
func (f *outgoingFilter) request(change admin.OutgoingChange) admin.OutgoingRequest {
	now := time.Now()
	return admin.OutgoingRequest{Deliveries: f.IDs, To: f.To, From: f.From, Since: f.Since.at(now), Until: f.Until.at(now), Change: change}
}

// isSet reports whether any filter was given.
func (f *outgoingFilter) isSet() bool {
	return len(f.IDs) > 0 || f.To != "" || f.From != "" || f.Since != (timeArg{}) || f.Until != (timeArg{})
}

// withQueue calls fn with the outbound queue of the node that f selects.
func (f dataFlags) withQueue(ctx context.Context, fn func(control.OutboundQueue) error) error {
	client, err := f.client()
	if err != nil {
		return err
	}
	defer client.Close()
	s, err := admin.Call[admin.Status](ctx, client, admin.NodeStatus, admin.Empty{})
	if err != nil {
		return err
	}
	return fn(control.OutboundQueue{
		Shards: len(s.Shards) - 1, // shard 0 is the directory
		Page: func(ctx context.Context, r admin.OutgoingRequest) (admin.OutgoingPage, error) {
			return admin.Call[admin.OutgoingPage](ctx, client, admin.OutgoingMail, r)
		},
	})
}

func tallyText(t control.Tally) string {
	return plural(t.Messages, "message") + " to " + plural(t.Recipients, "recipient")
}
