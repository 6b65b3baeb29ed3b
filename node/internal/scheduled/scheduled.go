// Package scheduled keeps scheduled messages from being sent in the name of an account that may no
// longer send. A scheduled message is one with a send time, whether from webmail, its undo period or
// FUTURERELEASE, whose delivery has not begun. What happens to it depends on
// directory.Service.ActiveSender:
//
//	disabled, blocked, withdrawn, or may not send       held in the queue
//	in a pending domain                                 held in the queue
//	in a suspended domain                               left to package outbound, which holds it
//	able to send again                                  released
//	removed, or handed over to another person           moved back to Drafts
//	purged                                              deleted
//
// The hold is the queue's ordinary one. An account record lists the recipients that this package has
// held, so that it never releases an operator's hold. The record moves and is backed up with the
// account. Its kind is storage.LetterRecord, its key is the delivery ID followed by ".held", and its
// value is a JSON array of recipient numbers.
//
// A message that was already due when an administrator disabled its sender is still delivered. The
// record of the same kind with the key "account.disabled" holds that time, in RFC 3339 form.
package scheduled

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

const (
	batchSize = 200 // queue entries read at a time

	// sourceTimeout limits the wait for the account source, because other mail waits meanwhile. After
	// it, the directory's last known state counts.
	sourceTimeout = time.Second
)

// A Guard applies the package's rules to shards of which this node has a replica. It has no state of
// its own, and all of its methods are idempotent. All fields are required.
type Guard struct {
	Directory *directory.Service
	Shards    mailbox.Shards
	Mailboxes *mailbox.Service
	Logger    *slog.Logger
}

// Stop is called for a message with a send time just before its first attempt. It reports whether the
// message must not be sent, in which case it is no longer due.
func (g Guard) Stop(ctx context.Context, shard covey.ShardID, m *storage.OutgoingMessage) (bool, error) {
	if m.Account == 0 {
		return false, nil
	}
	why := g.sender(ctx, m.Account)
	if !errors.Is(why, covey.Denied) && !errors.Is(why, covey.NotFound) {
		return false, why
	}
	r, err := g.Shards.Local(shard)
	if err != nil {
		return false, err
	}
	whole, err := r.Outgoing(m.Number) // m has only the recipients in one domain
	whole.Recipients = slices.DeleteFunc(whole.Recipients, storage.OutgoingRecipient.IsJournal)
	switch {
	case err != nil || !isScheduled(&whole):
		return false, err
	case errors.Is(why, directory.ErrNotActivated) && g.dueWhenMadePending(ctx, shard, &whole):
		return false, nil
	case errors.Is(why, covey.Denied) && g.dueWhenDisabled(shard, &whole):
		return false, nil
	case errors.Is(why, covey.Denied):
		return true, g.hold(ctx, shard, &whole, why)
	}
	return g.cancelRemoved(ctx, shard, &whole)
}

const (
	disabledKey = "account.disabled"
	disabledTTL = 30 * 24 * time.Hour // after that, a message that has still not been attempted is held
)

// NoteDisabled records when an enabled account was disabled. Without that record, as for an account
// from an external source, messages that were already due are held too. It works on any node.
func (g Guard) NoteDisabled(ctx context.Context, a directory.Account, at time.Time) error {
	return g.Mailboxes.Account(a.ID, a.Shard, 0).PutRecords(ctx, storage.RecordChange{
		Kind: storage.LetterRecord, Key: disabledKey, Value: at.AppendFormat(nil, time.RFC3339), Expires: at.Add(disabledTTL),
	})
}

// dueWhenDisabled reports whether a message was free to go before its sender was disabled.
func (g Guard) dueWhenDisabled(shard covey.ShardID, m *storage.OutgoingMessage) bool {
	r, err := g.mail(shard, m).RecordHere(storage.LetterRecord, disabledKey)
	if err != nil {
		return false
	}
	disabled, err := time.Parse(time.RFC3339, string(r.Value))
	return err == nil && m.NotBefore.Before(disabled) && !g.Holds(shard, m)
}

// dueWhenMadePending reports whether a message was free to go before its sender's domain went back to pending.
func (g Guard) dueWhenMadePending(ctx context.Context, shard covey.ShardID, m *storage.OutgoingMessage) bool {
	a, err := g.Directory.ByID(ctx, m.Account)
	since := directory.Options{Directory: g.Directory}.Domain(a.Address.Domain)[option.Pending].Changed
	return err == nil && !m.NotBefore.After(since) && !g.Holds(shard, m)
}

// Review applies the rules to all scheduled messages in a shard. It does not hold a message that is
// already due; that is left to Stop.
func (g Guard) Review(ctx context.Context, shard covey.ShardID) error {
	return g.each(shard, func(m *storage.OutgoingMessage) error {
		switch why := g.sender(ctx, m.Account); {
		case why == nil:
			return g.release(ctx, shard, m)
		case errors.Is(why, covey.NotFound):
			_, err := g.cancelRemoved(ctx, shard, m)
			return err
		case !errors.Is(why, covey.Denied):
			return why
		case m.NotBefore.After(time.Now()):
			return g.hold(ctx, shard, m, why)
		}
		return nil
	})
}

// CancelAll moves all of an account's scheduled messages back to Drafts.
func (g Guard) CancelAll(ctx context.Context, a directory.Account) error {
	if _, err := g.Shards.Read(ctx, a.Shard); err != nil {
		return err
	}
	return g.each(a.Shard, func(m *storage.OutgoingMessage) error {
		if m.Account != a.ID {
			return nil
		}
		return g.cancel(ctx, a.Shard, m)
	})
}

// Holds reports whether the Guard has held a message, and will release it when its sender can send.
func (g Guard) Holds(shard covey.ShardID, m *storage.OutgoingMessage) bool {
	held, _ := g.held(shard, m)
	return len(held) > 0
}

// Forget leaves a message that the Guard has held to the operator.
func (g Guard) Forget(ctx context.Context, shard covey.ShardID, m *storage.OutgoingMessage) error {
	if held, err := g.held(shard, m); len(held) == 0 {
		return err
	}
	return g.mail(shard, m).PutRecords(ctx, storage.RecordChange{Op: storage.DropRecord, Kind: storage.LetterRecord, Key: heldKey(m)})
}

func (g Guard) sender(ctx context.Context, id covey.AccountID) error {
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	_, err := g.Directory.ActiveSender(ctx, id)
	if errors.Is(err, directory.ErrSuspended) {
		return nil
	}
	return err
}

func (g Guard) mail(shard covey.ShardID, m *storage.OutgoingMessage) *mailbox.Account {
	return g.Mailboxes.Account(m.Account, shard, 0)
}

func hasSendTime(m *storage.OutgoingMessage) bool { return m.Account != 0 && !m.NotBefore.IsZero() }

func isScheduled(m *storage.OutgoingMessage) bool {
	return len(m.Recipients) > 0 && hasSendTime(m) && !(&storage.Letter{OutgoingMessage: *m}).Begun()
}

// each calls fn for the scheduled messages in the local replica. It continues after an error from fn,
// and returns the first.
func (g Guard) each(shard covey.ShardID, fn func(*storage.OutgoingMessage) error) (first error) {
	r, err := g.Shards.Local(shard)
	if err != nil {
		return err
	}
	for after := uint64(0); ; {
		list, next, err := storage.OutgoingFilter{Match: hasSendTime}.Read(r, after, batchSize)
		if err != nil || next == 0 {
			return cmp.Or(first, err)
		}
		after = next
		for i := range list {
			list[i].Recipients = slices.DeleteFunc(list[i].Recipients, storage.OutgoingRecipient.IsJournal)
			if !isScheduled(&list[i]) {
				continue
			}
			switch err := fn(&list[i]); covey.KindOf(err) {
			case covey.NotFound: // the message has just left the queue
			case covey.Unavailable, covey.Unknown: // each further message would wait for the shard too
				if err != nil {
					return err
				}
			default:
				first = cmp.Or(first, err)
			}
		}
	}
}

func heldKey(m *storage.OutgoingMessage) string { return m.ID.String() + ".held" }

// held returns the numbers of the recipients that the Guard has held.
func (g Guard) held(shard covey.ShardID, m *storage.OutgoingMessage) (numbers []uint32, _ error) {
	if m.Account == 0 || m.NotBefore.IsZero() {
		return nil, nil
	}
	r, err := g.mail(shard, m).RecordHere(storage.LetterRecord, heldKey(m))
	if errors.Is(err, covey.NotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(r.Value, &numbers); err != nil {
		return nil, covey.Errorf(covey.Corrupt, "decode the held recipients of message %s: %w", m.ID, err)
	}
	return numbers, nil
}

// hold holds the recipients that are not held yet. The record comes first, so that a crash cannot
// leave a hold that looks like an operator's.
func (g Guard) hold(ctx context.Context, shard covey.ShardID, m *storage.OutgoingMessage, why error) error {
	needsHold := func(r storage.OutgoingRecipient) bool { return !r.Held || r.Suspended() }
	if !slices.ContainsFunc(m.Recipients, needsHold) {
		return nil
	}
	numbers, _ := g.held(shard, m) // an unreadable record is replaced
	for _, r := range m.Recipients {
		if needsHold(r) && !slices.Contains(numbers, r.Number) {
			numbers = append(numbers, r.Number)
		}
	}
	value, _ := json.Marshal(numbers) // cannot fail
	err := g.mail(shard, m).PutRecords(ctx, storage.RecordChange{Kind: storage.LetterRecord, Key: heldKey(m), Value: value})
	if errors.Is(err, covey.Limit) || errors.Is(err, covey.TooBig) {
		g.Logger.Warn("a held scheduled message will need `covey queue release`", "delivery", m.ID.String(), "err", err)
	} else if err != nil {
		return err
	}
	if err := g.change(ctx, shard, storage.Selection{Message: m.Number}, storage.Hold); err != nil {
		return err
	}
	g.Logger.Info("scheduled message held", "delivery", m.ID.String(), "from", m.Sender, "reason", why.Error())
	return nil
}

func (g Guard) release(ctx context.Context, shard covey.ShardID, m *storage.OutgoingMessage) error {
	numbers, err := g.held(shard, m)
	if len(numbers) == 0 {
		return err
	}
	if err := g.Directory.CatchUp(ctx); err != nil || g.sender(ctx, m.Account) != nil { // this node may not have known of the disabling
		return err
	}
	if err := g.change(ctx, shard, storage.Selection{Message: m.Number, Recipients: numbers}, storage.Release); err != nil {
		return err
	}
	g.Logger.Info("scheduled message released", "delivery", m.ID.String(), "from", m.Sender)
	return g.Forget(ctx, shard, m)
}

// cancelRemoved cancels a message whose sender is not in the directory, unless it was due and free to
// go when the sender was removed. It reports whether it did.
func (g Guard) cancelRemoved(ctx context.Context, shard covey.ShardID, m *storage.OutgoingMessage) (bool, error) {
	stopped := func(removed time.Time) bool { return m.NotBefore.After(removed) || g.Holds(shard, m) }
	switch kept, err := g.Directory.RetainedByID(m.Account); {
	case err == nil && stopped(kept.Removed):
		return true, g.cancel(ctx, shard, m)
	case !errors.Is(err, covey.NotFound):
		return false, err
	}
	// Once an account has left this list, its purge has deleted what was still scheduled.
	drops, err := g.Directory.Drops(directory.MaxPage)
	if slices.ContainsFunc(drops, func(d directory.Drop) bool { return d.Account == m.Account && stopped(d.Time) }) {
		return true, g.change(ctx, shard, storage.Selection{Message: m.Number}, storage.Remove)
	}
	return false, err
}

// cancel moves a message back to Drafts, where the user finds it if the account returns.
func (g Guard) cancel(ctx context.Context, shard covey.ShardID, m *storage.OutgoingMessage) error {
	_, err := g.mail(shard, m).TakeBack(ctx, m.Number, "Drafts", covey.Flags{System: covey.Draft | covey.Seen})
	switch {
	case err == nil:
	case errors.Is(err, covey.Denied): // delivery has begun
		return nil
	case errors.Is(err, covey.Unavailable), errors.Is(err, covey.Unknown):
		return err
	default: // it cannot be stored in Drafts, but still must not be sent
		if err := g.change(ctx, shard, storage.Selection{Message: m.Number}, storage.Remove); err != nil {
			return err
		}
	}
	g.Logger.Info("send canceled", "delivery", m.ID.String(), "from", m.Sender, "rcpts", len(m.Recipients))
	return g.Forget(ctx, shard, m)
}

func (g Guard) change(ctx context.Context, shard covey.ShardID, which storage.Selection, change storage.OutgoingChange) error {
	_, err := g.Shards.Propose(ctx, shard, storage.ChangeOutgoing{Selection: which, Change: change, Time: time.Now()})
	return err
}
