package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/internal/restorehold"
	"github.com/covey-mail/covey/internal/submitter"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

const (
	outboundSubject = "outbound queue"
	deliverySubject = "delivery queue"
)

func (l *loader) loadQueues(ctx context.Context) error {
	err := l.src.Outgoing(ctx, l.from, func(m *backup.Outgoing, body backup.Body) error { return l.loadOutgoing(ctx, m, body) })
	if err := l.tolerate(0, fmt.Sprintf("%s of shard %d", outboundSubject, l.from), err); err != nil {
		return err
	}
	err = l.src.Queue(ctx, l.from, func(q *storage.Queued, body backup.Body) error { return l.loadQueued(ctx, q, body) })
	return l.tolerate(0, fmt.Sprintf("%s of shard %d", deliverySubject, l.from), err)
}

// successor returns the shard that takes the queued messages that are not tied to an account.
func (l *loader) successor() covey.ShardID { return covey.ShardID((uint32(l.from)-1)%l.shards + 1) }

// loadQueued restores a message that was waiting for its recipients' shards.
func (l *loader) loadQueued(ctx context.Context, q *storage.Queued, body backup.Body) error {
	byQueue := map[covey.ShardID][]storage.Rest{}
	for _, r := range q.Rest {
		var ok bool
		switch r.Shard, ok = l.home(r.Account); {
		case !ok:
		case l.fills(l.successor()):
			byQueue[l.successor()] = append(byQueue[l.successor()], r)
		case l.fills(r.Shard): // the queue has survived, but may have delivered to the lost shard since
			if waiting, err := l.stillQueued(ctx, q.ID, r.Account); err != nil {
				return err
			} else if !waiting {
				byQueue[r.Shard] = append(byQueue[r.Shard], r)
			}
		}
	}
	fields := submitter.KeepAccounts(q.Fields, func(id covey.AccountID) bool {
		_, known := l.home(id)
		return known
	})
	for shard, rest := range byQueue {
		cmd := storage.Deliver{Time: earlier(q.Time, l.now), Hash: q.Hash, Sender: q.Sender, Rest: rest, Fields: fields}
		if err := l.requeue(ctx, shard, cmd, body); err != nil {
			return err
		}
	}
	return nil
}

// A queuedCopy is a queued message for one recipient.
type queuedCopy struct {
	id      covey.DeliveryID
	account covey.AccountID
}

// stillQueued reports whether the surviving successor has yet to deliver a message to an account of
// a lost shard. That cannot change until the lost shard is opened.
func (l *loader) stillQueued(ctx context.Context, id covey.DeliveryID, account covey.AccountID) (bool, error) {
	if l.waiting == nil && l.survivors != nil {
		l.waiting = map[queuedCopy]bool{}
		err := l.survivors.Queue(ctx, l.successor(), func(q *storage.Queued) error {
			for _, r := range q.Rest {
				if l.fills(r.Shard) {
					l.waiting[queuedCopy{q.ID, r.Account}] = true
				}
			}
			return nil
		})
		if err != nil {
			return false, storeError(l.successor(), err)
		}
	}
	return l.waiting[queuedCopy{id, account}], nil
}

// requeue adds a message to a shard's delivery queue, under a new ID.
func (l *loader) requeue(ctx context.Context, shard covey.ShardID, cmd storage.Deliver, body backup.Body) error {
	if l.dryRun {
		l.queued()
		return nil
	}
	// The old ID may be in the queues of several shards that now are one.
	var err error
	if cmd.ID, err = l.mail.NewDeliveryID(ctx, shard); err != nil {
		return storeError(shard, err)
	}
	return l.enqueue(ctx, shard, cmd, body, func(r *storage.Result) {
		if r.Err == nil {
			l.queued()
			return
		}
		for _, rest := range cmd.Rest {
			l.problem(rest.Account, deliverySubject, 1, r.Err)
		}
	})
}

// pendingPart returns the part of an outbound message that was not sent yet, and which of its
// recipients were held: by the hold on their author's account, or for another reason.
func pendingPart(m *backup.Outgoing) (out *storage.Outgoing, byAuthor, held []uint32) {
	out = &storage.Outgoing{Envelope: m.Envelope}
	for _, r := range m.Recipients {
		// A recipient that failed, but was not reported yet, is tried again so that the sender gets a bounce.
		if r.State == storage.Waiting || r.State == storage.Trying || r.State == storage.Failed {
			if r.Held && r.Reply == fixedtext.AccountHeld {
				byAuthor = append(byAuthor, uint32(len(out.Recipients)))
			} else if r.Held && !r.IsJournal() && !r.Suspended() { // the queue holds that again
				held = append(held, uint32(len(out.Recipients)))
			}
			out.Recipients = append(out.Recipients, r.Addressee)
		}
	}
	return out, byAuthor, held
}

// heldAccounts lists the accounts that are on hold in a backup. The queue alone does not show all of their
// mail as held, because it holds a message only once that is due.
type heldAccounts []covey.AccountID

func (h *heldAccounts) add(page *directory.Dump) {
	for i := range page.Accounts {
		if a := &page.Accounts[i]; !a.SendHold().Since.IsZero() { // also if it was ending, perhaps by removing the mail
			*h = append(*h, a.ID)
		}
	}
}

// covers reports whether the user of one of the accounts wrote a message or had it forwarded.
func (h heldAccounts) covers(m *backup.Outgoing) bool {
	return slices.ContainsFunc(m.Recipients, func(r storage.OutgoingRecipient) bool {
		if c := r.Forward.Cause; slices.Contains(h, c.Writer) || slices.Contains(h, c.Forwarder) {
			return true
		}
		if f := &r.Forward; r.Forwarded() {
			return f.Account == 0 && f.Sender == storage.SenderLoggedIn && slices.Contains(h, f.SenderAccount)
		}
		return slices.Contains(h, m.Account)
	})
}

// holdOf returns why a message that is restored into a running cluster is held. The operator may since have
// removed the mail of an account on hold as a thief's, so it must not be released with the rest.
func (h heldAccounts) holdOf(m *backup.Outgoing, byAuthor, held []uint32) restorehold.Kind {
	if len(byAuthor) > 0 || h.covers(m) {
		return restorehold.ByOperator
	}
	return holdOf(m, held)
}

// holdOf returns why a restored message is held, given the recipients that were held in the backup.
func holdOf(m *backup.Outgoing, held []uint32) restorehold.Kind {
	if len(held) == 0 || restorehold.KindOf(m.Hash) == restorehold.ForReview {
		return restorehold.ForReview
	}
	return restorehold.ByOperator
}

// loadOutgoing restores an outbound message for the recipients who do not have it yet.
func (l *loader) loadOutgoing(ctx context.Context, m *backup.Outgoing, body backup.Body) error {
	out, byAuthor, held := pendingPart(m)
	shard, known := l.home(m.Account)
	if !known {
		shard = l.successor()
		// A purged account's held mail is found by its ID, which a new cluster never assigns again.
		if l.only != nil || len(byAuthor)+len(held) == 0 {
			out.Account = 0
		}
	}
	out.Held = l.only != nil || len(held) == len(out.Recipients)
	letter := storage.Letter{OutgoingMessage: m.OutgoingMessage}
	if m.Copy != nil {
		letter.Copy = *m.Copy
	}
	switch {
	case !l.fills(shard) || len(out.Recipients) == 0 || isRecalled(m):
		return nil
	case l.dryRun:
		l.queued()
		return nil
	case known && letter.Copy != storage.Located{} && !letter.Begun():
		var err error
		if out.Draft, err = l.findCopy(ctx, transfer.Account{ID: m.Account, Shard: shard}, letter.Copy); err != nil {
			return err
		}
	}
	var number uint64
	done := func(r *storage.Result) {
		if r.Err != nil {
			l.problem(m.Account, outboundSubject, 1, r.Err)
		} else if len(r.Placed) > 0 {
			number = r.Placed[0].Outgoing
			l.queued()
		}
	}
	cmd := storage.Deliver{ID: m.ID, Time: earlier(m.Time, l.now), Sender: m.Sender, Outgoing: out, LimitPerKind: true}
	if l.only != nil {
		cmd.Hash = l.onHold.holdOf(m, byAuthor, held).Mark()
	} else if len(held) > 0 {
		cmd.Hash = holdOf(m, held).Mark()
	}
	if err := l.enqueue(ctx, shard, cmd, body, done); err != nil || out.Held || len(held)+len(byAuthor) == 0 {
		return err
	}
	if err := l.pipe.flush(ctx); err != nil || number == 0 {
		return err
	}
	hold := func(recipients []uint32, reason string) error {
		if len(recipients) == 0 {
			return nil
		}
		cmd := storage.ChangeOutgoing{Selection: storage.Selection{Message: number, Recipients: recipients}, Change: storage.Hold, Time: l.now, Reason: reason}
		return l.pipe.add(ctx, shard, step{cmd: cmd, done: done})
	}
	// The queue would not hold the mail again if its author has been removed.
	return errors.Join(hold(held, ""), hold(byAuthor, fixedtext.AccountHeld))
}

// enqueue queues a Deliver with a body from the backup. If the body is damaged, done gets that error.
func (l *loader) enqueue(ctx context.Context, shard covey.ShardID, cmd storage.Deliver, body backup.Body, done func(*storage.Result)) error {
	up, err := l.upload(ctx, shard, body)
	if isDamage(err) {
		done(&storage.Result{Err: err})
		return nil
	} else if err != nil {
		return err
	}
	cmd.Heading, cmd.Summary, cmd.Body = up.Heading, up.Summary, up.Body
	if err := l.pipe.add(ctx, shard, step{cmd, body.Size, done}); err != nil {
		return err
	}
	// While the shard remembers the ID, it would take the delivery to one of its own accounts for a repeat.
	return l.pipe.add(ctx, shard, step{cmd: storage.Confirm{IDs: []covey.DeliveryID{cmd.ID}}, done: func(*storage.Result) {}})
}

var errFound = errors.New("found")

// findCopy returns the Draft that links a scheduled message to the sender's restored copy, so that
// the sender can still cancel it. The link gives the copy a new UID in the same folder. The result
// is nil if the copy was not restored.
func (l *loader) findCopy(ctx context.Context, a transfer.Account, at storage.Located) (draft *storage.Draft, err error) {
	saved, err := l.src.Account(ctx, transfer.Account{ID: a.ID, Shard: l.from})
	if isDamage(err) { // already listed
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	listing, err := l.mail.Folders(ctx, a)
	if err != nil {
		return nil, storeError(a.Shard, err)
	}
	for _, box := range listing.Folders {
		if box.ID == 0 || !slices.ContainsFunc(saved.Folders, func(f backup.Folder) bool { return f.ID == at.Mailbox && f.Name == box.Name }) {
			continue
		}
		err := l.mail.Messages(ctx, a, box.ID, 0, func(m *storage.Message) error {
			if m.UID != at.UID {
				return nil
			}
			draft = &storage.Draft{Mailbox: box.ID, UID: m.UID, To: box.Name, Flags: m.Flags}
			return errFound
		})
		if err != nil && !errors.Is(err, errFound) {
			return nil, storeError(a.Shard, err)
		}
	}
	return draft, nil
}
