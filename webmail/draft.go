package webmail

import (
	"errors"
	"net/http"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/submission"
)

// A draftHandler saves and discards drafts.
type draftHandler struct{ *request }

func (v *request) drafts() draftHandler { return draftHandler{v} }

// draftIDHeader is the response header that gives the page's JavaScript a draft's new ID. A draft
// is forked (saved under a new ID) if another tab has changed it.
const draftIDHeader = "Covey-Letter"

// reportFork sets draftIDHeader if the ID of f has changed since the form was posted.
func (v draftHandler) reportFork(f *composeForm) {
	if f.postedID != "" && f.ID != f.postedID {
		v.w.Header().Set(draftIDHeader, f.ID)
	}
}

func (v draftHandler) save() error {
	return v.saveThen(func(f *composeForm, saved submission.Saved) {
		text := v.lang.T("Draft saved.")
		if saved.Forked {
			text = v.lang.T("Saved as a separate draft, because the original was changed in another tab.")
		}
		v.flash(notice{Text: text})
		v.redirect(href("/write", "draft", decimal(saved.UID), "next", f.next))
	})
}

// saveThen saves the posted form and calls done. If saving fails, it shows the form again.
func (v draftHandler) saveThen(done func(*composeForm, submission.Saved)) error {
	f, err := v.readComposeForm()
	if f == nil {
		return err
	}
	var saved submission.Saved
	if err == nil {
		saved, err = v.submission().Save(v.r.Context(), &f.Draft)
		v.reportFork(f)
	}
	if err != nil {
		return v.showSaveError(f, err)
	}
	done(f, saved)
	return nil
}

// attach handles a background upload: it saves the draft and lists all its attachments as JSON.
func (v draftHandler) attach() error {
	v.wantsJSON = true
	f, err := v.readComposeForm()
	if err != nil {
		return err
	}
	files, err := v.submission().Attach(v.r.Context(), &f.Draft)
	v.reportFork(f)
	if err != nil {
		return v.saveError(err)
	}
	v.writeJSON(http.StatusOK, files)
	return nil
}

// autosave stores the text that the page posts in the background while the user types.
func (v draftHandler) autosave() error {
	v.wantsJSON = true
	f, err := v.readComposeForm()
	if err != nil {
		return err
	}
	err = v.submission().Autosave(v.r.Context(), &f.Draft)
	v.reportFork(f)
	if err != nil {
		return v.saveError(err)
	}
	v.w.WriteHeader(http.StatusNoContent)
	return nil
}

// flushRequested stores an autosave in Drafts. The page calls it when the user pauses or leaves.
func (v draftHandler) flushRequested() error {
	v.wantsJSON = true
	if err := v.parseForm(); err != nil {
		return err
	}
	if id := v.r.PostForm.Get("id"); submission.IsID(id) {
		if err := v.submission().FlushAutosave(v.r.Context(), id); err != nil {
			return v.saveError(err)
		}
	}
	v.w.WriteHeader(http.StatusNoContent)
	return nil
}

// flushBeforeList stores all autosaves as messages if the folder being listed is Drafts. If one
// cannot be stored, the page shows a warning.
func (v draftHandler) flushBeforeList(folder string) error {
	if folder == storage.Inbox || v.account.ReadOnly() {
		return nil
	}
	ctx, session := v.r.Context(), v.submission()
	if drafts, err := v.mail.SpecialFolder(ctx, storage.Drafts); err != nil || folder != drafts {
		return err
	}
	ids, err := session.Autosaves(ctx)
	for _, id := range ids {
		if err := session.FlushAutosave(ctx, id); err != nil {
			v.warning = &notice{Text: v.lang.T("A message you started is missing from Drafts.") + " " + v.saveError(err).Text, Problem: true}
		}
	}
	return err
}

// discard moves a draft to Trash and returns to the previous page.
func (v draftHandler) discard() error {
	f, err := v.readComposeForm()
	if f == nil {
		return err
	}
	if v.keepsOthersEdits(f) {
		return nil
	}
	drafts, moved, err := v.submission().Discard(v.r.Context(), &f.Draft)
	if err != nil {
		return err
	}
	if len(moved) > 0 {
		undo := undoMove{Box: uint64(moved[0].Mailbox), To: drafts}
		for _, m := range moved {
			undo.UIDs = uidset.Append(undo.UIDs, m.UID)
		}
		undo.UIDs = uidset.Normalize(undo.UIDs)
		v.flash(notice{Text: v.lang.T("Draft moved to Trash."), Undo: []undoMove{undo}})
	}
	v.redirect(f.next)
	return nil
}

// saveError returns the HTTP status and error message for a draft that could not be saved.
func (v draftHandler) saveError(err error) userError {
	e := userError{Status: http.StatusServiceUnavailable}
	switch kind := covey.KindOf(err); {
	case kind == covey.TooBig, errors.Is(err, addrlist.ErrTooMany):
		e.Status = http.StatusRequestEntityTooLarge
	case kind == covey.Invalid:
		e.Status = http.StatusBadRequest
	case kind == covey.Limit:
		e.Status = http.StatusTooManyRequests
	}
	switch covey.KindOf(err) {
	case covey.DiskFull:
		e.Text = v.lang.T("The draft could not be saved because the server is out of disk space. Contact your administrator.")
	case covey.OverQuota:
		e.Text = v.lang.T("The draft could not be saved because your mailbox is full. Delete some messages, empty the Trash and try again.")
	case covey.TooBig, covey.Limit, covey.Invalid:
		e.Text = v.lang.Error(err, "The message is too large.")
	case covey.Conflict:
		e.Text = v.lang.Error(err, "The draft was changed somewhere else. Try again.")
	case covey.NotFound:
		e.Text = v.lang.T("The attachments are no longer available. Please attach them again.")
	default:
		if v.r.Context().Err() == nil { // otherwise the browser has disconnected
			v.s.log.Warn("cannot save draft", "account", v.account.Address.String(), "err", err)
		}
		e.Text = v.lang.T("The draft could not be saved. Try again.")
	}
	return e
}

// showSaveError shows the form again, as the user typed it, after it could not be saved.
func (v draftHandler) showSaveError(f *composeForm, cause error) error {
	e := v.saveError(cause)
	if covey.KindOf(cause) == covey.NotFound {
		f.Keep = nil
	}
	if f.nextFile != nil {
		e.Text += " " + v.lang.T("You will need to select your new attachments again.")
	}
	return v.showUnsaved(f, e)
}

// showUnsaved shows the compose page for a form that has not been stored.
func (v draftHandler) showUnsaved(f *composeForm, e userError) error {
	page := composePage{Edit: &submission.Edit{Draft: f.Draft}, Next: f.next, Unsaved: true}
	for _, name := range f.Keep {
		page.Files = append(page.Files, submission.Attachment{Name: name})
	}
	page.Version = max(page.Version, v.submission().StoredVersion(v.r.Context(), f.ID)) // the next save must be newer
	composeHandler(v).completePage(&page, f.ask)
	folders, err := v.sidebar("")
	if err != nil {
		folders = nil // still show the page, so that the user's text is not lost
	}
	v.renderer().render(v.w, v.r, e.Status, pageData{
		name: "compose", Title: v.lang.T("Not saved"), Page: &page, User: v.account.Actor().Address.String(), Can: v.session.Can(), Folders: folders, Note: &notice{Text: e.Text, Problem: true},
	})
	return nil
}

// alive responds with 204. The page requests it before posting a form, to check that the mailbox is
// reachable and the session is valid.
func (v draftHandler) alive() error {
	v.w.WriteHeader(http.StatusNoContent)
	return nil
}
