package webmail

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/webmail/display"
)

// A sendHandler sends messages.
type sendHandler struct{ *request }

func (v *request) sender() sendHandler { return sendHandler{v} }

// sendTimeout bounds the sending of a letter that is stored.
const sendTimeout = time.Minute

// send sends the letter of a form.
func (v sendHandler) send() error {
	f, err := v.drafts().readComposeForm()
	if err != nil && f != nil {
		return v.drafts().showSaveError(f, err)
	}
	if err != nil {
		return err
	}
	return v.dispatch(f)
}

// dispatch sends a letter, and shows what became of it.
func (v sendHandler) dispatch(f *composeForm) error {
	done, err := v.submit(f)
	return v.showOutcome(f, done, err)
}

// showOutcome answers with the results of post.
func (v sendHandler) showOutcome(f *composeForm, done *notice, err error) error {
	var left *unsentError
	switch {
	case errors.As(err, &left):
		v.flash(notice{Text: "Not sent: " + v.sendErrorText(left.err)})
		v.redirect(href("/write", "draft", decimal(left.draft), "letter", f.ID, "next", f.next))
		return nil
	case err != nil:
		return v.drafts().showSaveError(f, err)
	case done == nil:
		return v.showAlreadySent(f)
	}
	v.flash(f.withUndo(*done))
	v.redirect(f.next)
	return nil
}

// submit sends a letter, and returns what to tell; nil if it was sent before. In this order, so that at any
// moment its text is stored once at least, and whoever presses the button again sends it once:
//
//  1. a letter that was sent is in Sent, or wherever it was moved;
//  2. it is stored as a draft that says that its sending has begun;
//  3. it waits for its time, and the same command makes the draft the copy in Sent. Until then
//     it can be taken back.
//
// Who wants no time for that, or has nodes of an earlier release, has it delivered at once, as
// submission does it. A second time it is the same octets, which shards recognise as a resend;
// after that the draft becomes the copy.
//
// After an error the letter is not stored; after an unsent one it is in Drafts.
func (v sendHandler) submit(f *composeForm) (*notice, error) {
	release, err := v.drafts().lockDraft(f)
	if err != nil {
		return nil, err
	}
	defer release()
	if err := v.drafts().checkSuperseded(f); err != nil {
		return nil, err
	}
	if _, err := v.drafts().reconcile(f); err != nil {
		return nil, err
	}
	if done, err := v.wasSent(f.ID); err != nil || done {
		return nil, err
	}
	if err := v.scheduler().cancelPending(f.ID); err != nil {
		return nil, err
	}
	f.Answered = v.isAnswered(&f.draft)
	if f.sendAt.IsZero() {
		v.extendQuota()
	}
	d, err := v.drafts().storeDraft(f, submitPending)
	if err != nil {
		return nil, err
	}
	defer d.view.Close()
	full, err := v.isOverQuota()
	if err != nil {
		return nil, v.notSent(d, err)
	}
	full = full && f.sendAt.IsZero() && !f.hadSentCopy // what waits for its time had room, whatever has come since
	// Who closes the window now has sent it all the same.
	ctx, cancel := context.WithTimeout(v.s.baseCtx, sendTimeout)
	defer cancel()
	defer func(r *http.Request) { v.r = r }(v.r)
	v.r = v.r.WithContext(ctx)
	t, err := v.buildEnvelope(f)
	if err == nil && !full {
		err = v.setHold(f, d, t.envelope.Submission)
	}
	if err == nil {
		err = v.deliver(d, t)
	}
	if covey.KindOf(err) == covey.Unknown { // the draft goes to Sent with the letter
		if sent, wrong := v.wasSent(f.ID); wrong == nil && sent {
			done := v.scheduler().sentNotice(f.ID)
			return &done, nil
		}
	}
	if err != nil {
		return nil, v.notSent(d, err)
	}
	done := &notice{Text: "Your message was sent."}
	if sub := t.envelope.Submission; full {
		done.Text = v.discardCopy(d, t, f.ID)
	} else if sub.Draft == nil {
		done.Text = v.moveToSent(d, t)
	} else {
		v.s.cfg.Delivery.Confirm(t.receipt)
		if !f.sendAt.IsZero() {
			done.Text = scheduledText(f.sendAt)
		}
		done.Sent = v.scheduler().newUndoOffer(t.receipt.Outgoing, f.ID, sub.HoldUntil)
	}
	v.markAnswered(&f.draft, storage.AddFlags)
	return done, nil
}

// setHold has a letter wait for the time that was chosen, or for as long as it can be taken back.
func (v sendHandler) setHold(f *composeForm, d *savedDraft, s *delivery.Submission) error {
	until := f.sendAt
	if until.IsZero() {
		until = v.s.cfg.Now().Add(v.scheduler().undoDelay())
	}
	if !until.After(v.s.cfg.Now()) || !v.s.cfg.Delivery.Letters() {
		return nil
	}
	to, err := v.specialFolder(storage.Sent)
	s.HoldUntil = until
	s.Draft = &delivery.Draft{Mailbox: d.view.Mailbox().ID, UID: d.uid, To: to, Flags: covey.Flags{System: covey.Seen}}
	return err
}

// wasSent reports whether a letter is in Sent or was moved from there, or was sent without a copy.
func (v sendHandler) wasSent(id string) (bool, error) {
	if _, uid, err := v.sentCopy(id); uid != 0 || err != nil {
		return uid != 0, err
	}
	_, err := v.mail.Record(v.r.Context(), storage.LetterRecord, sentKey(id))
	if errors.Is(err, covey.NotFound) {
		return false, nil
	}
	return err == nil, err
}

// sentCopy returns where the copy of a letter is that was sent: in Sent, or wherever it was moved. UID 0:
// there is none.
func (v sendHandler) sentCopy(id string) (folder string, uid covey.UID, err error) {
	folder, view, err := v.openSpecialFolder(storage.Sent)
	if err != nil {
		return "", 0, err
	}
	defer view.Close()
	if list, err := v.drafts().findByID(view, id); len(list) > 0 || err != nil {
		if err == nil {
			uid = list[len(list)-1].uid
		}
		return folder, uid, err
	}
	at, err := v.mail.Filed(v.r.Context(), v.drafts().messageID(id))
	if at == (storage.Located{}) || err != nil {
		return "", 0, err
	}
	all, err := v.mail.List(v.r.Context())
	i := slices.IndexFunc(all, func(f mailbox.Folder) bool { return f.ID == at.Mailbox })
	if i < 0 || err != nil { // it was deleted just now
		return "", 0, err
	}
	return all[i].Name, at.UID, nil
}

// showAlreadySent answers who sends a letter that is in Sent already. Mostly the button was pressed twice. Who
// has written on, in another window or because no answer came, gets that back as a letter of its own.
func (v sendHandler) showAlreadySent(f *composeForm) error {
	if f.Window != "" { // it may have been sent from this window before the other one sent what it had
		if _, uid, err := v.sentCopy(forkID(f.ID, f.Window)); err == nil && uid != 0 {
			f.ID = forkID(f.ID, f.Window)
		}
	}
	other, err := v.differsFromSent(f)
	if err != nil {
		v.s.log.Debug("sent message is not compared", "err", err)
	}
	if !other {
		v.flash(f.withUndo(v.scheduler().sentNotice(f.ID)))
		v.redirect(f.next)
		return nil
	}
	text := "This message was sent before, and did not say the same then. What you see here was not sent."
	if len(f.keep) > 0 || f.firstFile != nil {
		text += " Files must be attached again."
	}
	f.ID, f.draftUID, f.source, f.keep = newID(), 0, "", nil
	return v.drafts().showUnsaved(f, http.StatusServiceUnavailable, text)
}

// differsFromSent reports whether a letter differs from its copy. It does not if there is none.
func (v sendHandler) differsFromSent(f *composeForm) (bool, error) {
	name, uid, err := v.sentCopy(f.ID)
	if uid == 0 || err != nil {
		return false, err
	}
	o, err := v.open(name, uid)
	if err != nil {
		return false, err
	}
	defer o.view.Close()
	header, err := o.header()
	l, ours := parseDraftHeader(header)
	if err != nil || !ours {
		return false, err
	}
	text, err := o.text(display.Choose(o.sum, display.Want{Text: true}), ours)
	same := collapseSpace(flow(text)) == collapseSpace(flow(f.Text)) // a draft has other spacing
	// Bcc is in its field alone: see keep.
	same = same && sameAddresses(headerValue(header, "Bcc"), f.Bcc)
	return err == nil && (!same || l.Subject != f.Subject || l.To != f.To || l.Cc != f.Cc || len(f.keep) > len(o.files())), err
}

// sameAddresses reports whether two lists of people are sound and reach the same. Names do not count: a draft that is
// opened again leaves out those that say nothing.
func sameAddresses(a, b string) bool {
	these, err := addrlist.Parse(a)
	if err != nil {
		return false
	}
	those, err := addrlist.Parse(b)
	return err == nil && slices.EqualFunc(these, those, func(x, y addrlist.Entry) bool { return x.Address == y.Address })
}

// A transaction is a letter on its way.
type transaction struct {
	id       string // in Received and in log lines
	envelope delivery.Envelope
	receipt  delivery.Receipt
}

// errNoRecipients says that a letter has no recipient.
var errNoRecipients = covey.Errorf(covey.Invalid, "%w", covey.Boundf("there is nobody in To"))

// buildEnvelope finds out from whom and to whom a letter goes. The same rules hold as for submission.
func (v sendHandler) buildEnvelope(f *composeForm) (*transaction, error) {
	ctx := v.r.Context()
	from, err := addrlist.Parse(f.From)
	if err == nil && len(from) != 1 {
		err = covey.Errorf(covey.Invalid, "%w", covey.Boundf("a message has one sender"))
	}
	if err != nil {
		return nil, err
	}
	if err := v.checkSender(from[0].Address); err != nil {
		return nil, err
	}
	sub := &delivery.Submission{Account: v.account}
	t := &transaction{id: newID(), envelope: delivery.Envelope{From: from[0].Address, OneReply: true, Submission: sub}}
	_, sub.UTF8 = headerAddress(from[0])
	elsewhere := 0
	for _, text := range []string{f.To, f.Cc, f.Bcc} {
		list, err := addrlist.Parse(text)
		if err != nil {
			return nil, err
		}
		for _, r := range list {
			if slices.ContainsFunc(t.envelope.Recipients, func(have delivery.Recipient) bool { return have.Is(r.Address) }) {
				continue
			}
			if len(t.envelope.Recipients) == v.s.cfg.MaxRecipients {
				return nil, covey.Errorf(covey.Limit, "%w", covey.Boundf("too many recipients, at most %d", v.s.cfg.MaxRecipients))
			}
			_, utf8 := headerAddress(r)
			sub.UTF8 = sub.UTF8 || utf8
			to, err := v.s.cfg.Delivery.Recipient(ctx, r.Address)
			if errors.Is(err, covey.Denied) {
				if to, err = v.s.cfg.Delivery.Outside(v.account.ID, r.Address, elsewhere); err == nil {
					elsewhere++
				}
			}
			if err != nil {
				return nil, &recipientError{r.Address, err}
			}
			t.envelope.Recipients = append(t.envelope.Recipients, to)
		}
	}
	if len(t.envelope.Recipients) == 0 {
		return nil, errNoRecipients
	}
	return t, nil
}

// checkSender returns an error unless the user may send as an address.
func (v sendHandler) checkSender(from covey.Address) error {
	owns, err := v.s.cfg.Directory.Owns(v.r.Context(), v.account.ID, from)
	switch {
	case err != nil || owns:
		return err
	case from.Key() == v.account.Address.Key(): // an SQL account can have sending disabled
		return covey.Errorf(covey.Denied, "%w", covey.Boundf("sending is disabled for your account"))
	}
	return covey.Errorf(covey.Denied, "%w", covey.Boundf("%s is not your address", from))
}

// A recipientError is the error of a recipient that cannot be taken.
type recipientError struct {
	to  covey.Address
	err error
}

// Error implements error.
func (r *recipientError) Error() string { return fmt.Sprintf("to %s: %v", r.to, r.err) }

// Unwrap returns the cause.
func (r *recipientError) Unwrap() error { return r.err }

// deliver has a draft delivered, without what is for its writer alone.
func (v sendHandler) deliver(d *savedDraft, t *transaction) error {
	o, err := v.open(d.view.Mailbox().Name, d.uid)
	if err != nil {
		return err
	}
	defer o.view.Close()
	text, err := o.sendable()
	if err != nil {
		return err
	}
	now := v.s.cfg.Now()
	t.envelope.Header = []byte("Received: by " + v.s.cfg.Hostname + " (Covey) id " + t.id + ";\r\n\t" + now.Format(time.RFC1123Z) + "\r\n")
	t.receipt, err = v.s.cfg.Delivery.Deliver(v.r.Context(), t.envelope, text)
	for _, outcome := range t.receipt.Outcomes { // there are none after an error
		if outcome != nil && (err == nil || covey.KindOf(outcome).Temporary()) {
			err = outcome
		}
	}
	v.logSent(t, now, err)
	if err != nil && len(t.receipt.Outcomes) > 0 && !covey.KindOf(err).Temporary() {
		v.s.cfg.Delivery.Confirm(t.receipt) // else it will come again
	}
	return err
}

// moveToSent makes the draft the copy in Sent, and returns what to tell. The letter is on its way.
func (v sendHandler) moveToSent(d *savedDraft, t *transaction) string {
	to, err := v.specialFolder(storage.Sent)
	var r *storage.Result
	if err == nil {
		r, err = d.view.Move(v.r.Context(), []storage.UIDRange{{First: d.uid, Last: d.uid}}, to)
	}
	if err != nil {
		v.s.cfg.Delivery.ReplyLost(t.receipt) // who sends the draft again, sends it once
		v.s.log.Warn("sent message stays in Drafts", "account", v.account.Address.String(), "err", err)
		return "Your message was sent. Its copy is still in Drafts."
	}
	v.s.cfg.Delivery.Confirm(t.receipt)
	// Not before: without its mark and not in Sent, it would be sent anew.
	if err := v.clearDraftFlags(to, r.Placed); err != nil {
		v.s.log.Debug("sent message is marked as a draft", "err", err)
	}
	return "Your message was sent."
}

// clearDraftFlags takes the flags of a draft off a message that has moved.
func (v sendHandler) clearDraftFlags(folder string, placed []storage.Placed) error {
	if len(placed) == 0 {
		return nil
	}
	view, err := v.mail.Open(v.r.Context(), folder)
	if err != nil {
		return err
	}
	defer view.Close()
	_, err = view.Store(v.r.Context(), mailbox.Flags{
		UIDs: []storage.UIDRange{{First: placed[0].UID, Last: placed[0].UID}}, Op: storage.SetFlags, Flags: covey.Flags{System: covey.Seen},
	})
	return err
}

// A unsentError is the error of a letter that was not sent and is in Drafts.
type unsentError struct {
	draft covey.UID
	err   error
}

// Error implements error.
func (u *unsentError) Error() string { return fmt.Sprintf("draft %d is not sent: %v", u.draft, u.err) }

// Unwrap returns the cause.
func (u *unsentError) Unwrap() error { return u.err }

// notSent returns the error of a draft that was not sent.
func (v sendHandler) notSent(d *savedDraft, why error) error {
	if !covey.KindOf(why).Temporary() {
		// Surely not begun: the next try has a date of its own.
		pending := mailbox.Flags{UIDs: []storage.UIDRange{{First: d.uid, Last: d.uid}}, Op: storage.RemoveFlags, Flags: covey.NewFlags(0, submitPending)}
		if _, err := d.view.Store(v.r.Context(), pending); err != nil {
			v.s.log.Debug("draft stays marked", "err", err) // its date stays, too
		}
	}
	return &unsentError{d.uid, why}
}

// sendErrorText returns in words why a letter was not sent.
func (v sendHandler) sendErrorText(err error) string {
	to := ""
	var r *recipientError
	if errors.As(err, &r) {
		to = r.to.String()
	}
	var allowance *delivery.AllowanceError
	switch kind := covey.KindOf(err); {
	case errors.As(err, &allowance):
		return fmt.Sprintf("you may write to %d addresses elsewhere within an hour. Try again later.", allowance.Most)
	case kind == covey.NotFound && to != "":
		return "there is no " + to + "."
	case kind == covey.NotFound:
		return "another program has moved or deleted the draft."
	case kind == covey.OverQuota && to != "":
		return "the mailbox of " + to + " is full."
	case kind == covey.Denied && to != "":
		return "mail does not leave this server, and " + to + " is elsewhere."
	case kind == covey.Invalid, kind == covey.Denied, kind == covey.Limit, kind == covey.TooBig:
		text := covey.Bound("the message was refused")
		errors.As(err, &text)
		return string(text) + "."
	case kind == covey.DiskFull:
		return "the server has no room."
	case kind.Temporary():
		return "that cannot be done at the moment. Try again; nobody gets it twice."
	}
	v.s.log.Warn("message was not sent", "account", v.account.Address.String(), "err", err)
	return "something went wrong here. It was noted."
}
