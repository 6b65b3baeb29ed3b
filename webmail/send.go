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
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/webmail/display"
)

// sendTime bounds the sending of a letter that is stored.
const sendTime = time.Minute

// send sends the letter of a form.
func (v *visit) send() error {
	f, err := v.letterForm()
	if err != nil && f != nil {
		return v.notStored(f, err)
	}
	if err != nil {
		return err
	}
	return v.dispatch(f)
}

// dispatch sends a letter, and shows what became of it.
func (v *visit) dispatch(f *letterForm) error {
	done, err := v.post(f)
	return v.showOutcome(f, done, err)
}

// showOutcome answers with the results of post.
func (v *visit) showOutcome(f *letterForm, done *note, err error) error {
	var left *unsent
	switch {
	case errors.As(err, &left):
		v.tell(note{Text: "Not sent: " + v.reason(left.err)})
		v.see(href("/write", "draft", number(left.draft), "letter", f.ID, "next", f.next))
		return nil
	case err != nil:
		return v.notStored(f, err)
	case done == nil:
		return v.sentBefore(f)
	}
	v.tell(f.offer(*done))
	v.see(f.next)
	return nil
}

// post sends a letter, and returns what to tell; nil if it was sent before. In this order, so that at any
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
func (v *visit) post(f *letterForm) (*note, error) {
	leave, err := v.hold(f)
	if err != nil {
		return nil, err
	}
	defer leave()
	if err := v.overtaken(f); err != nil {
		return nil, err
	}
	if _, err := v.meet(f); err != nil {
		return nil, err
	}
	if done, err := v.wasSent(f.ID); err != nil || done {
		return nil, err
	}
	if err := v.dropWaiting(f.ID); err != nil {
		return nil, err
	}
	f.Answered = v.isAnswered(&f.letter)
	if f.at.IsZero() {
		v.lend()
	}
	d, err := v.store(f, sending)
	if err != nil {
		return nil, err
	}
	defer d.view.Close()
	full, err := v.isFull()
	if err != nil {
		return nil, v.notSent(d, err)
	}
	full = full && f.at.IsZero() && !f.copied // what waits for its time had room, whatever has come since
	// Who closes the window now has sent it all the same.
	ctx, cancel := context.WithTimeout(v.s.base, sendTime)
	defer cancel()
	defer func(r *http.Request) { v.r = r }(v.r)
	v.r = v.r.WithContext(ctx)
	t, err := v.address(f)
	if err == nil && !full {
		err = v.wait(f, d, t.envelope.Submission)
	}
	if err == nil {
		err = v.deliver(d, t)
	}
	if covey.KindOf(err) == covey.Unknown { // the draft goes to Sent with the letter
		if sent, wrong := v.wasSent(f.ID); wrong == nil && sent {
			done := v.noteOf(f.ID)
			return &done, nil
		}
	}
	if err != nil {
		return nil, v.notSent(d, err)
	}
	done := &note{Text: "Your message was sent."}
	if sub := t.envelope.Submission; full {
		done.Text = v.dropCopy(d, t, f.ID)
	} else if sub.Draft == nil {
		done.Text = v.keepCopy(d, t)
	} else {
		v.s.cfg.Delivery.Confirm(t.receipt)
		if !f.at.IsZero() {
			done.Text = willBeSent(f.at)
		}
		done.Sent = v.sent(t.receipt.Outgoing, f.ID, sub.HoldUntil)
	}
	v.markAnswered(&f.letter, storage.AddFlags)
	return done, nil
}

// wait has a letter wait for the time that was chosen, or for as long as it can be taken back.
func (v *visit) wait(f *letterForm, d *draft, s *delivery.Submission) error {
	until := f.at
	if until.IsZero() {
		until = v.s.cfg.Now().Add(v.undoTime())
	}
	if !until.After(v.s.cfg.Now()) || !v.s.cfg.Delivery.Letters() {
		return nil
	}
	to, err := v.useful(storage.Sent)
	s.HoldUntil = until
	s.Draft = &delivery.Draft{Mailbox: d.view.Mailbox().ID, UID: d.uid, To: to, Flags: covey.Flags{System: covey.Seen}}
	return err
}

// wasSent reports whether a letter is in Sent or was moved from there, or was sent without a copy.
func (v *visit) wasSent(id string) (bool, error) {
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
func (v *visit) sentCopy(id string) (folder string, uid covey.UID, err error) {
	folder, view, err := v.openUseful(storage.Sent)
	if err != nil {
		return "", 0, err
	}
	defer view.Close()
	if list, err := v.named(view, id); len(list) > 0 || err != nil {
		if err == nil {
			uid = list[len(list)-1].uid
		}
		return folder, uid, err
	}
	at, err := v.mail.Filed(v.r.Context(), v.messageID(id))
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

// sentBefore answers who sends a letter that is in Sent already. Mostly the button was pressed twice. Who
// has written on, in another window or because no answer came, gets that back as a letter of its own.
func (v *visit) sentBefore(f *letterForm) error {
	if f.Window != "" { // it may have been sent from this window before the other one sent what it had
		if _, uid, err := v.sentCopy(idIn(f.ID, f.Window)); err == nil && uid != 0 {
			f.ID = idIn(f.ID, f.Window)
		}
	}
	other, err := v.saysMore(f)
	if err != nil {
		v.s.log.Debug("sent message is not compared", "err", err)
	}
	if !other {
		v.tell(f.offer(v.noteOf(f.ID)))
		v.see(f.next)
		return nil
	}
	text := "This message was sent before, and did not say the same then. What you see here was not sent."
	if len(f.keep) > 0 || f.first != nil {
		text += " Files must be attached again."
	}
	f.ID, f.draft, f.source, f.keep = newID(), 0, "", nil
	return v.writeAgain(f, http.StatusServiceUnavailable, text)
}

// saysMore reports whether a letter differs from its copy. It does not if there is none.
func (v *visit) saysMore(f *letterForm) (bool, error) {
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
	l, ours := kept(header)
	if err != nil || !ours {
		return false, err
	}
	text, err := o.text(display.Choose(o.sum, display.Want{Text: true}), ours)
	same := collapseSpace(flow(text)) == collapseSpace(flow(f.Text)) // a draft has other spacing
	// Bcc is in its field alone: see keep.
	same = same && sameAddresses(field(header, "Bcc"), f.Bcc)
	return err == nil && (!same || l.Subject != f.Subject || l.To != f.To || l.Cc != f.Cc || len(f.keep) > len(o.files())), err
}

// sameAddresses reports whether two lists of people are sound and reach the same. Names do not count: a draft that is
// opened again leaves out those that say nothing.
func sameAddresses(a, b string) bool {
	these, err := parsePeople(a)
	if err != nil {
		return false
	}
	those, err := parsePeople(b)
	return err == nil && slices.EqualFunc(these, those, func(x, y recipient) bool { return x.addr == y.addr })
}

// A transaction is a letter on its way.
type transaction struct {
	id       string // in Received and in log lines
	envelope delivery.Envelope
	receipt  delivery.Receipt
}

// errNobody says that a letter has no recipient.
var errNobody = covey.Errorf(covey.Invalid, "%w", covey.Boundf("there is nobody in To"))

// address finds out from whom and to whom a letter goes. The same rules hold as for submission.
func (v *visit) address(f *letterForm) (*transaction, error) {
	ctx := v.r.Context()
	from, err := parsePeople(f.From)
	if err == nil && len(from) != 1 {
		err = covey.Errorf(covey.Invalid, "%w", covey.Boundf("a message has one sender"))
	}
	if err != nil {
		return nil, err
	}
	if err := v.checkSender(from[0].addr); err != nil {
		return nil, err
	}
	sub := &delivery.Submission{Account: v.account}
	t := &transaction{id: newID(), envelope: delivery.Envelope{From: from[0].addr, OneReply: true, Submission: sub}}
	_, sub.UTF8 = from[0].header()
	elsewhere := 0
	for _, text := range []string{f.To, f.Cc, f.Bcc} {
		list, err := parsePeople(text)
		if err != nil {
			return nil, err
		}
		for _, r := range list {
			if slices.ContainsFunc(t.envelope.Recipients, func(have delivery.Recipient) bool { return have.Is(r.addr) }) {
				continue
			}
			if len(t.envelope.Recipients) == v.s.cfg.MaxRecipients {
				return nil, covey.Errorf(covey.Limit, "%w", covey.Boundf("too many recipients, at most %d", v.s.cfg.MaxRecipients))
			}
			_, utf8 := r.header()
			sub.UTF8 = sub.UTF8 || utf8
			to, err := v.s.cfg.Delivery.Recipient(ctx, r.addr)
			if errors.Is(err, covey.Denied) {
				if to, err = v.s.cfg.Delivery.Outside(v.account.ID, r.addr, elsewhere); err == nil {
					elsewhere++
				}
			}
			if err != nil {
				return nil, &refused{r.addr, err}
			}
			t.envelope.Recipients = append(t.envelope.Recipients, to)
		}
	}
	if len(t.envelope.Recipients) == 0 {
		return nil, errNobody
	}
	return t, nil
}

// checkSender returns an error unless the user may send as an address.
func (v *visit) checkSender(from covey.Address) error {
	owns, err := v.s.cfg.Directory.Owns(v.r.Context(), v.account.ID, from)
	switch {
	case err != nil || owns:
		return err
	case from.Key() == v.account.Address.Key(): // an SQL account can have sending disabled
		return covey.Errorf(covey.Denied, "%w", covey.Boundf("sending is disabled for your account"))
	}
	return covey.Errorf(covey.Denied, "%w", covey.Boundf("%s is not your address", from))
}

// A refused is the error of a recipient that cannot be taken.
type refused struct {
	to  covey.Address
	err error
}

// Error implements error.
func (r *refused) Error() string { return fmt.Sprintf("to %s: %v", r.to, r.err) }

// Unwrap returns the cause.
func (r *refused) Unwrap() error { return r.err }

// deliver has a draft delivered, without what is for its writer alone.
func (v *visit) deliver(d *draft, t *transaction) error {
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

// keepCopy makes the draft the copy in Sent, and returns what to tell. The letter is on its way.
func (v *visit) keepCopy(d *draft, t *transaction) string {
	to, err := v.useful(storage.Sent)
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
	if err := v.unmark(to, r.Placed); err != nil {
		v.s.log.Debug("sent message is marked as a draft", "err", err)
	}
	return "Your message was sent."
}

// unmark takes the flags of a draft off a message that has moved.
func (v *visit) unmark(folder string, placed []storage.Placed) error {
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

// An unsent is the error of a letter that was not sent and is in Drafts.
type unsent struct {
	draft covey.UID
	err   error
}

// Error implements error.
func (u *unsent) Error() string { return fmt.Sprintf("draft %d is not sent: %v", u.draft, u.err) }

// Unwrap returns the cause.
func (u *unsent) Unwrap() error { return u.err }

// notSent returns the error of a draft that was not sent.
func (v *visit) notSent(d *draft, why error) error {
	if !covey.KindOf(why).Temporary() {
		// Surely not begun: the next try has a date of its own.
		pending := mailbox.Flags{UIDs: []storage.UIDRange{{First: d.uid, Last: d.uid}}, Op: storage.RemoveFlags, Flags: covey.NewFlags(0, sending)}
		if _, err := d.view.Store(v.r.Context(), pending); err != nil {
			v.s.log.Debug("draft stays marked", "err", err) // its date stays, too
		}
	}
	return &unsent{d.uid, why}
}

// reason returns in words why a letter was not sent.
func (v *visit) reason(err error) string {
	to := ""
	var r *refused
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
