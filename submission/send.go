package submission

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// sendTimeout limits the delivery of a message after it has been stored.
const sendTimeout = time.Minute

// A Copy describes what happened to the user's own copy of a sent message.
type Copy uint8

// What can happen to the user's copy.
const (
	CopyInSent    Copy = iota
	CopyInDrafts       // the draft could not be moved to Sent or deleted
	CopyDiscarded      // no copy was kept, because the mailbox is over quota
)

// A Result describes a message that was accepted for delivery.
type Result struct {
	Copy    Copy
	Pending *Pending // set while the message can still be canceled
	Held    bool     // the account is on hold, and some or all recipients must wait until it is released
}

// An UnsentError reports that a message was saved in Drafts but not sent.
type UnsentError struct {
	UID covey.UID
	Err error
}

// Error implements error.
func (e *UnsentError) Error() string { return fmt.Sprintf("draft %d was not sent: %v", e.UID, e.Err) }

// Unwrap returns the cause.
func (e *UnsentError) Unwrap() error { return e.Err }

// A ChangedError reports that a different version of the draft has already been sent. The Draft has
// been given a new ID and is not stored, so the front end should return it to the editor.
type ChangedError struct {
	LostFiles bool // the draft's attachments have to be added again
}

// Error implements error.
func (e *ChangedError) Error() string { return "a different version of the draft was already sent" }

// Unwrap returns covey.Conflict.
func (e *ChangedError) Unwrap() error { return covey.Conflict }

// errDuplicate is returned by submit if a message with the draft's ID has already been sent.
var errDuplicate = errors.New("message was already sent")

// Send sends d after the user's undo period, or at d.SendAt. Sending the same draft again succeeds
// without delivering it twice. After an *UnsentError the message is in Drafts. After any other
// error, including a *ChangedError, it has not been stored.
func (s *Session) Send(ctx context.Context, d *Draft) (Result, error) {
	result, err := s.submit(ctx, d)
	if errors.Is(err, errDuplicate) {
		return s.resolveDuplicate(ctx, d)
	}
	return result, err
}

// submit sends d. The order of its steps ensures that the text is always stored at least once and
// that a retry does not send a second message:
//
//  1. Check whether the message is already in Sent, or was moved from there.
//  2. Store it in Drafts with the submitPending keyword.
//  3. Queue it for its send time. The same command moves the draft to Sent.
//
// If there is no undo period, or the cluster level is too low, step 3 delivers immediately and the
// draft is moved afterwards. A retry then has the same bytes, which shards recognize as a resend.
func (s *Session) submit(ctx context.Context, d *Draft) (Result, error) {
	unlock, err := s.Lock(ctx, d.ID)
	if err != nil {
		return Result{}, err
	}
	defer unlock()
	if err := s.prepare(ctx, d); err != nil {
		return Result{}, err
	}
	if d.SendAt.IsZero() {
		s = s.withExtraQuota()
	}
	saved, err := s.storeAndOpen(ctx, d, submitPending)
	if err != nil {
		return Result{}, err
	}
	defer saved.view.Close()
	full, err := s.isOverQuota(ctx)
	if err != nil {
		return Result{}, s.unsent(ctx, saved, err)
	}
	full = full && d.SendAt.IsZero() && !d.hadSentCopy // a scheduled message passed the quota check when it was stored

	// From here on the message is sent even if the client disconnects.
	ctx, cancel := context.WithTimeout(s.svc.baseCtx, sendTimeout)
	defer cancel()
	t, err := s.newTransaction(ctx, &d.Fields, s.cfg.Directory)
	if err == nil && !full {
		err = s.setHold(ctx, d, saved, &t.envelope)
	}
	if err == nil {
		err = s.deliver(ctx, saved, t)
	}
	if covey.KindOf(err) == covey.Unknown { // if the message was queued after all, the same command moved the draft to Sent
		if sent, checkErr := s.wasSent(ctx, d.ID); checkErr == nil && sent {
			return s.Status(ctx, d.ID), nil
		}
	}
	if err != nil {
		return Result{}, s.unsent(ctx, saved, err)
	}
	result := Result{Held: s.isHeld(ctx, d, t)}
	switch sub := t.envelope.Submission; {
	case full:
		result.Copy = s.discardCopy(ctx, saved, t, d.ID)
	case sub.Draft == nil:
		result.Copy = s.moveToSent(ctx, saved, t)
	default:
		s.cfg.Delivery.Confirm(t.receipt)
		result.Pending = &Pending{Number: t.receipt.Outgoing, ID: d.ID, At: sub.HoldUntil}
	}
	s.flagOriginal(ctx, &d.Fields, storage.AddFlags)
	return result, nil
}

// prepare checks that d should be sent, and reconciles it with what is already stored or queued.
func (s *Session) prepare(ctx context.Context, d *Draft) error {
	if err := s.checkSuperseded(ctx, d); err != nil {
		return err
	}
	if _, err := s.reconcile(ctx, d); err != nil {
		return err
	}
	if sent, err := s.wasSent(ctx, d.ID); err != nil || sent {
		return cmp.Or(err, errDuplicate)
	}
	if err := s.cancelPending(ctx, d.ID); err != nil {
		return err
	}
	d.OriginalFlagged = s.isOriginalFlagged(ctx, &d.Fields)
	return nil
}

// setHold delays a message until d.SendAt, or for the undo period.
func (s *Session) setHold(ctx context.Context, d *Draft, saved *openDraft, e *delivery.Envelope) error {
	until := d.SendAt
	if until.IsZero() && d.CalendarReply == nil { // a later answer from the calendar would overtake a held one
		until = s.cfg.Now().Add(UndoDelay(s.user.Undo()))
	}
	if !until.After(s.cfg.Now()) || !s.CanSchedule() || s.user.Account.ReadOnly() { // undo would leave a draft
		return nil
	}
	if err := s.recordScheduler(ctx, d, e.From); err != nil {
		return err
	}
	sent, err := s.mail.SpecialFolder(ctx, storage.Sent)
	e.Submission.HoldUntil = until
	e.Submission.Draft = &delivery.Draft{Mailbox: saved.view.Mailbox().ID, UID: saved.uid, To: sent, Flags: covey.Flags{System: covey.Seen}}
	return err
}

// A transaction is one attempt to deliver a draft.
type transaction struct {
	id       string // for Received and the mail log
	envelope delivery.Envelope
	receipt  delivery.Receipt
}

func (t *transaction) receivedField(hostname string, now time.Time) []byte {
	return []byte("Received: by " + hostname + " (Covey) id " + t.id + ";\r\n\t" + now.Format(time.RFC1123Z) + "\r\n")
}

// Check validates the sender and recipients of f as Send would, without sending anything. It leaves out the mail
// rules, which would count the message twice.
func (s *Session) Check(ctx context.Context, f *Fields) error {
	_, err := s.newTransaction(ctx, f, nil)
	return err
}

// newTransaction builds the envelope for f and applies the sending policy, and the mail rules of
// a directory unless that is nil.
func (s *Session) newTransaction(ctx context.Context, f *Fields, rules *directory.Service) (*transaction, error) {
	from, err := addrlist.Parse(f.From)
	if err == nil && len(from) != 1 {
		err = userError(covey.Invalid, "a message must have exactly one sender")
	}
	if err == nil {
		err = CheckSender(ctx, s.cfg.Directory, &s.user.Account, from[0].Address)
	}
	if err != nil {
		return nil, err
	}
	sub := &delivery.Submission{Account: s.user.Account}
	_, sub.UTF8 = headerAddress(from[0])
	rcpts := Recipients{Resolver: s.cfg.Delivery, User: &s.user.Account, From: from[0].Address, Max: s.cfg.MaxRecipients}
	client, _ := netip.ParseAddr(s.user.Remote) // an invalid address matches no rule
	rcpts.Rules = delivery.BeginRules(rules, delivery.RuleOrigin{Client: client, Account: rcpts.User, Sender: rcpts.From})
	for _, text := range []string{f.To, f.Cc, f.Bcc} {
		list, err := addrlist.Parse(text)
		if err != nil {
			return nil, err
		}
		for _, to := range list {
			count := len(rcpts.List)
			if _, err := rcpts.Add(ctx, to.Address); err != nil {
				s.cfg.logRejection(&rcpts, s.user.Remote, to.Address, err)
				return nil, err
			}
			if _, utf8 := headerAddress(to); utf8 && len(rcpts.List) > count {
				sub.UTF8 = true
			}
		}
	}
	if len(rcpts.List) == 0 {
		return nil, userError(covey.Invalid, "please add at least one recipient")
	}
	e := delivery.Envelope{From: from[0].Address, Recipients: rcpts.List, OneReply: true, Submission: sub, Rules: rcpts.Rules}
	return &transaction{id: NewID(), envelope: e}, nil
}

// logRejection logs a recipient for covey trace if a mail rule has rejected it.
func (c *Config) logRejection(list *Recipients, remote string, to covey.Address, err error) {
	rejection, ok := errors.AsType[*mailrule.Rejection](err)
	if !ok {
		return
	}
	c.Logger.Info("recipient refused", "txn", NewID(), "listener", c.Listener, "remote", remote,
		"from", list.From.String(), "to", to.String(), "code", smtpCode(err), "err", rejection.Error(),
		"user", list.User.Actor().Address.String(), list.Rules.LogAttr())
}

// deliver passes a stored draft to the delivery service, without its private header fields.
func (s *Session) deliver(ctx context.Context, saved *openDraft, t *transaction) error {
	o, err := s.open(ctx, saved.view.Mailbox().Name, saved.uid)
	if err != nil {
		return err
	}
	defer o.View.Close()
	data, err := o.sendable()
	if err != nil {
		return err
	}
	now := s.cfg.Now()
	t.envelope.Header = t.receivedField(s.cfg.Hostname, now)
	t.receipt, err = s.cfg.Delivery.Deliver(ctx, t.envelope, data)
	for _, outcome := range t.receipt.Outcomes { // empty after an error
		if outcome != nil && (err == nil || covey.KindOf(outcome).Temporary()) {
			err = outcome
		}
	}
	s.logTransaction(ctx, t, now, err)
	if err != nil && len(t.receipt.Outcomes) > 0 && !covey.KindOf(err).Temporary() {
		s.cfg.Delivery.Confirm(t.receipt) // no retry is expected after a permanent failure
	}
	return err
}

// unsent returns the *UnsentError for a stored draft. After a permanent failure it also clears
// submitPending, so that the next attempt gets a new date.
func (s *Session) unsent(ctx context.Context, saved *openDraft, cause error) error {
	if !covey.KindOf(cause).Temporary() {
		change := mailbox.Flags{UIDs: oneUID(saved.uid), Op: storage.RemoveFlags, Flags: covey.NewFlags(0, submitPending)}
		if _, err := saved.view.Store(ctx, change); err != nil {
			s.cfg.Logger.Debug("cannot clear "+submitPending+" on draft", "err", err)
		}
	}
	return &UnsentError{saved.uid, cause}
}

// logTransaction logs a delivery attempt in the same form as an SMTP transaction, so that
// `covey trace` can find it by address, Message-ID or delivery ID.
func (s *Session) logTransaction(ctx context.Context, t *transaction, started time.Time, err error) {
	code := smtpCode(err)
	var to []string
	for i, r := range t.envelope.Recipients {
		outcome := strconv.Itoa(code)
		if i < len(t.receipt.Outcomes) {
			outcome = strconv.Itoa(smtpCode(t.receipt.Outcomes[i]))
			if t.receipt.Outcomes[i] == nil && len(t.receipt.InQueue) > i && t.receipt.InQueue[i] {
				outcome = "queued"
			}
		}
		to = append(to, "<"+r.Address.String()+">="+outcome)
	}
	attrs := []slog.Attr{
		slog.String("txn", t.id), slog.String("listener", s.cfg.Listener), slog.String("remote", s.user.Remote),
		slog.String("from", t.envelope.From.String()), slog.String("to", strings.Join(to, " ")), slog.Int("rcpts", len(to)),
		slog.String("message_id", t.receipt.MessageID), slog.Int64("size", t.receipt.Size),
		slog.Int("code", code), slog.Duration("took", s.cfg.Now().Sub(started)), slog.String("user", s.user.Account.Actor().Address.String()),
		t.envelope.Rules.LogAttr(),
	}
	if t.receipt.ID != (covey.DeliveryID{}) { // a rejected message has none
		attrs = append(attrs, slog.String("delivery", t.receipt.ID.String()))
	}
	if t.receipt.Subject != "" {
		attrs = append(attrs, slog.String("subject", t.receipt.Subject))
	}
	if t.receipt.Queued > 0 {
		attrs = append(attrs, slog.Int("queued", t.receipt.Queued))
	}
	if t.receipt.Resent > 0 {
		attrs = append(attrs, slog.Int("resent", t.receipt.Resent))
	}
	if err != nil {
		attrs = append(attrs, slog.Any("err", err))
	}
	s.cfg.Logger.LogAttrs(ctx, slog.LevelInfo, "transaction", attrs...)
}

// smtpCode returns the approximate SMTP reply code for an outcome.
func smtpCode(err error) int {
	switch {
	case err == nil:
		return 250
	case covey.KindOf(err).Temporary():
		return 451
	}
	return 550
}

// OnHold reports whether the account's outbound and scheduled mail is on hold.
func (s *Session) OnHold() bool { return s.cfg.Directory.SendHold(s.user.Account.ID).Active() }

// isHeld reports whether the account's hold covers a message that has just been queued.
func (s *Session) isHeld(ctx context.Context, d *Draft, t *transaction) bool {
	if !t.envelope.IsOutbound() {
		return !d.SendAt.IsZero() && s.OnHold()
	}
	// This message may have started the hold on another node.
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_ = s.cfg.Directory.CatchUp(ctx) // the result only affects the wording of a notice
	return s.OnHold()
}
