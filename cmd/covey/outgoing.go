package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey/node/admin"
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

// A walk goes through the mail to other servers of all shards, a page of each at a time,
// and never holds more than that.
type walk struct {
	client *admin.Client
	shards []*walkedShard
}

type walkedShard struct {
	req  admin.OutgoingRequest // for the next page
	page []admin.Outgoing      // what is left of the last one
	end  bool                  // there is no other
	err  error                 // why not, if the rest is not known
}

// walkOutgoing begins a walk; the caller closes its client.
func walkOutgoing(ctx context.Context, f dataFlags, req admin.OutgoingRequest) (*walk, error) {
	client, err := f.client()
	if err != nil {
		return nil, err
	}
	w := &walk{client: client}
	s, err := admin.Call[admin.Status](ctx, client, admin.NodeStatus, admin.Empty{})
	if err != nil {
		client.Close()
		return nil, err
	}
	for _, sh := range s.Shards {
		if sh.ID > 0 { // else it is the directory
			req.Shard = sh.ID
			w.shards = append(w.shards, &walkedShard{req: req})
		}
	}
	return w, nil
}

// fill gets a page of each shard of which nothing is left here.
func (w *walk) fill(ctx context.Context) error {
	const together = 8
	var asked sync.WaitGroup
	free := make(chan struct{}, together)
	for _, sh := range w.shards {
		if len(sh.page) > 0 || sh.end {
			continue
		}
		free <- struct{}{}
		asked.Go(func() {
			defer func() { <-free }()
			w.turn(ctx, sh)
		})
	}
	asked.Wait()
	for _, sh := range w.shards {
		if admin.Invalid(sh.err) { // else it is about that shard alone
			return sh.err
		}
	}
	return ctx.Err()
}

// turn gets a shard's next page with something on it.
func (w *walk) turn(ctx context.Context, sh *walkedShard) {
	for len(sh.page) == 0 && !sh.end {
		page, err := admin.Call[admin.OutgoingPage](ctx, w.client, admin.OutgoingMail, sh.req)
		sh.page, sh.req.After, sh.err = page.Messages, page.Next, err
		sh.end = err != nil || page.Next == 0
	}
}

// oldest returns the message that waits longest of those that are left, nil if none is.
func (w *walk) oldest(ctx context.Context) (*admin.Outgoing, error) {
	if err := w.fill(ctx); err != nil {
		return nil, err
	}
	var first *walkedShard
	for _, sh := range w.shards {
		if len(sh.page) > 0 && (first == nil || sh.page[0].Since.Before(first.page[0].Since)) {
			first = sh
		}
	}
	if first == nil {
		return nil, nil
	}
	m := &first.page[0]
	first.page = first.page[1:]
	return m, nil
}

// A tally counts messages and their recipients.
type tally struct{ messages, recipients int }

func (t tally) String() string {
	return plural(t.messages, "message") + " to " + plural(t.recipients, "recipient")
}

// count goes to the end, or until there are more messages than most, and returns how many
// there were. It calls see with each.
func (w *walk) count(ctx context.Context, limit int, see func(*admin.Outgoing)) (t tally, err error) {
	for t.messages <= limit && err == nil {
		err = w.fill(ctx) // the others have been changed all the same
		removed := t.messages
		for _, sh := range w.shards {
			for i := range sh.page {
				t.messages++
				t.recipients += sh.page[i].Left
				see(&sh.page[i])
			}
			sh.page = nil
		}
		if t.messages == removed {
			break
		}
	}
	return t, err
}

// incomplete returns an error if some shards did not answer.
func (w *walk) incomplete(what string) (err error) {
	var ids []string
	for _, sh := range w.shards {
		if sh.err != nil {
			ids, err = append(ids, fmt.Sprint(sh.req.Shard)), sh.err
		}
	}
	if err != nil {
		err = fmt.Errorf("some or all mail in shards %s was not %s: %w", strings.Join(ids, ", "), what, err)
	}
	return err
}
