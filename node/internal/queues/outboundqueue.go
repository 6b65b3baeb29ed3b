package queues

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
)

// An OutboundQueue lists and changes the outbound mail of all shards. It holds at most one page per
// shard in memory. Its methods use the filters of a request and ignore Shard.
type OutboundQueue struct {
	Shards int // number of mailbox shards
	Page   func(context.Context, admin.OutgoingRequest) (admin.OutgoingPage, error)
}

// An OutboundList is the result of OutboundQueue.List.
type OutboundList struct {
	Messages    []admin.Outgoing // oldest first; never nil
	More        bool             // more messages exist beyond the limit
	Unavailable []covey.ShardID  // shards whose messages may be missing
}

// List returns up to limit matching messages.
func (q OutboundQueue) List(ctx context.Context, req admin.OutgoingRequest, limit int) (OutboundList, error) {
	req.Change = ""
	req.Limit = cmp.Or(req.Limit, q.pageSize(limit))
	w := q.walk(req)
	list := OutboundList{Messages: []admin.Outgoing{}}
	for {
		m, err := w.next(ctx)
		if err != nil {
			return OutboundList{}, err
		}
		if m == nil || len(list.Messages) >= limit {
			list.More = m != nil
			list.Unavailable, _ = w.failed()
			return list, nil
		}
		list.Messages = append(list.Messages, *m)
	}
}

// pageSize returns how many messages to request from a shard at a time, for a list of limit messages.
// The last page of each shard may go unused, so together they are kept to half of the list.
func (q OutboundQueue) pageSize(limit int) int {
	const minPage = 20 // limits the round trips if one shard has all the mail
	return min(max(limit/max(2*q.Shards, 1), minPage), defaultOutgoing)
}

// Message returns the queued message with this delivery ID, including all its recipients.
func (q OutboundQueue) Message(ctx context.Context, id string) (admin.Outgoing, error) {
	w := q.walk(admin.OutgoingRequest{Deliveries: []string{id}, All: true})
	m, err := w.next(ctx)
	if m == nil {
		return admin.Outgoing{}, cmp.Or(err, w.incomplete("searched"),
			covey.Errorf(covey.NotFound, "delivery %s is not in the outbound queue: run covey trace %[1]s to see what happened to it", id))
	}
	return *m, nil
}

// A Tally counts messages and their recipients.
type Tally struct{ Messages, Recipients int }

// Count counts the matching messages, but stops once the count exceeds the limit. It skips
// unavailable shards.
func (q OutboundQueue) Count(ctx context.Context, req admin.OutgoingRequest, limit int) (Tally, error) {
	req.Change = ""
	return q.walk(req).each(ctx, limit, func(*admin.Outgoing) {})
}

// A ChangeResult is the result of OutboundQueue.Change.
type ChangeResult struct {
	Tally              // what was changed
	Unchanged []string // requested delivery IDs that had nothing to change
	Skipped   int      // see admin.OutgoingPage

	// StalledNode is a dead node whose unfinished deliveries were retried, if any. Their recipients
	// may receive duplicates.
	StalledNode string
}

// Change applies req.Change to all matching messages. If a shard fails, the others are still changed, and
// the result is valid despite the error.
func (q OutboundQueue) Change(ctx context.Context, req admin.OutgoingRequest) (res ChangeResult, err error) {
	w := q.walk(req)
	res.Unchanged = slices.Clone(req.Deliveries)
	res.Tally, err = w.each(ctx, math.MaxInt, func(m *admin.Outgoing) {
		res.Unchanged = slices.DeleteFunc(res.Unchanged, func(id string) bool { return id == m.Delivery })
		// After a retry, "sending" marks the recipients that were taken over from a dead node.
		for _, r := range m.Recipients {
			if req.Change == admin.RetryOutgoing && r.State == "sending" {
				res.StalledNode = cmp.Or(res.StalledNode, r.Node)
			}
		}
	})
	for _, c := range w.cursors {
		res.Skipped += c.skipped
	}
	return res, cmp.Or(err, w.incomplete("changed"))
}

// A queueWalk pages through the outbound queues of all shards in parallel.
type queueWalk struct {
	page    func(context.Context, admin.OutgoingRequest) (admin.OutgoingPage, error)
	cursors []*shardCursor
}

type shardCursor struct {
	req      admin.OutgoingRequest // requests the next page
	messages []admin.Outgoing      // unread part of the current page
	skipped  int                   // in all pages so far
	done     bool                  // no more pages, or err is set
	err      error
}

func (q OutboundQueue) walk(req admin.OutgoingRequest) *queueWalk {
	w := &queueWalk{page: q.Page}
	for i := range q.Shards {
		req.Shard = covey.ShardID(i + 1)
		w.cursors = append(w.cursors, &shardCursor{req: req})
	}
	return w
}

// fill fetches the next non-empty page for each shard whose current page has been read. It fails only if
// the request is invalid or ctx is canceled; other errors stay with their shard.
func (w *queueWalk) fill(ctx context.Context) error {
	const concurrency = 8
	var wg sync.WaitGroup
	slots := make(chan struct{}, concurrency)
	for _, c := range w.cursors {
		if len(c.messages) > 0 || c.done {
			continue
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			for len(c.messages) == 0 && !c.done {
				page, err := w.page(ctx, c.req)
				c.messages = page.Messages
				c.skipped += page.Skipped
				c.req.After = page.Next
				c.err = err
				c.done = err != nil || page.Next == 0
			}
		})
	}
	wg.Wait()
	for _, c := range w.cursors {
		if admin.Invalid(c.err) {
			return c.err
		}
	}
	return ctx.Err()
}

// next returns the oldest unread message, or nil at the end.
func (w *queueWalk) next(ctx context.Context) (*admin.Outgoing, error) {
	if err := w.fill(ctx); err != nil {
		return nil, err
	}
	var first *shardCursor
	for _, c := range w.cursors {
		if len(c.messages) > 0 && (first == nil || c.messages[0].Since.Before(first.messages[0].Since)) {
			first = c
		}
	}
	if first == nil {
		return nil, nil
	}
	m := &first.messages[0]
	first.messages = first.messages[1:]
	return m, nil
}

// each calls fn for each message, in no particular order, until it has seen more than limit.
func (w *queueWalk) each(ctx context.Context, limit int, fn func(*admin.Outgoing)) (t Tally, err error) {
	for t.Messages <= limit && err == nil {
		err = w.fill(ctx) // even after an error, count the messages that were changed
		before := t.Messages
		for _, c := range w.cursors {
			for i := range c.messages {
				t.Messages++
				t.Recipients += c.messages[i].Left
				fn(&c.messages[i])
			}
			c.messages = nil
		}
		if t.Messages == before {
			break
		}
	}
	return t, err
}

// failed returns the shards that returned an error, and the last of those errors.
func (w *queueWalk) failed() (shards []covey.ShardID, err error) {
	for _, c := range w.cursors {
		if c.err != nil {
			shards = append(shards, c.req.Shard)
			err = c.err
		}
	}
	return shards, err
}

// incomplete returns an error if any shard failed. The verb, such as "changed", is used in its
// text.
func (w *queueWalk) incomplete(verb string) error {
	shards, err := w.failed()
	if err == nil {
		return nil
	}
	return fmt.Errorf("some or all mail in %s was not %s: %w", cluster.ShardList(shards), verb, err)
}
