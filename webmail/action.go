package webmail

import (
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/webui"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

const (
	maxForm          = 2 << 20 // total bytes of a form's text fields
	maxUncheckedUIDs = 5000    // a larger selection is first reduced to the UIDs that exist
)

// An action is a move or flag change that can be applied to selected messages.
type action struct {
	to    storage.SpecialUse // move to the folder with this special use
	done  moveText           // for the confirmation notice
	set   covey.SystemFlags
	clear covey.SystemFlags
}

var actions = map[string]action{
	"archive": {to: storage.Archive, done: archivedText},
	"junk":    {to: storage.Junk, done: movedToText("Junk")},
	"trash":   {to: storage.Trash, done: movedToText("Trash")},
	"read":    {set: covey.Seen},
	"unread":  {clear: covey.Seen},
	"flag":    {set: covey.Flagged},
	"unflag":  {clear: covey.Flagged},
}

// skips reports whether the action is unavailable in a folder with the given special use. Such a
// folder has no button for the action, and acting on search results skips its messages.
func (a action) skips(use storage.SpecialUse) bool {
	return use == storage.Drafts && (a.to == storage.Archive || a.to == storage.Junk) || use == storage.Sent && a.to == storage.Junk
}

// applyAction applies an action to the selected messages in one or more folders. It is idempotent,
// because moved messages are no longer found under their old UIDs.
func (v listHandler) applyAction() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	form := v.r.PostForm
	selectRow(form)
	next := webui.LocalPath(form.Get("next"))
	if here := form.Get("here"); here != "" && (form.Get("do") == "flag" || form.Get("do") == "unflag") {
		next = webui.LocalPath(here) // starring the open message stays on its page
	}
	if form.Get("do") == "" { // the form was submitted with the Enter key
		v.redirect(next)
		return nil
	}
	if form.Get("do") == "move" && form.Get("to") == "" && !form.Has("new") && (form.Has("uid") || form.Get("all") != "") {
		return v.chooseFolder(form, next, "")
	}
	s := &selection{v: v.request}
	defer s.close()
	err := s.parse(form)
	if err != nil {
		return err
	}
	n := notice{Text: v.lang.T("No messages selected.")}
	if len(s.parts) > 0 {
		if form.Get("do") == "snooze" {
			return v.snooze(s, form, next)
		}
		if form.Get("do") == "move" && form.Has("new") {
			to, problem, err := folderHandler(v).createDestination(form.Get("new"))
			if err != nil {
				return err
			} else if problem != "" {
				return v.chooseFolder(form, next, problem)
			}
			form.Set("to", to)
		}
		list := ""
		if form.Get("do") == "junk" {
			list = s.reportedList()
		}
		canceled := v.scheduler().countCanceled()
		if n, err = s.apply(form); err != nil {
			return err
		}
		if n.Text != "" && v.scheduler().countCanceled() > canceled {
			n.Text += " " + v.lang.T("Scheduled sending was canceled.")
		}
		if list != "" {
			n.Text += " " + v.lang.T("Future messages from the mailing list {list} may also go to Spam.", list)
		}
	}
	s.finish(n, form, next)
	return nil
}

// finish redirects to the next page, which shows the notice.
func (s *selection) finish(n notice, form url.Values, next string) {
	v := s.v
	if !s.searchedBackTo.IsZero() { // the search timed out; show a new search for the messages that it did not reach
		day := s.searchedBackTo.In(v.zone()).AddDate(0, 0, 1).Format(time.DateOnly)
		n.Text = strings.TrimSpace(n.Text + " " + v.lang.T("The search timed out before reaching the older messages shown below."))
		next = href("/search", "q", "before:"+day+" "+form.Get("q"))
	}
	if n.Text != "" {
		v.flash(n)
	}
	v.redirect(next)
}

// apply performs the form's action on the selection and returns the notice to show.
func (s *selection) apply(form url.Values) (notice, error) {
	name, to := form.Get("do"), form.Get("to")
	a, known := actions[name]
	switch {
	case name == "delete":
		return s.deletePermanently()
	case name == "unsnooze":
		return s.unsnooze(form)
	case name == "back": // undo: each folder's messages have their own destination
		a.done = movedBackText
		if !slices.ContainsFunc(s.parts, func(p folderSelection) bool { return p.to != to }) {
			a.done = movedToText(to)
		}
		return listHandler{s.v}.moveParts(s.parts, 0, a.done)
	case name == "move":
		a.done = movedToText(to)
	case name == "inbox":
		to, a.done = storage.Inbox, movedToText(storage.Inbox)
	case !known:
		return notice{}, covey.Errorf(covey.Invalid, "unknown action")
	case a.to != storage.NoUse:
		var err error
		if to, err = s.v.mail.SpecialFolder(s.v.r.Context(), a.to); err != nil {
			return notice{}, err
		}
	case form.Has("row") && a.set|a.clear == covey.Seen:
		return s.markRow(a, form.Get("next"))
	default:
		return notice{}, s.setFlags(a)
	}
	for i := range s.parts {
		p := &s.parts[i]
		box := p.view.Mailbox()
		if p.to = to; s.fromSearch && a.skips(mailbox.UseOf(&box)) {
			p.uids = nil
		}
	}
	return listHandler{s.v}.moveParts(s.parts, s.conversations(form), a.done)
}

// conversations returns the number of selected conversations. It returns 0 if the list shows single
// messages, or if the number is unknown because the user selected everything or some rows are skipped.
func (s *selection) conversations(form url.Values) int {
	skipped := slices.ContainsFunc(s.parts, func(p folderSelection) bool { return len(p.uids) == 0 })
	if form.Get("all") != "" || skipped || !s.v.preferences().Conversations {
		return 0
	}
	return len(form["uid"])
}

// forEachPart calls fn for each folderSelection that has messages. If one fails after another has
// succeeded, the error becomes covey.Unknown, because the change was only partly applied.
func forEachPart(parts []folderSelection, fn func(folderSelection) error) error {
	started := false
	for _, p := range parts {
		if len(p.uids) == 0 {
			continue
		}
		if err := fn(p); err != nil {
			if started {
				err = covey.Errorf(covey.Unknown, "change partially applied: %v", err) // %v rather than %w, to hide the original error kind
			}
			return err
		}
		started = true
	}
	return nil
}

func (s *selection) setFlags(a action) error {
	return forEachPart(s.parts, func(p folderSelection) error {
		change := mailbox.Flags{UIDs: p.uids, Op: storage.AddFlags, Flags: covey.Flags{System: a.set}}
		if a.clear != 0 {
			change.Op, change.Flags.System = storage.RemoveFlags, a.clear
		}
		_, err := p.view.Store(s.v.r.Context(), change)
		return err
	})
}

// moveParts moves each folderSelection. The notice offers Undo. It counts conversations if there are
// fewer of those than messages, so that the number matches the rows that the user selected.
func (v listHandler) moveParts(parts []folderSelection, conversations int, done moveText) (notice, error) {
	return v.moveWith(parts, conversations, done, func(p folderSelection) (*storage.Result, error) {
		return p.view.Move(v.r.Context(), p.uids, p.to)
	})
}

// moveWith is moveParts with another way to move the messages.
func (v listHandler) moveWith(parts []folderSelection, conversations int, done moveText, move func(folderSelection) (*storage.Result, error)) (n notice, err error) {
	moved := 0
	err = forEachPart(parts, func(p folderSelection) error {
		box := p.view.Mailbox()
		if p.to == box.Name {
			return nil
		}
		r, err := move(p)
		if err != nil || len(r.Placed) == 0 {
			return err
		}
		if moved += len(r.Placed); r.Placed[0].Mailbox == box.ID { // snoozed again, which a move cannot undo
			return nil
		}
		undo := undoMove{Box: uint64(r.Placed[0].Mailbox), To: box.Name}
		for _, placed := range r.Placed {
			undo.UIDs = append(undo.UIDs, storage.UIDRange{First: placed.UID, Last: placed.UID})
		}
		undo.UIDs = uidset.Normalize(undo.UIDs)
		n.Undo = append(n.Undo, undo)
		return nil
	})
	switch {
	case moved == 0: // probably a retry after the first response was lost
		n.Text = v.lang.T("These messages have already been moved.")
	case conversations == 0 || conversations >= moved:
		n.Text = done(v.lang, moveCount{n: moved})
	default:
		n.Text = done(v.lang, moveCount{n: conversations, conversations: true})
	}
	return n, err
}

// deletePermanently expunges the selected messages, which must all be in Trash or Spam.
func (s *selection) deletePermanently() (notice, error) {
	for _, p := range s.parts {
		if box := p.view.Mailbox(); mailbox.UseOf(&box) != storage.Trash && mailbox.UseOf(&box) != storage.Junk {
			return notice{}, covey.Errorf(covey.Denied, "only messages in Trash or Spam can be permanently deleted")
		}
	}
	deleted := 0
	err := forEachPart(s.parts, func(p folderSelection) error {
		r, err := p.view.Remove(s.v.r.Context(), p.uids)
		if err == nil {
			deleted += int(uidset.Count(r.UIDs))
		}
		return err
	})
	if s.v.mail.KeepDeleted() > 0 {
		return notice{Text: s.v.lang.N(deleted, "{n} message deleted.", "{n} messages deleted.")}, err
	}
	return notice{Text: s.v.lang.N(deleted, "{n} message permanently deleted.", "{n} messages permanently deleted.")}, err
}
