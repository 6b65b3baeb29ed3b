package submission

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/storage"
)

const (
	maxScheduleAhead = 366 * 24 * time.Hour
	maxPending       = storage.MaxRecords // the most pending messages that an account can have
)

// UndoDelay returns how long a message is held for a given undo period. It adds a third to allow
// for reaction time and network latency.
func UndoDelay(period time.Duration) time.Duration { return period * 4 / 3 }

// CanSchedule reports whether the cluster level supports scheduling and undo.
func (s *Session) CanSchedule() bool { return s.cfg.Delivery.Letters() }

// CheckSendTime returns a covey.Invalid error unless the send time is in the year following now.
func CheckSendTime(at, now time.Time) error {
	switch {
	case !at.After(now):
		return userError(covey.Invalid, "That time is in the past.")
	case at.After(now.Add(maxScheduleAhead)):
		return userError(covey.Invalid, "You can schedule a message up to one year ahead.")
	}
	return nil
}

// Pending is a queued message that can still be canceled, because it is scheduled or within its undo
// period. In the result of Send, only Number, ID and At are set.
type Pending struct {
	Number      uint64 // identifies the message in the queue
	ID          string // draft ID
	At          time.Time
	Subject, To string
	Copy        storage.Located // the copy in Sent
}

// Pending returns the user's pending messages, earliest first.
func (s *Session) Pending(ctx context.Context) ([]Pending, error) {
	queued, err := s.mail.Letters(maxPending)
	if err != nil {
		return nil, err
	}
	var list []Pending
	for i := range queued {
		if m := &queued[i]; !m.Begun() && !m.Recalled() {
			list = append(list, s.describe(ctx, m))
		}
	}
	slices.SortStableFunc(list, func(a, b Pending) int { return a.At.Compare(b.At) })
	return list, nil
}

// describe returns the Pending for a queue entry, even if the message itself cannot be read.
func (s *Session) describe(ctx context.Context, m *storage.Letter) Pending {
	var to []string
	for _, r := range m.Recipients {
		to = append(to, textclean.Line(r.Address, MaxAddressField))
	}
	_, summary, err := s.cfg.Mailboxes.Stored(ctx, s.user.Account.Shard, covey.BodyID(m.Number))
	if err != nil {
		s.cfg.Logger.Debug("cannot read summary of pending message", "err", err)
		summary = new(message.Summary)
	}
	return Pending{
		Number: m.Number, ID: s.draftID(summary.Header.MessageID), At: m.NotBefore, Copy: m.Copy,
		Subject: textclean.Line(summary.Header.SubjectText(), MaxSubject), To: strings.Join(to, ", "),
	}
}

// Status returns the Result for a draft that is known to have been sent. If the queue cannot be
// read, the message is reported as no longer pending.
func (s *Session) Status(ctx context.Context, id string) (result Result) {
	list, _ := s.Pending(ctx)
	for i := range list {
		if list[i].ID == id {
			result.Pending = &list[i]
		}
	}
	return result
}

// ErrTooLate means that a message can no longer be canceled because its delivery has started.
var ErrTooLate = covey.Errorf(covey.Denied, "the message has already been sent")

// Cancel removes a pending message from the queue, moves it back to Drafts and returns its UID
// there. The number is Pending.Number, or may be 0 if the draft ID is given. Cancel is idempotent.
func (s *Session) Cancel(ctx context.Context, number uint64, id string) (covey.UID, error) {
	uid, err := s.dequeue(ctx, number, id)
	if err != nil {
		return 0, err
	}
	if d, err := s.loadCanceled(ctx, uid); err == nil { // any error is reported later, when the draft is opened
		s.writeTombstone(ctx, d.ID, d.Version+1)
	}
	return uid, nil
}

// CancelAndDelete is like Cancel, but deletes the message. It is meant for messages that the user
// did not write, such as an unsubscribe request.
func (s *Session) CancelAndDelete(ctx context.Context, number uint64, id string) error {
	uid, err := s.dequeue(ctx, number, id)
	switch {
	case err == nil:
		return s.DeleteDraft(ctx, uid)
	case !errors.Is(err, ErrTooLate) || id == "":
		return err
	}
	sent, err := s.wasSent(ctx, id) // if it was not sent, an earlier attempt deleted it
	if err == nil && sent {
		err = ErrTooLate
	}
	return err
}

// dequeue moves a pending message back to Drafts and returns its UID there.
func (s *Session) dequeue(ctx context.Context, number uint64, id string) (covey.UID, error) {
	unlock, err := s.Lock(ctx, id)
	if err != nil {
		return 0, err
	}
	defer unlock()
	number = s.currentNumber(ctx, number, id)
	queued, _ := s.mail.Letters(maxPending) // needed only for logging and to refund the rate limit
	uid, err := s.moveBack(ctx, number)
	switch {
	case err == nil:
		if i := slices.IndexFunc(queued, func(m storage.Letter) bool { return m.Number == number }); i >= 0 {
			m := &queued[i].OutgoingMessage
			s.cfg.Logger.Info("taken back", "delivery", m.ID.String(), "from", m.Sender, "rcpts", len(m.Recipients)) // mail.log event name
			s.cfg.Delivery.Refund(ctx, s.charged(*m))
		}
		return uid, nil
	case errors.Is(err, covey.Denied):
		return 0, ErrTooLate
	case !errors.Is(err, covey.NotFound):
		return 0, err
	}
	_, uid, err = s.findLatest(ctx, storage.Drafts, id) // an earlier attempt may have succeeded
	if err == nil && (id == "" || uid == 0) {
		return 0, ErrTooLate
	}
	return uid, err
}

// charged returns a queued message with the account whose sending limits it counts against. In a shared
// mailbox that is the delegate.
func (s *Session) charged(m storage.OutgoingMessage) *storage.OutgoingMessage {
	m.Account = s.user.Account.Actor().ID
	return &m
}

// currentNumber returns the number of a pending message. The caller's is 0 if it was lost in a leader
// change during Send, and is outdated if the account has moved to another shard since.
func (s *Session) currentNumber(ctx context.Context, number uint64, id string) uint64 {
	if id != "" && (number == 0 || s.mail.HasMoved()) {
		if p := s.Status(ctx, id).Pending; p != nil {
			return p.Number
		}
	}
	return number
}

// moveBack issues the command that turns a queued message into a draft.
func (s *Session) moveBack(ctx context.Context, number uint64) (covey.UID, error) {
	drafts, err := s.mail.SpecialFolder(ctx, storage.Drafts)
	if err != nil {
		return 0, err
	}
	placed, err := s.mail.TakeBack(ctx, number, drafts, covey.Flags{System: covey.Seen | covey.Draft})
	return placed.UID, err
}

// loadCanceled loads a draft that was removed from the queue. If sending it flagged the original
// message as answered or forwarded, that flag is cleared.
func (s *Session) loadCanceled(ctx context.Context, uid covey.UID) (*Draft, error) {
	d, err := s.LoadDraft(ctx, uid, "")
	if err == nil && !d.OriginalFlagged {
		s.flagOriginal(ctx, &d.Fields, storage.RemoveFlags)
	}
	return d, err
}

// cancelPending removes queued versions of a draft that is about to be sent again, so that only one
// is delivered. This happens if the user moved a pending message from Sent to Drafts and edited it.
func (s *Session) cancelPending(ctx context.Context, id string) error {
	queued, err := s.mail.Letters(maxPending)
	if err != nil {
		return err
	}
	for i := range queued {
		m := &queued[i]
		if m.Begun() || s.describe(ctx, m).ID != id {
			continue
		}
		uid, err := s.moveBack(ctx, m.Number)
		if errors.Is(err, covey.NotFound) || errors.Is(err, covey.Denied) { // delivery has started
			continue
		}
		if err != nil {
			return err
		}
		s.cfg.Delivery.Refund(ctx, s.charged(m.OutgoingMessage))
		if err := s.DeleteDraft(ctx, uid); err != nil {
			s.cfg.Logger.Debug("cannot delete canceled message", "err", err)
		}
	}
	return nil
}

// A StillScheduledError reports that SendNow failed and the message keeps its scheduled time.
type StillScheduledError struct{ Err error }

// Error implements error.
func (e *StillScheduledError) Error() string { return "message is still scheduled: " + e.Err.Error() }

// Unwrap returns the cause.
func (e *StillScheduledError) Unwrap() error { return e.Err }

// SendNow cancels a scheduled message and sends it right away. If sending fails, it tries to
// restore the schedule and returns a *StillScheduledError. For any other error, a nil d means that
// canceling failed (see Cancel), and a non-nil d means that sending failed (see Send).
func (s *Session) SendNow(ctx context.Context, number uint64, id string) (d *Draft, result Result, err error) {
	scheduled, err := s.checkSendNow(ctx, s.currentNumber(ctx, number, id))
	if err != nil {
		return nil, result, &StillScheduledError{err}
	}
	uid, err := s.dequeue(ctx, number, id)
	if err != nil {
		return nil, result, err
	}
	if d, err = s.loadCanceled(ctx, uid); err != nil {
		return nil, result, err
	}
	d.hadSentCopy = true
	s = s.withExtraQuota() // rescheduling needs the extra quota too
	result, err = s.submit(ctx, d)
	switch {
	case errors.Is(err, errDuplicate):
		result, err = s.resolveDuplicate(ctx, d)
	case err == nil, !scheduled.After(s.cfg.Now()):
	case covey.KindOf(err) == covey.Unknown:
		// The message may have been sent. Rescheduling would change its date and defeat duplicate
		// detection.
	default:
		d.SendAt = scheduled
		if _, retryErr := s.submit(ctx, d); retryErr == nil || errors.Is(retryErr, errDuplicate) {
			err = &StillScheduledError{err}
		}
	}
	return d, result, err
}

// checkSendNow checks that a scheduled message could be submitted again now. Call it before
// removing the message from the queue. It returns the scheduled time, or zero if the message is not
// queued.
func (s *Session) checkSendNow(ctx context.Context, number uint64) (time.Time, error) {
	if err := s.cfg.Mailboxes.Room(s.user.Account.Shard); err != nil {
		return time.Time{}, err
	}
	queued, err := s.mail.Letters(maxPending)
	i := slices.IndexFunc(queued, func(m storage.Letter) bool { return m.Number == number && !m.Begun() })
	if err != nil || i < 0 {
		return time.Time{}, err
	}
	m := &queued[i].OutgoingMessage
	if from, err := covey.ParseSender(m.Sender); err == nil {
		if err := CheckSender(ctx, s.cfg.Directory, &s.user.Account, from); err != nil {
			return time.Time{}, err
		}
	}
	to, err := s.cfg.Delivery.CheckResubmit(ctx, s.charged(*m))
	if err != nil && !to.IsZero() {
		err = &RecipientError{to, err}
	}
	return m.NotBefore, err
}
