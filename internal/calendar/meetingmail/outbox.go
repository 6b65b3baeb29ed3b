package meetingmail

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/service/walk"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// announceTimeout limits one attempt to announce one change.
const announceTimeout = 2 * time.Minute

// An outbox sends the pending changes of one account.
type outbox struct {
	*Sender
	walk.Key
	log   *slog.Logger
	store *collection.Store

	// progress saves work on a retry, by note. If it is lost, the shards recognize what they already have.
	progress map[string]*progress
}

// progress is what earlier attempts have done for one change.
type progress struct {
	finished map[mailCopy]bool
	failures []failure
	reported bool
}

// A mailCopy is one recipient's copy of a mail.
type mailCopy struct {
	id string
	to covey.Address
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
	for _, pending := range list {
		if err := o.announce(ctx, pending, waiting); err != nil {
			return err
		}
	}
	for _, cause := range waiting {
		if errors.Is(cause, directory.ErrMigrating) {
			return fmt.Errorf("%w: %w", walk.ErrPostponed, cause)
		}
		return cause
	}
	return nil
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
	change, err := o.cfg.Meetings.Announcement(ctx, o.store, user, pending)
	expired := o.cfg.Now().Sub(cmp.Or(pending.New, pending.Old).Modified()) > maxWait
	if err != nil && (expired || !retryable(err)) {
		return o.discard(ctx, pending, err)
	} else if err != nil {
		return err
	}
	note := string(pending.Note)
	if o.progress[note] == nil {
		o.progress[note] = &progress{finished: map[mailCopy]bool{}}
	}
	a := &attempt{Sender: o.Sender, change: change, user: user, progress: o.progress[note], waiting: waiting, last: expired}
	if err := a.run(ctx); err != nil || a.postponed {
		return err
	}
	if len(a.failures) > 0 && !a.reported {
		if err := o.report(ctx, a); err != nil {
			return err
		}
		a.reported = true
	}
	return o.remove(ctx, pending)
}

func (o *outbox) remove(ctx context.Context, pending collection.Announcement) error {
	err := o.store.Announced(ctx, pending)
	if err == nil {
		delete(o.progress, string(pending.Note))
	}
	return err
}

func (o *outbox) discard(ctx context.Context, pending collection.Announcement, cause error) error {
	o.failed.Inc()
	o.log.Warn("meeting message not sent", "err", cause)
	return o.remove(ctx, pending)
}

// report tells the operator, the owner and the actor who did not get a change.
func (o *outbox) report(ctx context.Context, a *attempt) error {
	if err := o.notify(ctx, a.user, a); retryable(err) {
		return err
	}
	if actor := a.user.Delegate; actor != nil {
		_ = o.notify(ctx, actor.Account, a) // another shard must not hold up this outbox
	}
	o.failed.Inc()
	o.log.Warn("meeting message not sent", "rcpts", len(a.failures), "first", a.failures[0].to.String(), "err", a.failures[0].err)
	return nil
}

// notify ignores the quota.
func (o *outbox) notify(ctx context.Context, to directory.Account, a *attempt) error {
	lang := account.NoticeLanguage(ctx, o.cfg.Directory, o.cfg.Mailboxes, to)
	notice := failureNotice(lang, to.Address, a.change, a.failures)
	notice.Date = o.cfg.Now()
	_, err := o.cfg.Mailboxes.Account(to.ID, to.Shard, 0).Append(ctx, storage.Inbox, mailbox.AppendMessage{}, bytes.NewReader(notice.Bytes()))
	return err
}
