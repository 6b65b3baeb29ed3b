package move

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage"
)

const (
	// The account is frozen once a pass has taken less than shortPass, because the next one will be
	// no longer, or else after maxPasses.
	shortPass = 200 * time.Millisecond
	maxPasses = 20

	// shortWait is the same limit for the wait for standbys after a short pass. A distant one takes several
	// round trips to respond even if it lacks nothing.
	shortWait = 2 * time.Second

	// maxSortedBodies limits the body IDs in memory, at 8 bytes each. A larger account is listed
	// several times.
	maxSortedBodies = 1 << 19

	lockBatch = 1000 // outbound messages per MoveFreeze

	// stallTimeout cancels a move that makes no progress while the account is frozen. It allows for
	// an election in either shard.
	stallTimeout = 3 * time.Second
)

var errStalled = covey.Errorf(covey.Conflict, "a shard stopped responding while the account was frozen")

// A replicator copies an account until the destination has all of it and the source is frozen.
type replicator struct {
	*Mover
	move
	request  Request
	progress Progress
	limit    rateLimit
	frozen   time.Time
	deleted  int64       // retained messages of the source, as of the last pass
	watchdog *time.Timer // set once the account is frozen

	modSeqs  map[covey.MailboxID]covey.ModSeq // the destination has all changes up to these
	retained storage.MoveQuery                // continues after the entries that were copied
	queued   storage.MoveQuery                // continues after the outbound messages that were seen
	outgoing []uint64                         // the account's messages among those
}

func newReplicator(m *Mover, v move, r Request) *replicator {
	return &replicator{
		Mover: m, move: v, request: r, limit: rateLimit{rate: r.Rate}, modSeqs: map[covey.MailboxID]covey.ModSeq{},
		retained: storage.MoveQuery{Account: v.account, Part: storage.MoveRetained},
		queued:   storage.MoveQuery{Account: v.account, Part: storage.MoveQueued},
	}
}

func (c *replicator) run(ctx context.Context) error {
	// Other moves are excluded only from now on. After one of them, the directory would ignore this one.
	if moved, err := c.recorded(ctx, c.move); err != nil {
		return err
	} else if moved {
		return covey.Errorf(covey.Conflict, "account %d was moved concurrently", c.account)
	}
	source, err := c.cfg.Mail.MoveSource(ctx, c.source())
	if err != nil {
		return err
	}
	arrive := c.step(storage.MoveArrive)
	arrive.Peer, arrive.LastMailbox, arrive.LastRetained = c.from, source.LastMailbox, source.LastRetained
	if err := c.apply(ctx, c.to, arrive); err != nil {
		return err
	}
	c.setTotals(source)
	if err := c.copyInOrder(ctx, source); err != nil {
		return err
	}
	if err := c.catchUpAndFreeze(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	c.watchdog = time.AfterFunc(stallTimeout, func() { cancel(errStalled) })
	defer c.watchdog.Stop()
	if err = c.copyFrozen(ctx); err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// advanced records that a request has ended.
func (c *replicator) advanced() {
	if c.watchdog != nil {
		c.watchdog.Reset(stallTimeout)
	}
}

// copyFrozen copies what is left once the account is frozen.
func (c *replicator) copyFrozen(ctx context.Context) error {
	if err := c.pass(ctx); err != nil {
		return err
	}
	for numbers := range slices.Chunk(c.outgoing, pagesize.Of(lockBatch)) {
		lock := c.step(storage.MoveFreeze)
		lock.Outgoing = numbers
		if err := c.apply(ctx, c.from, lock); err != nil {
			return err
		}
		c.advanced()
	}
	for part := storage.MoveMailboxes; part <= storage.MoveDeliveries; part++ {
		if err := c.copyPart(ctx, &storage.MoveQuery{Account: c.account, Part: part}); err != nil {
			return err
		}
	}
	if err := c.verifyRetained(ctx); err != nil {
		return err
	}
	// A standby's shards lag independently. After a takeover, its source could have deleted the
	// account while its destination has only a part.
	return c.cfg.AwaitStandbys(ctx, c.to)
}

// verifyRetained compares the shards' counters of deleted mail, as the destination has done for each
// folder. The error makes Move start again, because an entry may have expired there first.
func (c *replicator) verifyRetained(ctx context.Context) error {
	if c.deleted == 0 {
		return nil
	}
	defer c.advanced()
	copied, err := c.cfg.Mail.RetainedTotal(ctx, c.destination())
	if err != nil || copied.Messages >= c.deleted {
		return err
	}
	original, err := c.cfg.Mail.RetainedTotal(ctx, c.source()) // some may have expired since
	if copied.Messages < original.Messages {
		return covey.Errorf(covey.Conflict, "the copy has %d deleted messages, but the original has %d", copied.Messages, original.Messages)
	}
	return err
}

func (c *replicator) setTotals(source storage.MoveSource) {
	c.deleted = source.Retained.Messages
	p := &c.progress
	p.TotalMessages, p.TotalBytes = source.Retained.Messages, source.Retained.Bytes
	for _, box := range source.Mailboxes {
		p.TotalMessages, p.TotalBytes = p.TotalMessages+int64(box.Messages), p.TotalBytes+box.Bytes
	}
	c.report()
}

func (c *replicator) report() {
	p := c.progress
	p.Messages, p.Bytes = min(p.Messages, p.TotalMessages), min(p.Bytes, p.TotalBytes) // some may have been deleted
	c.request.Progress(p)
}

func (c *replicator) catchUpAndFreeze(ctx context.Context) error {
	for n := 1; ; n++ {
		if n == 3 { // mail may arrive faster than the limit allows
			c.limit.rate = 0
		}
		start := time.Now()
		if err := c.pass(ctx); err != nil {
			return err
		}
		if time.Since(start) >= shortPass && n < maxPasses {
			continue
		}
		start = time.Now()
		if err := c.cfg.AwaitStandbys(ctx, c.to); err != nil { // so that little is left to wait for when frozen
			return err
		}
		if time.Since(start) >= shortWait && n < maxPasses {
			continue
		}
		if _, _, err := c.cfg.Directory.Locate(ctx, c.account); err != nil { // it may have been removed
			return err
		}
		c.frozen = time.Now()
		err := c.apply(ctx, c.from, c.step(storage.MoveFreeze))
		if c.progress.Waiting = errors.Is(err, covey.InUse); !c.progress.Waiting {
			c.limit.rate = 0
			return err
		}
		if c.report(); !ctxtime.Sleep(ctx, renewInterval) {
			return ctx.Err()
		}
	}
}

// copyInOrder copies the account's bodies in ascending order. Conversations are sorted by body ID,
// so the destination must assign its IDs in the same order.
func (c *replicator) copyInOrder(ctx context.Context, source storage.MoveSource) error {
	queries := []storage.MoveQuery{{Part: storage.MoveRetained}}
	for _, box := range source.Mailboxes {
		if box.Messages > 0 {
			queries = append(queries, storage.MoveQuery{Part: storage.MoveMessages, Mailbox: box.ID})
		}
	}
	for after := covey.BodyID(0); ; {
		var ids []covey.BodyID
		keepLowest := func() {
			slices.Sort(ids)
			ids = slices.Compact(ids)
			ids = ids[:min(len(ids), pagesize.Of(maxSortedBodies))]
		}
		for _, q := range queries {
			q.Account, q.OnlyBodies = c.account, true
			err := c.pages(ctx, &q, func(p storage.MovePage) error {
				ids = append(ids, slices.DeleteFunc(p.Bodies, func(id covey.BodyID) bool { return id <= after })...)
				if len(ids) >= 2*pagesize.Of(maxSortedBodies) {
					keepLowest()
				}
				return nil
			})
			if err != nil {
				return err
			}
		}
		keepLowest()
		if err := c.copyBodies(ctx, ids); err != nil || len(ids) < pagesize.Of(maxSortedBodies) {
			return err
		}
		after = ids[len(ids)-1]
	}
}

// pass copies the messages and retained entries that have changed since the previous pass.
func (c *replicator) pass(ctx context.Context) error {
	source, err := c.cfg.Mail.MoveSource(ctx, c.source())
	if err != nil {
		return err
	}
	c.setTotals(source)
	now := make(map[covey.MailboxID]covey.ModSeq, len(source.Mailboxes))
	for _, box := range source.Mailboxes {
		now[box.ID] = box.HighestModSeq
	}
	// Removals come first, because they may free a message ID for another conversation.
	for id, since := range c.modSeqs {
		if since != now[id] {
			if err := c.copyPart(ctx, &storage.MoveQuery{Account: c.account, Part: storage.MoveExpunges, Mailbox: id, Since: since}); err != nil {
				return err
			}
		}
	}
	for _, box := range source.Mailboxes {
		if since := c.modSeqs[box.ID]; since != box.HighestModSeq && box.Messages > 0 {
			if err := c.copyPart(ctx, &storage.MoveQuery{Account: c.account, Part: storage.MoveMessages, Mailbox: box.ID, Since: since}); err != nil {
				return err
			}
		}
	}
	c.modSeqs = now
	if err := c.copyPart(ctx, &c.retained); err != nil {
		return err
	}
	return c.pages(ctx, &c.queued, func(p storage.MovePage) error {
		for _, id := range p.Bodies {
			c.outgoing = append(c.outgoing, uint64(id))
		}
		return c.copyMissing(ctx, p.Bodies)
	})
}

// pages calls fn for each page of a query, and leaves the query at the end of the list.
func (c *replicator) pages(ctx context.Context, q *storage.MoveQuery, fn func(storage.MovePage) error) error {
	for {
		p, err := c.cfg.Mail.MovePage(ctx, c.from, *q)
		if err != nil {
			return fmt.Errorf("read shard %d: %w", c.from, err)
		}
		*q = p.Next
		c.advanced()
		if err := fn(p); err != nil || !p.More {
			return err
		}
	}
}

func (c *replicator) copyPart(ctx context.Context, q *storage.MoveQuery) error {
	return c.pages(ctx, q, func(p storage.MovePage) error {
		if err := c.copyMissing(ctx, p.Bodies); err != nil {
			return err
		}
		if len(p.Rows) > 0 {
			return c.apply(ctx, c.to, c.nextBatch(p.Rows))
		}
		var cmds []storage.Command
		for _, rows := range p.Batches {
			cmds = append(cmds, c.nextBatch(rows))
		}
		return c.applyAll(ctx, cmds)
	})
}

func (c *replicator) nextBatch(rows []byte) storage.MoveRows {
	c.batch++
	return storage.MoveRows{Account: c.account, Move: c.id, Batch: c.batch, Rows: rows}
}

// applyAll proposes commands to the destination without waiting for each one.
func (c *replicator) applyAll(ctx context.Context, cmds []storage.Command) error {
	results, err := c.cfg.Mail.ApplyIdempotent(ctx, c.to, cmds...)
	c.advanced()
	for _, r := range results {
		err = cmp.Or(err, r.Err)
	}
	return err
}
