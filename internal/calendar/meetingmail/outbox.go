package meetingmail

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/service/walk"
	"github.com/covey-mail/covey/mailbox"
)

// announceTimeout limits one attempt to announce one change.
const announceTimeout = 2 * time.Minute

// errSuspended leaves an outbox as it is. A suspension can last for weeks, and is not a failure.
var errSuspended = fmt.Errorf("%w: %v", walk.ErrRateLimited, directory.ErrSuspended)

// An outbox sends the pending changes of one account.
type outbox struct {
	*Sender
	walk.Key
	log   *slog.Logger
	store *collection.Store

	progress map[string]*progress // by note
}

func (s *Sender) newOutbox(o walk.Key) *outbox {
	return &outbox{
		Sender: s, Key: o, progress: map[string]*progress{},
		log:   s.cfg.Logger.With("shard", uint32(o.Shard), "account", uint64(o.Account)),
		store: s.cfg.Collections.Open(mailbox.Objects{Account: s.cfg.Mailboxes.Account(o.Account, o.Shard, 0)}),
	}
}

// send announces the changes in order. A recipient who has to wait for one change also waits for the later
// ones, but the others do not.
func (o *outbox) send(ctx context.Context) error {
	list, err := o.pending(ctx)
	if err != nil {
		return err
	}
	waiting := map[covey.Address]error{}
	exhausted := map[covey.AccountID]bool{} // by actor
	for _, pending := range list {
		// A backlog is not parsed again while its first change waits, or it would delay new changes.
		if p := o.progress[string(pending.Note)]; p != nil && p.parked != nil && exhausted[p.actor] {
			for _, to := range p.parked {
				waiting[to] = cmp.Or(waiting[to], errNoRoom)
			}
			continue
		}
		if err := o.announce(ctx, pending, waiting); err != nil {
			return err
		}
		if p := o.progress[string(pending.Note)]; p != nil && p.parked != nil {
			exhausted[p.actor] = true
		}
	}
	return worstCause(waiting)
}

// worstCause does not let an expected delay hide an outage.
func worstCause(waiting map[covey.Address]error) (worst error) {
	for _, cause := range waiting {
		switch {
		case atLimit(cause), errors.Is(cause, directory.ErrSuspended):
			worst = cmp.Or(worst, walk.ErrRateLimited)
		case errors.Is(cause, directory.ErrMigrating):
			worst = fmt.Errorf("%w: %w", walk.ErrPostponed, cause)
		default:
			return cause
		}
	}
	return worst
}

func (o *outbox) pending(ctx context.Context) ([]collection.Announcement, error) {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	list, err := o.store.Announcements(ctx)
	if err != nil {
		return nil, err
	}
	// The nodes that stored the changes may know of accounts that this one would take for removed.
	return list, o.cfg.Directory.CatchUp(ctx)
}

// announce sends one change, and removes it unless it adds to the waiting recipients.
func (o *outbox) announce(ctx context.Context, pending collection.Announcement, waiting map[covey.Address]error) error {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	user, err := o.cfg.Directory.ByID(ctx, o.Account)
	switch {
	case errors.Is(err, covey.NotFound):
		return o.discard(ctx, pending, err)
	case err != nil:
		return err
	case user.Shard != o.Shard:
		return covey.Errorf(covey.Unavailable, "the account belongs to shard %d", user.Shard)
	}
	hosting := directory.Hosting{Directory: o.cfg.Directory}
	suspension := hosting.Suspension(user.Address.Domain)
	if suspension.Active {
		return errSuspended
	}
	ctx, held, err := o.cfg.Meetings.ReserveSending(ctx, pending)
	if err != nil {
		return err
	}
	defer held.Release()
	change, err := o.cfg.Meetings.Announcement(ctx, o.store, user, pending)
	expired := o.cfg.Now().Sub(cmp.Or(pending.New, pending.Old).Modified()) > maxWait && o.cfg.Now().Sub(suspension.Lifted) > maxWait
	if err != nil && (expired || !retryable(err)) {
		return o.discard(ctx, pending, err)
	} else if err != nil {
		return err
	}
	note := string(pending.Note)
	if o.progress[note] == nil {
		o.progress[note], err = loadProgress(ctx, o.cfg.Mailboxes.Account(o.Account, o.Shard, 0), change)
		if err != nil {
			return err
		}
	}
	a := &attempt{Sender: o.Sender, change: change, user: user, progress: o.progress[note], waiting: waiting, last: expired}
	a.paced = feature.Scheduling.On(o.cfg.Directory.Level())
	a.parked = nil
	if err := a.run(ctx); err != nil {
		return err
	}
	if err := cmp.Or(o.reportDiscarded(ctx, a), o.reportRefusal(ctx, a), o.reportFailures(ctx, a)); err != nil {
		return err
	}
	if len(a.postponed) > 0 {
		o.postpone(ctx, a)
		return nil
	}
	return o.remove(ctx, pending)
}

// postpone leaves a change in the outbox.
func (o *outbox) postpone(ctx context.Context, a *attempt) {
	if !a.waited && slices.ContainsFunc(a.postponed, func(to covey.Address) bool { return atLimit(a.waiting[to]) }) {
		a.waited = true
		o.limited.Inc()
		o.log.Info("meeting messages wait for a sending limit", "rcpts", len(a.postponed))
	}
	if !slices.ContainsFunc(a.postponed, func(to covey.Address) bool { return !errors.Is(a.waiting[to], errNoRoom) }) {
		a.parked = a.postponed
	}
	if a.paced && a.unsaved {
		if err := a.save(ctx); err != nil {
			o.log.Warn("cannot save the progress of meeting messages", "err", err)
		}
	}
}

func (o *outbox) remove(ctx context.Context, pending collection.Announcement) error {
	if err := o.store.Announced(ctx, pending); err != nil {
		return err
	}
	if p := o.progress[string(pending.Note)]; p != nil {
		p.drop(ctx)
	}
	delete(o.progress, string(pending.Note))
	return nil
}

func (o *outbox) discard(ctx context.Context, pending collection.Announcement, cause error) error {
	o.failed.Inc()
	o.log.Warn("meeting message not sent", "err", cause)
	return o.remove(ctx, pending)
}

// reportDiscarded returns to a guest what they entered in vain.
func (o *outbox) reportDiscarded(ctx context.Context, a *attempt) error {
	if len(a.change.Discarded) == 0 || a.discardReported {
		return nil
	}
	if err := o.notifyUsers(ctx, a, discardNotice(a.change)); err != nil {
		return err
	}
	a.discardReported = true
	a.unsaved = true
	return nil
}

// reportRefusal notifies those who have booked a room that it has declined, unless they got its reply. No change has
// both that and discarded lines, so they share the record of having been reported.
func (o *outbox) reportRefusal(ctx context.Context, a *attempt) error {
	refusal := a.change.Refusal
	if len(refusal.To) == 0 || a.discardReported {
		return nil
	}
	for _, to := range refusal.To {
		err := refusalNotice(refusal.Events).send(ctx, o.cfg, to)
		if retryable(err) && to.ID == a.user.ID { // another shard must not hold up this outbox
			return err
		}
	}
	a.discardReported = true
	a.unsaved = true
	return nil
}

// reportFailures tells the operator, the owner and the actor who did not get a change. It does not wait for
// the other recipients, who may take days.
func (o *outbox) reportFailures(ctx context.Context, a *attempt) error {
	if len(a.failures) == 0 {
		return nil
	}
	causes := map[covey.Address]error{}
	for _, f := range a.failures {
		causes[f.to] = f.err
	}
	if err := o.cfg.Meetings.Undelivered(ctx, o.store, a.user, a.change, causes); err != nil {
		o.log.Warn("cannot mark undelivered guests in the calendar", "err", err) // the notice still names them
	}
	if err := o.notifyUsers(ctx, a, failureNotice(a.change, a.failures)); err != nil {
		return err
	}
	o.failed.Inc()
	o.log.Warn("meeting message not sent", "rcpts", len(a.failures), "first", a.failures[0].to.String(), "err", a.failures[0].err)
	a.failures = nil
	a.unsaved = true
	return nil
}

// notifyUsers notifies the owner and the actor. It returns only errors that are worth a retry.
func (o *outbox) notifyUsers(ctx context.Context, a *attempt, n notice) error {
	if err := n.send(ctx, o.cfg, a.user); retryable(err) {
		return err
	}
	if actor := a.user.Delegate; actor != nil && !a.change.Private { // a notice has the title
		_ = n.send(ctx, o.cfg, actor.Account) // another shard must not hold up this outbox
	}
	return nil
}
