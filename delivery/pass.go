package delivery

import (
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage"
)

// passBatch is how many queue entries are read at a time. It is small because one entry can name
// thousands of members of a list.
const passBatch = 4

// quickRetries is how often a redirected message is retried without backoff. It waits only
// until the move is committed or canceled.
const quickRetries = 10

// A pass is one scan of a shard's queue.
type pass struct {
	q    *Queue
	lead *leadership
	from storage.Reader
	all  bool                    // ignore backoff and try every delivery
	down map[covey.ShardID]error // shards that were unreachable during this pass
}

// pass attempts every delivery that is due in a shard's queue. It returns when all have an outcome
// or this node no longer leads the shard.
func (q *Queue) pass(t *leadership) {
	p := &pass{q: q, lead: t, down: make(map[covey.ShardID]error)}
	q.mu.Lock()
	p.all, t.retryAll = t.retryAll, false
	q.mu.Unlock()
	if err := p.run(); err != nil && t.ctx.Err() == nil {
		q.failed(err)
		q.cfg.Logger.Warn("cannot read shard queue", "shard", uint32(t.shard), "err", err)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	t.busy = false
}

func (p *pass) run() (err error) {
	// A new leader may not yet have applied everything that its predecessor committed.
	if p.from, err = p.q.cfg.Delivery.cfg.Shards.Read(p.lead.ctx, p.lead.shard); err != nil {
		return err
	}
	for after := uint64(0); p.lead.ctx.Err() == nil; {
		list, err := p.from.Queue(after, passBatch)
		if err != nil || len(list) == 0 {
			return err
		}
		for i := range list {
			after = list[i].Index
			if p.lead.ctx.Err() == nil && p.due(list[i].ID) {
				p.record(&list[i], p.deliver(&list[i]))
			}
		}
	}
	return nil
}

func (p *pass) due(id covey.DeliveryID) bool {
	p.q.mu.Lock()
	defer p.q.mu.Unlock()
	return p.all || !p.q.cfg.Delivery.cfg.Now().Before(p.lead.failures[id].next)
}

// record stores the outcome of an attempt.
func (p *pass) record(entry *storage.Queued, err error) {
	id := entry.ID
	p.q.mu.Lock()
	defer p.q.mu.Unlock()
	if err == nil {
		delete(p.lead.failures, id)
		return
	}
	state := p.lead.failures[id]
	state.count, state.err = state.count+1, err
	state.next = p.q.cfg.Delivery.cfg.Now().Add(backoff(state.count))
	if entry.Redirected && state.count <= quickRetries {
		state.next = time.Time{}
	}
	p.lead.failures[id] = state
}

// deliver sends a queued message to the shards of its remaining recipients and returns the last
// error.
func (p *pass) deliver(entry *storage.Queued) (last error) {
	for len(entry.Rest) > 0 && p.lead.ctx.Err() == nil {
		to := entry.Rest[0].Shard
		i := slices.IndexFunc(entry.Rest, func(r storage.Rest) bool { return r.Shard != to })
		if i < 0 {
			i = len(entry.Rest)
		}
		rest := entry.Rest[:i]
		entry.Rest = entry.Rest[i:]
		err := p.down[to]
		if err == nil {
			err = p.deliverAndDequeue(entry, to, rest)
		}
		if err == nil {
			continue
		}
		last = err
		if p.lead.ctx.Err() == nil {
			p.q.cfg.Metrics.Failed.Inc()
		}
	}
	return last
}

// deliverAndDequeue delivers to the recipients in one shard and then removes them from the queue.
// If the removal fails, the next attempt delivers again and the shard detects the duplicate.
func (p *pass) deliverAndDequeue(entry *storage.Queued, to covey.ShardID, rest []storage.Rest) error {
	var rcpts []storage.Recipient
	var removed []storage.Rest
	var used []covey.DeliveryID
	for n := 0; n*maxBatch < len(rest); n++ {
		batch := *entry
		batch.ID, batch.Rest = batchID(entry.ID, n), rest[n*maxBatch:min(len(rest), (n+1)*maxBatch)]
		existing, gone, err := p.recipients(entry, batch.Rest)
		if err == nil && len(existing) > 0 {
			used, err = append(used, batch.ID), p.deliverTo(&batch, to, existing)
		}
		if err != nil {
			return err
		}
		rcpts, removed = append(rcpts, existing...), append(removed, gone...)
	}
	confirmed, err := p.confirmed(entry)
	if err != nil {
		return err
	}
	done := storage.Dequeue{ID: entry.ID}
	for _, r := range rest {
		done.Accounts = append(done.Accounts, r.Account)
	}
	if err := p.q.cfg.Propose(p.lead.ctx, p.lead.shard, p.lead.term, done); err != nil {
		return err
	}
	if confirmed {
		// The sender will not resend, so the destination can forget the hash.
		p.q.cfg.Delivery.confirmations.add(to, used...)
	}
	p.report(entry, to, rcpts, removed)
	return nil
}

// recipients splits the remaining recipients into purged accounts and the others. It fails if one
// of them is being migrated and cannot wait on its own, because all share one delivery ID in their shard.
func (p *pass) recipients(entry *storage.Queued, rest []storage.Rest) (rcpts []storage.Recipient, removedAccounts []storage.Rest, err error) {
	for _, r := range rest {
		removed, err := p.q.cfg.Removed(r.Account)
		if removed { // until it is purged, an account keeps its mail for undelete
			removed, err = p.q.cfg.Delivery.purged(p.lead.ctx, r.Account)
		}
		if err != nil {
			return nil, nil, err
		}
		if err := p.q.cfg.Delivery.cfg.CheckMigrating(r.Account); err != nil && (entry.Redirected || !p.q.cfg.Delivery.forwards()) {
			return nil, nil, err
		}
		if err := p.q.cfg.Delivery.checks.checkMigratingAlone(p.lead.ctx, r.Account); err != nil && len(rest) == 1 {
			return nil, nil, err
		}
		if removed {
			removedAccounts = append(removedAccounts, r)
			continue
		}
		if entry.Redirected {
			if err := p.prepareRedirect(r); err != nil {
				return nil, nil, err
			}
		}
		rcpts = append(rcpts, storage.Recipient{Account: r.Account, Mailbox: queuedMailbox(entry, r), Prefix: unsortedPrefix(entry, r)})
	}
	return rcpts, removedAccounts, nil
}

// prepareRedirect keeps a redirected message from creating its account in a destination shard that
// was lost and recreated during the move. Nobody would read it there.
func (p *pass) prepareRedirect(r storage.Rest) error {
	move, err := p.from.MoveState(r.Account)
	switch {
	case err != nil:
		return err
	case move.Phase == storage.Frozen || move.Phase == storage.Departed:
		return storage.ErrMoved
	case move.Phase != storage.Settled && move.Phase != storage.Leaving:
		return nil
	}
	// The account is here after all, so the other shard must pass the message back.
	cfg := &p.q.cfg.Delivery.cfg
	if err = cfg.Reachable(p.lead.ctx, r.Shard); err == nil {
		_, err = cfg.Mailboxes.Insist(p.lead.ctx, r.Shard, storage.MoveStep{Op: storage.MoveAbandon, Account: r.Account, Move: move.Move, Peer: p.lead.shard})
	}
	if errors.Is(err, covey.Conflict) { // it has a record of the account, and defers or stores the message
		return nil
	} else if err != nil {
		p.down[r.Shard] = err
	}
	return err
}

// deliverTo delivers the message to recipients in one shard. It uses the original delivery ID, so
// the shard stores the message once however often this is retried.
//
// If the sender may have resent the message, the shard may already have that copy, so it must also
// look for a duplicate among its confirmed deliveries. Otherwise, an identical message in the shard
// may have been sent deliberately, and proposeDeliver decides whether it was.
func (p *pass) deliverTo(entry *storage.Queued, to covey.ShardID, rcpts []storage.Recipient) error {
	s := p.q.cfg.Delivery
	err := s.cfg.Reachable(p.lead.ctx, to)
	if err == nil {
		var summary *message.Summary
		if summary, err = p.summary(entry); err != nil {
			return err
		}
		hasMessageID := summary.Header.MessageID != ""
		resend := entry.MayRepeat || p.mayResend(entry, to, hasMessageID)
		cmd := storage.Deliver{ID: entry.ID, Time: entry.Time, Hash: entry.Hash, Recipients: rcpts, MatchConfirmed: resend, AskAboutResends: !resend}
		cmd.Journal = ifForwarded(journalOfCommand(&s.cfg, entry.Sender, &cmd, nil))
		if err := s.forwardQueued(p.lead.ctx, &cmd, entry, summary); err != nil {
			return err
		}
		_, err = s.proposeDeliver(p.lead.ctx, to, cmd, hasMessageID, func(cmd storage.Deliver) (*storage.Result, error) {
			return s.cfg.Mailboxes.Forward(p.lead.ctx, p.from, entry.Body, to, cmd)
		})
	}
	if errors.Is(err, covey.Unavailable) || errors.Is(err, covey.Unknown) {
		p.down[to] = err // wait for each shard only once per pass
	}
	return err
}

func (p *pass) summary(entry *storage.Queued) (*message.Summary, error) {
	b, err := p.from.Summary(entry.Body)
	if err != nil {
		return nil, err
	}
	return message.Decode(b)
}

// mayResend reports whether the sender may resend the message or has done so. If the queue entry is
// not confirmed yet, mayResend queries the node that accepted the message.
func (p *pass) mayResend(entry *storage.Queued, to covey.ShardID, hasMessageID bool) bool {
	if entry.Confirmed {
		return false
	}
	d := ResendQuestion{Hash: entry.Hash, Shard: to, IDs: []covey.DeliveryID{entry.ID}, HasMessageID: hasMessageID}
	return len(p.q.cfg.Delivery.queryNode(p.lead.ctx, entry.ID.Node, d)) > 0
}

// confirmed rereads a queue entry and reports whether its sender has received the success reply.
func (p *pass) confirmed(entry *storage.Queued) (bool, error) {
	list, err := p.from.Queue(entry.Index-1, 1)
	return len(list) > 0 && list[0].ID == entry.ID && list[0].Confirmed, err
}

func (p *pass) report(entry *storage.Queued, to covey.ShardID, rcpts []storage.Recipient, removed []storage.Rest) {
	m := p.q.cfg.Metrics
	m.Delivered.Add(float64(len(rcpts)))
	m.Dropped.Add(float64(len(removed)))
	log := p.q.cfg.Logger.With("delivery", entry.ID.String(), "shard", uint32(p.lead.shard), "to", uint32(to),
		"waited", p.q.cfg.Delivery.cfg.Now().Sub(entry.Time))
	if len(rcpts) > 0 {
		log.Info("delivered from the queue", "rcpts", len(rcpts))
	}
	for _, r := range removed {
		log.Warn("dropped from the queue: the account was removed", "account", uint64(r.Account))
	}
}
