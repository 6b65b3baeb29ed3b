package webmail

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// A scheduleHandler schedules messages and undoes sending.
type scheduleHandler struct{ *request }

func (v *request) scheduler() scheduleHandler { return scheduleHandler{v} }

const (
	maxScheduleAhead = 366 * 24 * time.Hour
	maxUndoDelay     = account.MaxUndoSeconds * time.Second * 4 / 3 // for which a letter waits that was just sent
	morningHour      = 8                                            // the hour that is offered for letters that are sent later
	maxPending       = storage.MaxRecords                           // letters: an account can have no more
)

// A pendingMessage is a letter that nobody has yet, and that can be taken back.
type pendingMessage struct {
	Number  uint64
	ID      string // of the letter
	Subject string
	To      string
	At      time.Time
	URL     string // of the copy, for the list; empty: there is none

	copy storage.Located
}

// pendingMessages returns the user's letters that have not begun to leave, in the order in which they
// will.
func (v scheduleHandler) pendingMessages() ([]pendingMessage, error) {
	all, err := v.mail.Letters(maxPending)
	if err != nil {
		return nil, err
	}
	var list []pendingMessage
	for i := range all {
		if l := &all[i]; !l.Begun() && !l.Recalled() {
			list = append(list, v.describe(l))
		}
	}
	slices.SortStableFunc(list, func(a, b pendingMessage) int { return a.At.Compare(b.At) })
	return list, nil
}

// describe returns what people know a letter by. One that cannot be read can be taken back all
// the same.
func (v scheduleHandler) describe(l *storage.Letter) pendingMessage {
	w := pendingMessage{Number: l.Number, At: l.NotBefore, copy: l.Copy}
	var to []string
	for _, r := range l.Recipients {
		to = append(to, textclean.Line(r.Address, maxAddressField))
	}
	w.To = strings.Join(to, ", ")
	_, sum, err := v.s.cfg.Mailboxes.Stored(v.r.Context(), v.account.Shard, covey.BodyID(l.Number))
	if err != nil {
		v.s.log.Debug("waiting letter without summary", "err", err)
		sum = new(message.Summary)
	}
	w.ID, w.Subject = v.s.draftID(sum.Header.MessageID), textclean.Line(sum.Header.SubjectText(), maxSubject)
	return w
}

// sentNotice returns what to tell of a letter that is in Sent: when it will leave, and how to take it back, as
// long as that can be done.
func (v scheduleHandler) sentNotice(id string) notice {
	n := notice{Text: "Your message was sent."}
	list, err := v.pendingMessages()
	if err != nil {
		return n
	}
	for _, w := range list {
		if w.ID != id {
			continue
		}
		if n.Sent = v.newUndoOffer(w.Number, id, w.At); w.At.Sub(v.s.cfg.Now()) > maxUndoDelay {
			n.Text = scheduledText(w.At.In(v.zone(v.r.PostForm.Get("zone"))))
		}
	}
	return n
}

// scheduledText says when a letter leaves.
func scheduledText(at time.Time) string {
	return "Your message will be sent on " + at.Format("Monday, 2 January, at 15:04") + "."
}

// A undoOffer is a letter that a note offers to take back.
type undoOffer struct {
	Number  uint64
	ID      string
	Until   int64 // it is offered up to this time, in seconds since 1970
	Seconds int   `json:"-"`          // that are left until then
	Stays   bool  `json:",omitempty"` // on each page until then: it leaves soon, and is in no list to go back to

	// Next is where to go on if nobody typed the letter: then it is dropped, and not a draft again.
	Next string `json:",omitempty"`
}

// withUndo returns what to tell of the letter of a form, with what Undo is to do.
func (f *composeForm) withUndo(n notice) notice {
	if n.Sent != nil && f.generated {
		n.Sent.Next = f.next
	}
	return n
}

// newUndoOffer returns the offer for a letter that waits until a time.
func (v scheduleHandler) newUndoOffer(number uint64, id string, until time.Time) *undoOffer {
	now := v.s.cfg.Now()
	left := min(until.Sub(now), maxUndoDelay)
	return &undoOffer{Number: number, ID: id, Until: now.Add(left*3/4 + time.Second/2).Unix(), Stays: until.Sub(now) <= maxUndoDelay}
}

// undoDelay returns how long a letter waits after Send; 0: not at all. That is a third more than
// taking it back is offered: people and networks need some time.
func (v scheduleHandler) undoDelay() time.Duration {
	return time.Duration(v.preferences().Undo) * time.Second * 4 / 3
}

// errTooLate says that a letter cannot be taken back any more.
var errTooLate = covey.Errorf(covey.Denied, "the letter has left")

// cancelSend makes a letter a draft again, and returns where that is. Done twice, it has the same
// result.
func (v scheduleHandler) cancelSend(number uint64, id string) (covey.UID, error) {
	release, err := v.drafts().lockDraft(&composeForm{draft: draft{ID: id}})
	if err != nil {
		return 0, err
	}
	defer release()
	if number == 0 && id != "" { // the shard's leader changed while it was sent, so its number was not heard
		if is := v.sentNotice(id).Sent; is != nil {
			number = is.Number
		}
	}
	drafts, err := v.specialFolder(storage.Drafts)
	if err != nil {
		return 0, err
	}
	all, _ := v.mail.Letters(maxPending) // for the log and the hourly limit
	placed, err := v.mail.TakeBack(v.r.Context(), number, drafts, covey.Flags{System: covey.Seen | covey.Draft})
	switch {
	case err == nil:
		if i := slices.IndexFunc(all, func(l storage.Letter) bool { return l.Number == number }); i >= 0 {
			v.s.log.Info("taken back", "delivery", all[i].ID.String(), "from", all[i].Sender, "rcpts", len(all[i].Recipients))
			v.s.cfg.Delivery.Refund(v.r.Context(), &all[i].OutgoingMessage)
		}
		return placed.UID, nil
	case errors.Is(err, covey.Denied):
		return 0, errTooLate
	case !errors.Is(err, covey.NotFound):
		return 0, err
	}
	_, view, err := v.openSpecialFolder(storage.Drafts)
	if err != nil {
		return 0, err
	}
	defer view.Close()
	list, err := v.drafts().findByID(view, id)
	if err == nil && (id == "" || len(list) == 0) {
		err = errTooLate
	}
	if err != nil {
		return 0, err
	}
	return list[len(list)-1].uid, nil
}

// cancelPending takes a letter out of the queue that is about to be sent anew. Somebody has moved its copy to Drafts, and written on
// there. With a new copy in Sent, both would go.
func (v scheduleHandler) cancelPending(id string) error {
	all, err := v.mail.Letters(maxPending)
	if err != nil {
		return err
	}
	for i := range all {
		if all[i].Begun() || v.describe(&all[i]).ID != id {
			continue
		}
		drafts, err := v.specialFolder(storage.Drafts)
		if err != nil {
			return err
		}
		placed, err := v.mail.TakeBack(v.r.Context(), all[i].Number, drafts, covey.Flags{System: covey.Seen | covey.Draft})
		if err == nil {
			v.s.cfg.Delivery.Refund(v.r.Context(), &all[i].OutgoingMessage)
			v.invitations().deleteDraft(placed.UID)
		} else if !errors.Is(err, covey.NotFound) && !errors.Is(err, covey.Denied) { // else it has left
			return err
		}
	}
	return nil
}

// undo takes a letter back, and opens it again or leaves it in Drafts; or sends it at once instead of later.
func (v scheduleHandler) undo() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	form := v.r.PostForm
	which, err := strconv.ParseUint(form.Get("letter"), 10, 64)
	id := form.Get("id")
	if err != nil || id != "" && !isID(id) {
		return covey.Errorf(covey.Invalid, "which letter?")
	}
	next := localPath(form.Get("next"))
	var scheduled time.Time
	if form.Get("do") == "now" {
		if scheduled, err = v.checkSendNow(which); err != nil {
			v.stillScheduled(err, next)
			return nil
		}
	}
	uid, err := v.cancelSend(which, id)
	if form.Get("do") == "drop" && (err == nil || errors.Is(err, errTooLate)) {
		if err = v.deleteCanceled(uid, id); err == nil {
			v.flash(notice{Text: "It was taken back, and is not sent."})
			v.redirect(next)
			return nil
		}
	}
	if errors.Is(err, errTooLate) {
		v.flash(notice{Text: "It has left already, and cannot be taken back."})
		v.redirect(next)
		return nil
	}
	if err != nil {
		return err
	}
	f, err := v.storedForm(uid, "", next)
	if err == nil && !f.Answered {
		v.sender().markAnswered(&f.draft, storage.RemoveFlags)
	}
	if err == nil && form.Get("do") != "now" {
		v.drafts().writeTombstone(f.ID, f.Typed+1)
	}
	switch form.Get("do") {
	case "stop":
		v.flash(notice{Text: "The message will not be sent. It is in Drafts."})
		v.redirect(next)
		return nil
	case "edit":
		v.flash(notice{Text: "This message is not scheduled any more. It is a draft until you send it."})
	}
	if form.Get("do") != "now" { // where an error shows, too
		if form.Get("do") == "" {
			v.flash(notice{}) // it was sent no more
		}
		v.redirect(href("/write", "draft", decimal(uid), "next", next))
		return nil
	}
	if err != nil {
		return err
	}
	return v.sendNow(f, scheduled)
}

// checkSendNow returns why a scheduled message could not be submitted again now, before it is removed from the queue for that. It also
// returns the scheduled time, which is zero if the message is not in the queue.
func (v scheduleHandler) checkSendNow(number uint64) (time.Time, error) {
	if err := v.s.cfg.Mailboxes.Room(v.account.Shard); err != nil {
		return time.Time{}, err
	}
	all, err := v.mail.Letters(maxPending)
	i := slices.IndexFunc(all, func(l storage.Letter) bool { return l.Number == number && !l.Begun() })
	if err != nil || i < 0 {
		return time.Time{}, err
	}
	m := &all[i].OutgoingMessage
	if from, err := covey.ParseSender(m.Sender); err == nil {
		if err := v.sender().checkSender(from); err != nil {
			return time.Time{}, err
		}
	}
	to, err := v.s.cfg.Delivery.CheckResubmit(v.r.Context(), m)
	if err != nil && !to.IsZero() {
		err = &recipientError{to, err}
	}
	return m.NotBefore, err
}

// sendNow sends a message that was taken out of the queue. If that fails after all, it is scheduled again.
func (v scheduleHandler) sendNow(f *composeForm, scheduled time.Time) error {
	f.hadSentCopy = true
	done, err := v.sender().submit(f)
	// After an unknown outcome the message may be on its way, and with another date it would not be recognized as a duplicate.
	if err != nil && covey.KindOf(err) != covey.Unknown && scheduled.After(v.s.cfg.Now()) {
		f.sendAt = scheduled
		if _, again := v.sender().submit(f); again == nil {
			v.stillScheduled(err, f.next)
			return nil
		}
	}
	return v.sender().showOutcome(f, done, err)
}

func (v scheduleHandler) stillScheduled(why error, next string) {
	v.flash(notice{Text: "Not sent now: " + v.sender().sendErrorText(why) + " It is still scheduled."})
	v.redirect(next)
}

// deleteCanceled removes a letter that was taken back to Drafts. UID 0: it has left, or this was done before.
func (v scheduleHandler) deleteCanceled(uid covey.UID, id string) error {
	if uid == 0 {
		if id == "" {
			return errTooLate
		}
		sent, err := v.sender().wasSent(id)
		if err == nil && sent {
			err = errTooLate
		}
		return err
	}
	_, view, err := v.openSpecialFolder(storage.Drafts)
	if err != nil {
		return err
	}
	defer view.Close()
	_, err = view.Remove(v.r.Context(), []storage.UIDRange{{First: uid, Last: uid}})
	return err
}

// storedForm returns the form of a draft, as if its page had sent it. If it was stored anew meanwhile, it is found by
// the id of its letter.
func (v scheduleHandler) storedForm(uid covey.UID, id, next string) (*composeForm, error) {
	page := composePage{draft: draft{ID: newID()}}
	err := v.composer().openDraft(&page, uid)
	if errors.Is(err, covey.NotFound) && isID(id) {
		if _, at, wrong := v.drafts().findDraft(id); wrong == nil && at != 0 {
			uid, err = at, v.composer().openDraft(&page, at)
		}
	}
	if err != nil {
		return nil, err
	}
	f := &composeForm{draft: page.draft, draftUID: uid, next: next}
	f.Window = "" // nobody's
	for _, file := range page.Files {
		f.keep = append(f.keep, file.Name)
	}
	return f, nil
}

// A schedulePage asks when a letter is to be sent.
type schedulePage struct {
	Draft       covey.UID
	ID          string // of the letter
	Subject, To string
	Next        string
	Now         time.Time
	Monday      bool   // it is not tomorrow
	First       string // the time that is offered, as the field has it
}

// saveForSchedule keeps a letter, and asks when it is to be sent; but first for other addresses, if it cannot go to these.
func (v scheduleHandler) saveForSchedule() error {
	return v.drafts().saveDraft(func(f *composeForm, draft string, _ bool) {
		if _, err := v.sender().buildEnvelope(f); err != nil && !covey.KindOf(err).Temporary() {
			v.flash(notice{Text: "Not sent: " + v.sender().sendErrorText(err)})
			v.redirect(href("/write", "draft", draft, "next", f.next))
			return
		}
		v.redirect(href("/later", "draft", draft, "letter", f.ID, "next", f.next))
	})
}

// alreadySent reports whether a draft is not found because its letter is in Sent: a button was pressed twice, or
// somebody went back to look.
func (v scheduleHandler) alreadySent(err error, id string) bool {
	if !errors.Is(err, covey.NotFound) || !isID(id) {
		return false
	}
	sent, err := v.sender().wasSent(id)
	return err == nil && sent
}

// datetimeLocal is how browsers write a date and time.
const datetimeLocal = "2006-01-02T15:04"

// showSchedule shows the page that asks.
func (v scheduleHandler) showSchedule() error {
	uid, err := v.uidParam("draft")
	if err != nil {
		return err
	}
	f, err := v.storedForm(uid, v.r.FormValue("letter"), localPath(v.r.FormValue("next")))
	if id := v.r.FormValue("letter"); v.alreadySent(err, id) {
		return v.composer().redirectSent(id)
	}
	if err != nil {
		return err
	}
	now := v.s.cfg.Now().In(v.zone(""))
	return v.show("schedule", "Send later", "", schedulePage{
		Draft: f.draftUID, ID: f.ID, Subject: f.Subject, To: f.To, Next: f.next, Now: now, Monday: now.Weekday() != time.Sunday, First: now.Add(time.Hour).Format(datetimeLocal),
	})
}

// schedule has a draft sent at a time.
func (v scheduleHandler) schedule() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	form := v.r.PostForm
	uid, err := v.uidParam("draft")
	if err != nil {
		return err
	}
	next := localPath(form.Get("next"))
	at, err := sendAt(form.Get("when"), form.Get("at"), v.s.cfg.Now().In(v.zone(form.Get("zone"))))
	if err == nil && !v.s.cfg.Delivery.Letters() {
		err = covey.Errorf(covey.Unavailable, "%w", covey.Boundf("That works once all servers here have the new version."))
	}
	if err != nil {
		v.flash(notice{Text: covey.BoundOf(err, "Choose a date and a time.")})
		v.redirect(href("/later", "draft", decimal(uid), "next", next))
		return nil
	}
	f, err := v.storedForm(uid, form.Get("id"), next)
	if id := form.Get("id"); v.alreadySent(err, id) {
		v.flash(v.sentNotice(id))
		v.redirect(next)
		return nil
	}
	if err != nil {
		return err
	}
	f.sendAt = at
	return v.sender().dispatch(f)
}

// sendAt returns the time that somebody chose whose clock shows now.
func sendAt(when, at string, now time.Time) (time.Time, error) {
	day := func(days int) time.Time {
		return time.Date(now.Year(), now.Month(), now.Day()+days, morningHour, 0, 0, 0, now.Location())
	}
	switch when {
	case "tomorrow":
		return day(1), nil
	case "monday":
		return day(7 - (int(now.Weekday())+6)%7), nil
	}
	t, err := time.ParseInLocation(datetimeLocal, strings.Replace(strings.TrimSpace(at), " ", "T", 1), now.Location())
	switch {
	case err != nil:
		return t, covey.Errorf(covey.Invalid, "%w", covey.Boundf("Choose a date and a time, such as %s.", now.AddDate(0, 0, 1).Format("2006-01-02 15:04")))
	case !t.After(now):
		return t, covey.Errorf(covey.Invalid, "%w", covey.Boundf("That time has passed."))
	case t.After(now.Add(maxScheduleAhead)):
		return t, covey.Errorf(covey.Invalid, "%w", covey.Boundf("That is more than a year ahead."))
	}
	return t, nil
}

// showScheduled lists the letters that wait.
func (v scheduleHandler) showScheduled() error {
	list, err := v.pendingMessages()
	if err != nil {
		return err
	}
	all, err := v.mailboxes()
	if err != nil {
		return err
	}
	for i := range list {
		if at := slices.IndexFunc(all, func(f mailbox.Folder) bool { return f.ID == list[i].copy.Mailbox }); at >= 0 {
			list[i].URL = messageURL(all[at].Name, list[i].copy.UID)
		}
	}
	return v.show("scheduled", "Scheduled", "", list)
}

// scheduledMessages returns the letters that wait for longer than one that was just sent.
func (v scheduleHandler) scheduledMessages() []storage.Letter {
	list, err := v.mail.Letters(maxPending)
	if err != nil {
		return nil // the page is worth more
	}
	return slices.DeleteFunc(list, func(l storage.Letter) bool { return l.NotBefore.Sub(v.s.cfg.Now()) <= maxUndoDelay || l.Recalled() })
}

// countCanceled returns how many letters are not sent because their copies were deleted.
func (v scheduleHandler) countCanceled() (n int) {
	list, err := v.mail.Letters(maxPending)
	if err != nil {
		return 0 // only a note says less
	}
	for i := range list {
		if list[i].Recalled() {
			n++
		}
	}
	return n
}

// markScheduled marks the rows of a folder whose letters nobody has yet.
func (v scheduleHandler) markScheduled(box covey.MailboxID, rows []row) {
	for _, l := range v.scheduledMessages() {
		for i := range rows {
			if l.Copy.Mailbox == box && slices.ContainsFunc(rows[i].UIDs, func(r storage.UIDRange) bool { return r.First <= l.Copy.UID && l.Copy.UID <= r.Last }) {
				rows[i].Place = "Scheduled"
			}
		}
	}
}
