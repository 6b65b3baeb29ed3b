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
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// A draftHandler saves, autosaves and discards drafts.
type draftHandler struct{ *request }

func (v *request) drafts() draftHandler { return draftHandler{v} }

// submitPending is the keyword of a draft whose sending has begun (RFC 5550 section 5.10).
const submitPending = "$SubmitPending"

// maxDraftScan is how many of the latest messages of a folder are looked through for one with
// a certain id.
const maxDraftScan = 200

// A draftKey names a letter of an account.
type draftKey struct {
	account covey.AccountID
	id      string
}

// lockDraft waits until no other request changes or sends the letter: people press a button twice,
// and the second request has to see what the first one did. The caller says when it is over.
func (v draftHandler) lockDraft(f *composeForm) (release func(), err error) {
	release, ok := v.s.draftLocks.acquire(v.r.Context(), draftKey{v.account.ID, f.ID})
	if !ok {
		return nil, covey.Errorf(covey.Limit, "%w", covey.Boundf("it is being saved or sent already; wait a moment"))
	}
	return release, nil
}

// A storedDraft is a message found by its id.
type storedDraft struct {
	uid     covey.UID
	date    time.Time // its Date field
	pending bool      // its sending has begun

	foreign bool // another program wrote it
}

// findByID returns the latest messages of a folder with the Message-ID of a letter, the newest
// last.
func (v draftHandler) findByID(view *mailbox.View, id string) (list []storedDraft, err error) {
	uids := lastUIDs(view.Within([]storage.UIDRange{{First: 1, Last: 1<<32 - 1}}), maxDraftScan)
	if len(uids) == 0 {
		return nil, nil
	}
	err = view.Messages(v.r.Context(), storage.Query{UIDs: uids, Summary: true}, func(m *storage.Message) error {
		sum, err := message.Decode(m.Summary)
		if err == nil && v.s.draftID(sum.Header.MessageID) == id {
			sent, _ := sum.Header.Sent()
			list = append(list, storedDraft{uid: m.UID, date: sent, pending: m.Flags.Has(submitPending)})
		}
		return nil // one that is damaged is another
	})
	return list, err
}

// previousDrafts returns what is stored of a letter, the newest last: the draft that the browser knows of
// may be of another program, with another id.
func (v draftHandler) previousDrafts(view *mailbox.View, f *composeForm) ([]storedDraft, error) {
	list, err := v.findByID(view, f.ID)
	if f.draftUID != 0 && view.Seq(f.draftUID) != 0 && !slices.ContainsFunc(list, func(s storedDraft) bool { return s.uid == f.draftUID }) {
		list = append([]storedDraft{{uid: f.draftUID, foreign: true}}, list...)
	}
	return list, err
}

// A savedDraft is a letter that was just stored.
type savedDraft struct {
	view *mailbox.View // of the folder; to be closed
	uid  covey.UID
}

// storeDraft puts a letter with its files into Drafts, in the place of what was stored of it before.
// keywords go with it. If it is stored again, be it by a repeated request, there is one draft.
func (v draftHandler) storeDraft(f *composeForm, keywords ...string) (*savedDraft, error) {
	name, view, err := v.openSpecialFolder(storage.Drafts)
	if err != nil {
		return nil, err
	}
	old, err := v.previousDrafts(view, f)
	if err == nil {
		var placed storage.Placed
		if placed, err = v.appendDraft(name, f, old, covey.NewFlags(covey.Seen|covey.Draft, keywords...)); err == nil {
			err = v.removePrevious(view, old)
		}
		if err == nil {
			v.dropAutosave(f.ID, f.Typed)
			return &savedDraft{view, placed.UID}, nil
		}
	}
	view.Close()
	return nil, err
}

// removePrevious removes the older drafts of a letter. One of another program goes to the Trash: it may
// have had more than a text.
func (v draftHandler) removePrevious(view *mailbox.View, old []storedDraft) error {
	var uids []storage.UIDRange
	for _, one := range old {
		at := storage.UIDRange{First: one.uid, Last: one.uid}
		if !one.foreign {
			uids = append(uids, at)
			continue
		}
		trash, err := v.specialFolder(storage.Trash)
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
	_, err := view.Remove(v.r.Context(), mergeRanges(uids))
	return err
}

// appendDraft writes the message. It has the date of one whose sending began before, in the zone of the node that
// wrote it, so that the same letter is the same octets.
func (v draftHandler) appendDraft(name string, f *composeForm, old []storedDraft, flags covey.Flags) (storage.Placed, error) {
	c := composition{draft: f.draft, messageID: v.messageID(f.ID), date: v.s.cfg.Now().In(v.s.cfg.Zone), reply: f.reply}
	for _, one := range old {
		if one.pending && !one.date.IsZero() {
			c.date = one.date
		}
	}
	if !f.sendAt.IsZero() {
		c.date = f.sendAt.In(v.s.cfg.Zone)
	}
	base, err := v.attachmentSource(name, f, old)
	if err != nil {
		return storage.Placed{}, err
	}
	if base != nil {
		defer base.view.Close()
	}
	pictures, release, err := v.composer().inlineImages(imageIDs(f.HTML), name, f, old)
	if err != nil {
		return storage.Placed{}, err
	}
	defer release()
	c.images = pictures
	if base != nil || f.firstFile != nil {
		c.files = func(yield func(filePart) error) error {
			if base != nil {
				if err := base.eachKeptFile(&f.draft, f.keep, yield); err != nil {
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
	placed, err := v.mail.Append(v.r.Context(), name, mailbox.AppendMessage{Flags: flags}, &sizeLimitReader{r: r, left: v.s.cfg.MaxMessageBytes})
	_ = r.Close() // likewise
	<-done
	return placed, err
}

// sizeLimitReader is a reader that fails beyond a number of octets.
type sizeLimitReader struct {
	r    io.Reader
	left int64
}

// Read implements io.Reader.
func (l *sizeLimitReader) Read(p []byte) (int, error) {
	n, err := l.r.Read(p)
	if l.left -= int64(n); l.left < 0 {
		return 0, covey.Errorf(covey.TooBig, "%w", covey.Boundf("the message is too large for this server, with its attachments"))
	}
	return n, err
}

// errNoFiles says that files which a letter should keep are gone.
var errNoFiles = covey.Errorf(covey.NotFound, "the files of the letter are gone")

// attachmentSource returns the message whose files the letter keeps, nil if it keeps none.
func (v draftHandler) attachmentSource(drafts string, f *composeForm, old []storedDraft) (*openMessage, error) {
	if len(f.keep) == 0 {
		return nil, nil
	}
	var o *openMessage
	var err error
	if len(old) > 0 {
		o, err = withRestoredParts(v.open(drafts, old[len(old)-1].uid))
	} else {
		o, err = v.openSource(f.source)
	}
	if errors.Is(err, covey.NotFound) {
		err = errNoFiles
	}
	return o, err
}

// openSource opens the message that sourceText named.
func (v draftHandler) openSource(source string) (*openMessage, error) {
	box, uid, folder, ok := parseSource(source)
	if !ok {
		return nil, covey.Errorf(covey.NotFound, "no message")
	}
	o, err := withRestoredParts(v.open(folder, uid))
	if err == nil && o.view.Mailbox().ID != box {
		o.view.Close()
		return nil, covey.Errorf(covey.NotFound, "another folder has that name now")
	}
	if err == nil {
		o.attachable = true
	}
	return o, err
}

// draftFields returns the letter that a message keeps; see kept.
func (o *openMessage) draftFields() (l draft, ours bool, err error) {
	header, err := o.header()
	if err == nil {
		l, ours = parseDraftHeader(header)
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
func (v draftHandler) save() error {
	return v.saveDraft(func(f *composeForm, draft string, parted bool) {
		text := "Saved in Drafts."
		if parted {
			text = "Saved in Drafts as a message of its own: the other one was changed in another window."
		}
		v.flash(notice{Text: text})
		v.redirect(href("/write", "draft", draft, "next", f.next))
	})
}

// saveDraft makes a draft of the letter of a form, and calls then with its UID. If that fails, it shows the
// letter again.
func (v draftHandler) saveDraft(then func(f *composeForm, draft string, parted bool)) error {
	f, err := v.readComposeForm()
	if err != nil && f != nil {
		return v.showSaveError(f, err)
	}
	if err != nil {
		return err
	}
	release, err := v.lockDraft(f)
	if err != nil {
		return v.showSaveError(f, err)
	}
	defer release()
	parted, err := v.reconcile(f)
	if err != nil {
		return v.showSaveError(f, err)
	}
	d, err := v.storeDraft(f)
	if err != nil {
		return v.showSaveError(f, err)
	}
	defer d.view.Close()
	then(f, decimal(d.uid), parted)
	return nil
}

// attach stores a letter with files that were just chosen, for a script. It answers with all that
// are attached.
func (v draftHandler) attach() error {
	v.wantsJSON = true
	f, err := v.readComposeForm()
	if err != nil {
		return err
	}
	release, err := v.lockDraft(f)
	if err != nil {
		return err
	}
	defer release()
	_, err = v.reconcile(f)
	var d *savedDraft
	if err == nil {
		d, err = v.storeDraft(f)
	}
	if err != nil {
		return userError{Status: saveErrorStatus(err), Text: v.saveErrorText(err)}
	}
	defer d.view.Close()
	o, err := withRestoredParts(v.open(d.view.Mailbox().Name, d.uid))
	if err != nil {
		return err
	}
	defer o.view.Close()
	v.writeJSON(http.StatusOK, o.attachments())
	return nil
}

// discard removes a letter that was stored, and goes back.
func (v draftHandler) discard() error {
	f, err := v.readComposeForm()
	if err != nil && f == nil {
		return err
	}
	if err := v.flushAutosave(f.ID); err != nil { // Undo brings back the draft, which has all that was typed then
		v.s.log.Debug("draft is discarded as it was", "err", err)
	}
	release, err := v.lockDraft(f)
	if err != nil {
		return err
	}
	defer release()
	_, view, err := v.openSpecialFolder(storage.Drafts)
	if err != nil {
		return err
	}
	defer view.Close()
	old, err := v.previousDrafts(view, f)
	next := f.next
	if err == nil && len(old) > 0 {
		var uids []storage.UIDRange
		for _, one := range old {
			uids = append(uids, storage.UIDRange{First: one.uid, Last: one.uid})
		}
		var trash string
		if trash, err = v.specialFolder(storage.Trash); err == nil {
			err = v.list().moveTo(view, mergeRanges(uids), trash, "moved to Trash")
		}
	}
	if err != nil {
		return err
	}
	v.dropAutosave(f.ID, f.Typed)
	v.writeTombstone(f.ID, f.Typed)
	v.redirect(next)
	return nil
}

// showSaveError shows a letter again that could not be stored, with what was typed.
func (v draftHandler) showSaveError(f *composeForm, why error) error {
	text := v.saveErrorText(why)
	if covey.KindOf(why) == covey.NotFound {
		f.keep = nil
	}
	if f.firstFile != nil {
		text += " New files must be chosen again."
	}
	return v.showUnsaved(f, saveErrorStatus(why), text)
}

// saveErrorStatus returns the HTTP status for a message that could not be stored. It is 4xx if the request is at fault.
func saveErrorStatus(err error) int {
	switch kind := covey.KindOf(err); {
	case kind == covey.TooBig, errors.Is(err, addrlist.ErrTooMany):
		return http.StatusRequestEntityTooLarge
	case kind == covey.Invalid:
		return http.StatusBadRequest
	case kind == covey.Limit:
		return http.StatusTooManyRequests
	}
	return http.StatusServiceUnavailable
}

// saveErrorText returns in words why a letter could not be stored.
func (v draftHandler) saveErrorText(err error) string {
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

// showUnsaved shows a letter that is not stored as it was typed.
func (v draftHandler) showUnsaved(f *composeForm, status int, text string) error {
	page := composePage{draft: f.draft, Draft: f.draftUID, Source: f.source, Had: f.knownFiles, Next: f.next, Unsaved: true}
	for _, name := range f.keep {
		page.Files = append(page.Files, attachment{Name: name})
	}
	v.composer().completePage(&page)
	page.Known = f.knownVersion
	list, err := v.sidebar("")
	if err != nil {
		list = nil // the text is worth more
	}
	v.s.renderer.render(v.w, v.r, status, pageData{
		name: "compose", Title: "Not saved", Page: &page, User: v.account.Address.String(), Folders: list, Note: &notice{Text: text},
	})
	return nil
}
