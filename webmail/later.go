package webmail

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

const (
	longestWait = 366 * 24 * time.Hour
	longestUndo = mostUndo * time.Second * 4 / 3 // for which a letter waits that was just sent
	morning     = 8                              // the hour that is offered for letters that are sent later
	mostWaiting = storage.MaxRecords             // letters: an account can have no more
)

// A waiting is a letter that nobody has yet, and that can be taken back.
type waiting struct {
	Number  uint64
	ID      string // of the letter
	Subject string
	To      string
	At      time.Time
	URL     string // of the copy, for the list; empty: there is none

	copy storage.Located
}

// waiting returns the user's letters that have not begun to leave, in the order in which they
// will.
func (v *visit) waiting() ([]waiting, error) {
	all, err := v.mail.Letters(mostWaiting)
	if err != nil {
		return nil, err
	}
	var list []waiting
	for i := range all {
		if l := &all[i]; !l.Begun() && !l.Recalled() {
			list = append(list, v.describe(l))
		}
	}
	slices.SortStableFunc(list, func(a, b waiting) int { return a.At.Compare(b.At) })
	return list, nil
}

// describe returns what people know a letter by. One that cannot be read can be taken back all
// the same.
func (v *visit) describe(l *storage.Letter) waiting {
	w := waiting{Number: l.Number, At: l.NotBefore, copy: l.Copy}
	var to []string
	for _, r := range l.Recipients {
		to = append(to, clean(r.Address, maxPeople))
	}
	w.To = strings.Join(to, ", ")
	_, sum, err := v.s.cfg.Mailboxes.Stored(v.r.Context(), v.account.Shard, covey.BodyID(l.Number))
	if err != nil {
		v.s.log.Debug("waiting letter without summary", "err", err)
		sum = new(message.Summary)
	}
	w.ID, w.Subject = v.s.letterID(sum.Header.MessageID), clean(sum.Header.SubjectText(), maxSubject)
	return w
}

// noteOf returns what to tell of a letter that is in Sent: when it will leave, and how to take it back, as
// long as that can be done.
func (v *visit) noteOf(id string) note {
	n := note{Text: "Your message was sent."}
	list, err := v.waiting()
	if err != nil {
		return n
	}
	for _, w := range list {
		if w.ID != id {
			continue
		}
		if n.Sent = v.sent(w.Number, id, w.At); w.At.Sub(v.s.cfg.Now()) > longestUndo {
			n.Text = willBeSent(w.At.In(v.zone(v.r.PostForm.Get("zone"))))
		}
	}
	return n
}

// willBeSent says when a letter leaves.
func willBeSent(at time.Time) string {
	return "Your message will be sent on " + at.Format("Monday, 2 January, at 15:04") + "."
}

// A sent is a letter that a note offers to take back.
type sent struct {
	Number  uint64
	ID      string
	Until   int64 // it is offered up to this time, in seconds since 1970
	Seconds int   `json:"-"`          // that are left until then
	Stays   bool  `json:",omitempty"` // on each page until then: it leaves soon, and is in no list to go back to

	// Next is where to go on if nobody typed the letter: then it is dropped, and not a draft again.
	Next string `json:",omitempty"`
}

// offer returns what to tell of the letter of a form, with what Undo is to do.
func (f *letterForm) offer(n note) note {
	if n.Sent != nil && f.ready {
		n.Sent.Next = f.next
	}
	return n
}

// sent returns the offer for a letter that waits until a time.
func (v *visit) sent(number uint64, id string, until time.Time) *sent {
	now := v.s.cfg.Now()
	left := min(until.Sub(now), longestUndo)
	return &sent{Number: number, ID: id, Until: now.Add(left*3/4 + time.Second/2).Unix(), Stays: until.Sub(now) <= longestUndo}
}

// undoTime returns how long a letter waits after Send; 0: not at all. That is a third more than
// taking it back is offered: people and networks need some time.
func (v *visit) undoTime() time.Duration {
	return time.Duration(v.preferences().Undo) * time.Second * 4 / 3
}

// errLeft says that a letter cannot be taken back any more.
var errLeft = covey.Errorf(covey.Denied, "the letter has left")

// takeBack makes a letter a draft again, and returns where that is. Done twice, it has the same
// result.
func (v *visit) takeBack(number uint64, id string) (covey.UID, error) {
	leave, err := v.hold(&letterForm{letter: letter{ID: id}})
	if err != nil {
		return 0, err
	}
	defer leave()
	if number == 0 && id != "" { // the shard's leader changed while it was sent, so its number was not heard
		if is := v.noteOf(id).Sent; is != nil {
			number = is.Number
		}
	}
	drafts, err := v.useful(storage.Drafts)
	if err != nil {
		return 0, err
	}
	all, _ := v.mail.Letters(mostWaiting) // for the log and the hourly limit
	placed, err := v.mail.TakeBack(v.r.Context(), number, drafts, covey.Flags{System: covey.Seen | covey.Draft})
	switch {
	case err == nil:
		if i := slices.IndexFunc(all, func(l storage.Letter) bool { return l.Number == number }); i >= 0 {
			v.s.log.Info("taken back", "delivery", all[i].ID.String(), "from", all[i].Sender, "rcpts", len(all[i].Recipients))
			v.s.cfg.Delivery.Refund(v.r.Context(), &all[i].OutgoingMessage)
		}
		return placed.UID, nil
	case errors.Is(err, covey.Denied):
		return 0, errLeft
	case !errors.Is(err, covey.NotFound):
		return 0, err
	}
	_, view, err := v.openUseful(storage.Drafts)
	if err != nil {
		return 0, err
	}
	defer view.Close()
	list, err := v.named(view, id)
	if err == nil && (id == "" || len(list) == 0) {
		err = errLeft
	}
	if err != nil {
		return 0, err
	}
	return list[len(list)-1].uid, nil
}

// dropWaiting takes a letter out of the queue that is about to be sent anew. Somebody has moved its copy to Drafts, and written on
// there. With a new copy in Sent, both would go.
func (v *visit) dropWaiting(id string) error {
	all, err := v.mail.Letters(mostWaiting)
	if err != nil {
		return err
	}
	for i := range all {
		if all[i].Begun() || v.describe(&all[i]).ID != id {
			continue
		}
		drafts, err := v.useful(storage.Drafts)
		if err != nil {
			return err
		}
		placed, err := v.mail.TakeBack(v.r.Context(), all[i].Number, drafts, covey.Flags{System: covey.Seen | covey.Draft})
		if err == nil {
			v.s.cfg.Delivery.Refund(v.r.Context(), &all[i].OutgoingMessage)
			v.dropDraft(placed.UID)
		} else if !errors.Is(err, covey.NotFound) && !errors.Is(err, covey.Denied) { // else it has left
			return err
		}
	}
	return nil
}

// undo takes a letter back, and opens it again or leaves it in Drafts; or sends it at once instead of later.
func (v *visit) undo() error {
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
	uid, err := v.takeBack(which, id)
	if form.Get("do") == "drop" && (err == nil || errors.Is(err, errLeft)) {
		if err = v.dropLetter(uid, id); err == nil {
			v.tell(note{Text: "It was taken back, and is not sent."})
			v.see(next)
			return nil
		}
	}
	if errors.Is(err, errLeft) {
		v.tell(note{Text: "It has left already, and cannot be taken back."})
		v.see(next)
		return nil
	}
	if err != nil {
		return err
	}
	f, err := v.storedForm(uid, "", next)
	if err == nil && !f.Answered {
		v.markAnswered(&f.letter, storage.RemoveFlags)
	}
	if err == nil && form.Get("do") != "now" {
		v.decided(f.ID, f.Typed+1)
	}
	switch form.Get("do") {
	case "stop":
		v.tell(note{Text: "The message will not be sent. It is in Drafts."})
		v.see(next)
		return nil
	case "edit":
		v.tell(note{Text: "This message is not scheduled any more. It is a draft until you send it."})
	}
	if form.Get("do") != "now" { // where an error shows, too
		if form.Get("do") == "" {
			v.tell(note{}) // it was sent no more
		}
		v.see(href("/write", "draft", number(uid), "next", next))
		return nil
	}
	if err != nil {
		return err
	}
	return v.sendNow(f, scheduled)
}

// checkSendNow returns why a scheduled message could not be submitted again now, before it is removed from the queue for that. It also
// returns the scheduled time, which is zero if the message is not in the queue.
func (v *visit) checkSendNow(number uint64) (time.Time, error) {
	if err := v.s.cfg.Mailboxes.Room(v.account.Shard); err != nil {
		return time.Time{}, err
	}
	all, err := v.mail.Letters(mostWaiting)
	i := slices.IndexFunc(all, func(l storage.Letter) bool { return l.Number == number && !l.Begun() })
	if err != nil || i < 0 {
		return time.Time{}, err
	}
	m := &all[i].OutgoingMessage
	if from, err := covey.ParseSender(m.Sender); err == nil {
		if err := v.checkSender(from); err != nil {
			return time.Time{}, err
		}
	}
	to, err := v.s.cfg.Delivery.CheckResubmit(v.r.Context(), m)
	if err != nil && !to.IsZero() {
		err = &refused{to, err}
	}
	return m.NotBefore, err
}

// sendNow sends a message that was taken out of the queue. If that fails after all, it is scheduled again.
func (v *visit) sendNow(f *letterForm, scheduled time.Time) error {
	f.copied = true
	done, err := v.post(f)
	// After an unknown outcome the message may be on its way, and with another date it would not be recognized as a duplicate.
	if err != nil && covey.KindOf(err) != covey.Unknown && scheduled.After(v.s.cfg.Now()) {
		f.at = scheduled
		if _, again := v.post(f); again == nil {
			v.stillScheduled(err, f.next)
			return nil
		}
	}
	return v.showOutcome(f, done, err)
}

func (v *visit) stillScheduled(why error, next string) {
	v.tell(note{Text: "Not sent now: " + v.reason(why) + " It is still scheduled."})
	v.see(next)
}

// dropLetter removes a letter that was taken back to Drafts. UID 0: it has left, or this was done before.
func (v *visit) dropLetter(uid covey.UID, id string) error {
	if uid == 0 {
		if id == "" {
			return errLeft
		}
		sent, err := v.wasSent(id)
		if err == nil && sent {
			err = errLeft
		}
		return err
	}
	_, view, err := v.openUseful(storage.Drafts)
	if err != nil {
		return err
	}
	defer view.Close()
	_, err = view.Remove(v.r.Context(), []storage.UIDRange{{First: uid, Last: uid}})
	return err
}

// storedForm returns the form of a draft, as if its page had sent it. If it was stored anew meanwhile, it is found by
// the id of its letter.
func (v *visit) storedForm(uid covey.UID, id, next string) (*letterForm, error) {
	page := writePage{letter: letter{ID: newID()}}
	err := v.openDraft(&page, uid)
	if errors.Is(err, covey.NotFound) && isID(id) {
		if _, at, wrong := v.draftOf(id); wrong == nil && at != 0 {
			uid, err = at, v.openDraft(&page, at)
		}
	}
	if err != nil {
		return nil, err
	}
	f := &letterForm{letter: page.letter, draft: uid, next: next}
	f.Window = "" // nobody's
	for _, file := range page.Files {
		f.keep = append(f.keep, file.Name)
	}
	return f, nil
}

// A laterPage asks when a letter is to be sent.
type laterPage struct {
	Draft       covey.UID
	ID          string // of the letter
	Subject, To string
	Next        string
	Now         time.Time
	Monday      bool   // it is not tomorrow
	First       string // the time that is offered, as the field has it
}

// later keeps a letter, and asks when it is to be sent; but first for other addresses, if it cannot go to these.
func (v *visit) later() error {
	return v.keepDraft(func(f *letterForm, draft string, _ bool) {
		if _, err := v.address(f); err != nil && !covey.KindOf(err).Temporary() {
			v.tell(note{Text: "Not sent: " + v.reason(err)})
			v.see(href("/write", "draft", draft, "next", f.next))
			return
		}
		v.see(href("/later", "draft", draft, "letter", f.ID, "next", f.next))
	})
}

// hasLeft reports whether a draft is not found because its letter is in Sent: a button was pressed twice, or
// somebody went back to look.
func (v *visit) hasLeft(err error, id string) bool {
	if !errors.Is(err, covey.NotFound) || !isID(id) {
		return false
	}
	sent, err := v.wasSent(id)
	return err == nil && sent
}

// fieldTime is how browsers write a date and time.
const fieldTime = "2006-01-02T15:04"

// chooseTime shows the page that asks.
func (v *visit) chooseTime() error {
	uid, err := v.uidParam("draft")
	if err != nil {
		return err
	}
	f, err := v.storedForm(uid, v.r.FormValue("letter"), localPath(v.r.FormValue("next")))
	if id := v.r.FormValue("letter"); v.hasLeft(err, id) {
		return v.showLeft(id)
	}
	if err != nil {
		return err
	}
	now := v.s.cfg.Now().In(v.zone(""))
	return v.show("later", "Send later", "", laterPage{
		Draft: f.draft, ID: f.ID, Subject: f.Subject, To: f.To, Next: f.next, Now: now, Monday: now.Weekday() != time.Sunday, First: now.Add(time.Hour).Format(fieldTime),
	})
}

// schedule has a draft sent at a time.
func (v *visit) schedule() error {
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
		v.tell(note{Text: covey.BoundOf(err, "Choose a date and a time.")})
		v.see(href("/later", "draft", number(uid), "next", next))
		return nil
	}
	f, err := v.storedForm(uid, form.Get("id"), next)
	if id := form.Get("id"); v.hasLeft(err, id) {
		v.tell(v.noteOf(id))
		v.see(next)
		return nil
	}
	if err != nil {
		return err
	}
	f.at = at
	return v.dispatch(f)
}

// zone returns the reader's time zone: the one that was chosen, or that a script told, or that of
// the server.
func (v *visit) zone(name string) *time.Location {
	p := v.preferences()
	if zone, err := p.location(); zone != nil && err == nil {
		return zone
	}
	if name != "" && len(name) < 100 {
		if zone, err := time.LoadLocation(name); err == nil {
			return zone
		}
	}
	return v.s.cfg.Zone
}

// sendAt returns the time that somebody chose whose clock shows now.
func sendAt(when, at string, now time.Time) (time.Time, error) {
	day := func(days int) time.Time {
		return time.Date(now.Year(), now.Month(), now.Day()+days, morning, 0, 0, 0, now.Location())
	}
	switch when {
	case "tomorrow":
		return day(1), nil
	case "monday":
		return day(7 - (int(now.Weekday())+6)%7), nil
	}
	t, err := time.ParseInLocation(fieldTime, strings.Replace(strings.TrimSpace(at), " ", "T", 1), now.Location())
	switch {
	case err != nil:
		return t, covey.Errorf(covey.Invalid, "%w", covey.Boundf("Choose a date and a time, such as %s.", now.AddDate(0, 0, 1).Format("2006-01-02 15:04")))
	case !t.After(now):
		return t, covey.Errorf(covey.Invalid, "%w", covey.Boundf("That time has passed."))
	case t.After(now.Add(longestWait)):
		return t, covey.Errorf(covey.Invalid, "%w", covey.Boundf("That is more than a year ahead."))
	}
	return t, nil
}

// scheduled lists the letters that wait.
func (v *visit) scheduled() error {
	list, err := v.waiting()
	if err != nil {
		return err
	}
	all, err := v.boxes()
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

// laterLetters returns the letters that wait for longer than one that was just sent.
func (v *visit) laterLetters() []storage.Letter {
	list, err := v.mail.Letters(mostWaiting)
	if err != nil {
		return nil // the page is worth more
	}
	return slices.DeleteFunc(list, func(l storage.Letter) bool { return l.NotBefore.Sub(v.s.cfg.Now()) <= longestUndo || l.Recalled() })
}

// recalled returns how many letters are not sent because their copies were deleted.
func (v *visit) recalled() (n int) {
	list, err := v.mail.Letters(mostWaiting)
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

// markLater marks the rows of a folder whose letters nobody has yet.
func (v *visit) markLater(box covey.MailboxID, rows []row) {
	for _, l := range v.laterLetters() {
		for i := range rows {
			if l.Copy.Mailbox == box && slices.ContainsFunc(rows[i].UIDs, func(r storage.UIDRange) bool { return r.First <= l.Copy.UID && l.Copy.UID <= r.Last }) {
				rows[i].Place = "Scheduled"
			}
		}
	}
}
