package webmail

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// sending is the keyword of a draft whose sending has begun (RFC 5550 section 5.10).
const sending = "$SubmitPending"

// mostLooked is how many of the latest messages of a folder are looked through for one with
// a certain id.
const mostLooked = 200

// A letterKey names a letter of an account.
type letterKey struct {
	account covey.AccountID
	id      string
}

// hold waits until no other request changes or sends the letter: people press a button twice,
// and the second request has to see what the first one did. The caller says when it is over.
func (v *visit) hold(f *letterForm) (leave func(), err error) {
	leave, ok := v.s.letters.enter(v.r.Context(), letterKey{v.account.ID, f.ID})
	if !ok {
		return nil, covey.Errorf(covey.Limit, "%w", covey.Boundf("it is being saved or sent already; wait a moment"))
	}
	return leave, nil
}

// A stored is a message found by its id.
type stored struct {
	uid  covey.UID
	sent time.Time // its Date field
	on   bool      // its sending has begun

	foreign bool // another program wrote it
}

// named returns the latest messages of a folder with the Message-ID of a letter, the newest
// last.
func (v *visit) named(view *mailbox.View, id string) (list []stored, err error) {
	uids := latest(view.Within([]storage.UIDRange{{First: 1, Last: 1<<32 - 1}}), mostLooked)
	if len(uids) == 0 {
		return nil, nil
	}
	err = view.Messages(v.r.Context(), storage.Query{UIDs: uids, Summary: true}, func(m *storage.Message) error {
		sum, err := message.Decode(m.Summary)
		if err == nil && v.s.letterID(sum.Header.MessageID) == id {
			sent, _ := sum.Header.Sent()
			list = append(list, stored{uid: m.UID, sent: sent, on: m.Flags.Has(sending)})
		}
		return nil // one that is damaged is another
	})
	return list, err
}

// older returns what is stored of a letter, the newest last: the draft that the browser knows of
// may be of another program, with another id.
func (v *visit) older(view *mailbox.View, f *letterForm) ([]stored, error) {
	list, err := v.named(view, f.ID)
	if f.draft != 0 && view.Seq(f.draft) != 0 && !slices.ContainsFunc(list, func(s stored) bool { return s.uid == f.draft }) {
		list = append([]stored{{uid: f.draft, foreign: true}}, list...)
	}
	return list, err
}

// A draft is a letter that was just stored.
type draft struct {
	view *mailbox.View // of the folder; to be closed
	uid  covey.UID
}

// store puts a letter with its files into Drafts, in the place of what was stored of it before.
// keywords go with it. If it is stored again, be it by a repeated request, there is one draft.
func (v *visit) store(f *letterForm, keywords ...string) (*draft, error) {
	name, view, err := v.openUseful(storage.Drafts)
	if err != nil {
		return nil, err
	}
	old, err := v.older(view, f)
	if err == nil {
		var placed storage.Placed
		if placed, err = v.append(name, f, old, covey.NewFlags(covey.Seen|covey.Draft, keywords...)); err == nil {
			err = v.replace(view, old)
		}
		if err == nil {
			v.forget(f.ID, f.Typed)
			return &draft{view, placed.UID}, nil
		}
	}
	view.Close()
	return nil, err
}

// replace removes the older drafts of a letter. One of another program goes to the Trash: it may
// have had more than a text.
func (v *visit) replace(view *mailbox.View, old []stored) error {
	var uids []storage.UIDRange
	for _, one := range old {
		at := storage.UIDRange{First: one.uid, Last: one.uid}
		if !one.foreign {
			uids = append(uids, at)
			continue
		}
		trash, err := v.useful(storage.Trash)
		if err == nil {
			_, err = view.Move(v.r.Context(), []storage.UIDRange{at}, trash)
		}
		if err != nil {
			return err
		}
	}
	if len(uids) == 0 {
		return nil
	}
	_, err := view.Remove(v.r.Context(), sorted(uids))
	return err
}

// append writes the message. It has the date of one whose sending began before, in the zone of the node that
// wrote it, so that the same letter is the same octets.
func (v *visit) append(name string, f *letterForm, old []stored, flags covey.Flags) (storage.Placed, error) {
	c := composition{letter: f.letter, messageID: v.messageID(f.ID), date: v.s.cfg.Now().In(v.s.cfg.Zone), reply: f.reply}
	for _, one := range old {
		if one.on && !one.sent.IsZero() {
			c.date = one.sent
		}
	}
	if !f.at.IsZero() {
		c.date = f.at.In(v.s.cfg.Zone)
	}
	base, err := v.base(name, f, old)
	if err != nil {
		return storage.Placed{}, err
	}
	if base != nil {
		defer base.view.Close()
	}
	pictures, leave, err := v.pictures(picturesOf(f.HTML), name, f, old)
	if err != nil {
		return storage.Placed{}, err
	}
	defer leave()
	c.pictures = pictures
	if base != nil || f.first != nil {
		c.files = func(yield func(enclosure) error) error {
			if base != nil {
				if err := base.kept(&f.letter, f.keep, yield); err != nil {
					return err
				}
			}
			return f.files(yield)
		}
	}
	r, w := io.Pipe()
	done := make(chan struct{})
	go func() { // ends when all is written, or r is closed
		defer close(done)
		_ = w.CloseWithError(c.writeTo(w)) // never fails
	}()
	placed, err := v.mail.Append(v.r.Context(), name, mailbox.AppendMessage{Flags: flags}, &limited{r: r, left: v.s.cfg.MaxMessageBytes})
	_ = r.Close() // likewise
	<-done
	return placed, err
}

// limited is a reader that fails beyond a number of octets.
type limited struct {
	r    io.Reader
	left int64
}

// Read implements io.Reader.
func (l *limited) Read(p []byte) (int, error) {
	n, err := l.r.Read(p)
	if l.left -= int64(n); l.left < 0 {
		return 0, covey.Errorf(covey.TooBig, "%w", covey.Boundf("the message is too large for this server, with its attachments"))
	}
	return n, err
}

// errNoFiles says that files which a letter should keep are gone.
var errNoFiles = covey.Errorf(covey.NotFound, "the files of the letter are gone")

// base returns the message whose files the letter keeps, nil if it keeps none.
func (v *visit) base(drafts string, f *letterForm, old []stored) (*opened, error) {
	if len(f.keep) == 0 {
		return nil, nil
	}
	var o *opened
	var err error
	if len(old) > 0 {
		o, err = restored(v.open(drafts, old[len(old)-1].uid))
	} else {
		o, err = v.openSource(f.source)
	}
	if errors.Is(err, covey.NotFound) {
		err = errNoFiles
	}
	return o, err
}

// openSource opens the message that sourceText named.
func (v *visit) openSource(source string) (*opened, error) {
	box, uid, folder, ok := parseSource(source)
	if !ok {
		return nil, covey.Errorf(covey.NotFound, "no message")
	}
	o, err := restored(v.open(folder, uid))
	if err == nil && o.view.Mailbox().ID != box {
		o.view.Close()
		return nil, covey.Errorf(covey.NotFound, "another folder has that name now")
	}
	if err == nil {
		o.whole = true
	}
	return o, err
}

// letter returns the letter that a message keeps; see kept.
func (o *opened) letter() (l letter, ours bool, err error) {
	header, err := o.header()
	if err == nil {
		l, ours = kept(header)
	}
	return l, ours, err
}

// parseSource reads what sourceText wrote.
func parseSource(s string) (box covey.MailboxID, uid covey.UID, folder string, ok bool) {
	id, rest, _ := strings.Cut(s, " ")
	number, folder, _ := strings.Cut(rest, " ")
	a, aerr := strconv.ParseUint(id, 10, 64)
	b, berr := strconv.ParseUint(number, 10, 32)
	return covey.MailboxID(a), covey.UID(b), folder, aerr == nil && berr == nil && folder != ""
}

// save keeps a letter for later.
func (v *visit) save() error {
	return v.keepDraft(func(f *letterForm, draft string, parted bool) {
		text := "Saved in Drafts."
		if parted {
			text = "Saved in Drafts as a message of its own: the other one was changed in another window."
		}
		v.tell(note{Text: text})
		v.see(href("/write", "draft", draft, "next", f.next))
	})
}

// keepDraft makes a draft of the letter of a form, and calls then with its UID. If that fails, it shows the
// letter again.
func (v *visit) keepDraft(then func(f *letterForm, draft string, parted bool)) error {
	f, err := v.letterForm()
	if err != nil && f != nil {
		return v.notStored(f, err)
	}
	if err != nil {
		return err
	}
	leave, err := v.hold(f)
	if err != nil {
		return v.notStored(f, err)
	}
	defer leave()
	parted, err := v.meet(f)
	if err != nil {
		return v.notStored(f, err)
	}
	d, err := v.store(f)
	if err != nil {
		return v.notStored(f, err)
	}
	defer d.view.Close()
	then(f, number(d.uid), parted)
	return nil
}

// attach stores a letter with files that were just chosen, for a script. It answers with all that
// are attached.
func (v *visit) attach() error {
	v.script = true
	f, err := v.letterForm()
	if err != nil {
		return err
	}
	leave, err := v.hold(f)
	if err != nil {
		return err
	}
	defer leave()
	_, err = v.meet(f)
	var d *draft
	if err == nil {
		d, err = v.store(f)
	}
	if err != nil {
		return problem{Status: notStoredStatus(err), Text: v.whyNotStored(err)}
	}
	defer d.view.Close()
	o, err := restored(v.open(d.view.Mailbox().Name, d.uid))
	if err != nil {
		return err
	}
	defer o.view.Close()
	v.json(http.StatusOK, o.attached())
	return nil
}

// discard removes a letter that was stored, and goes back.
func (v *visit) discard() error {
	f, err := v.letterForm()
	if err != nil && f == nil {
		return err
	}
	if err := v.settle(f.ID); err != nil { // Undo brings back the draft, which has all that was typed then
		v.s.log.Debug("draft is discarded as it was", "err", err)
	}
	leave, err := v.hold(f)
	if err != nil {
		return err
	}
	defer leave()
	_, view, err := v.openUseful(storage.Drafts)
	if err != nil {
		return err
	}
	defer view.Close()
	old, err := v.older(view, f)
	next := f.next
	if err == nil && len(old) > 0 {
		var uids []storage.UIDRange
		for _, one := range old {
			uids = append(uids, storage.UIDRange{First: one.uid, Last: one.uid})
		}
		var trash string
		if trash, err = v.useful(storage.Trash); err == nil {
			err = v.moveTo(view, sorted(uids), trash, "moved to Trash")
		}
	}
	if err != nil {
		return err
	}
	v.forget(f.ID, f.Typed)
	v.decided(f.ID, f.Typed)
	v.see(next)
	return nil
}

// notStored shows a letter again that could not be stored, with what was typed.
func (v *visit) notStored(f *letterForm, why error) error {
	text := v.whyNotStored(why)
	if covey.KindOf(why) == covey.NotFound {
		f.keep = nil
	}
	if f.first != nil {
		text += " New files must be chosen again."
	}
	return v.writeAgain(f, notStoredStatus(why), text)
}

// notStoredStatus returns the HTTP status for a message that could not be stored. It is 4xx if the request is at fault.
func notStoredStatus(err error) int {
	switch kind := covey.KindOf(err); {
	case kind == covey.TooBig, errors.Is(err, errManyPeople):
		return http.StatusRequestEntityTooLarge
	case kind == covey.Invalid:
		return http.StatusBadRequest
	case kind == covey.Limit:
		return http.StatusTooManyRequests
	}
	return http.StatusServiceUnavailable
}

// whyNotStored returns in words why a letter could not be stored.
func (v *visit) whyNotStored(err error) string {
	switch covey.KindOf(err) {
	case covey.DiskFull:
		return "The server has no room to save it. Whoever runs it has to make some."
	case covey.OverQuota:
		return "There is no room to save it. Delete something and empty the Trash, then try again."
	case covey.TooBig, covey.Limit, covey.Invalid:
		return covey.BoundOf(err, "It is too large.")
	case covey.Conflict:
		return covey.BoundOf(err, "It was changed meanwhile. Try again.")
	case covey.NotFound:
		return "The files that were attached are not there any more. Attach them again."
	}
	if v.r.Context().Err() == nil { // else the browser is gone
		v.s.log.Warn("draft was not stored", "account", v.account.Address.String(), "err", err)
	}
	return "It could not be saved. Try again."
}

// writeAgain shows a letter that is not stored as it was typed.
func (v *visit) writeAgain(f *letterForm, status int, text string) error {
	page := writePage{letter: f.letter, Draft: f.draft, Source: f.source, Had: f.had, Next: f.next, Unsaved: true}
	for _, name := range f.keep {
		page.Files = append(page.Files, attachment{Name: name})
	}
	v.complete(&page)
	page.Known = f.known
	list, err := v.folders("")
	if err != nil {
		list = nil // the text is worth more
	}
	v.s.looks.show(v.w, v.r, status, view{
		name: "write", Title: "Not saved", Page: &page, User: v.account.Address.String(), Folders: list, Note: &note{Text: text},
	})
	return nil
}
