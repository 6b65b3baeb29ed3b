package webmail

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

const (
	maxForm          = 2 << 20 // octets of the text fields of a form
	maxUncheckedUIDs = 5000    // messages of an action whose UIDs are taken as they come
)

// An action is what can be done to messages.
type action struct {
	to        storage.SpecialUse // a move to the folder with this use
	pastTense string             // what a note says of it
	set       covey.SystemFlags
	clear     covey.SystemFlags
}

var actions = map[string]action{
	"archive": {to: storage.Archive, pastTense: "archived"},
	"junk":    {to: storage.Junk, pastTense: "moved to Spam"},
	"trash":   {to: storage.Trash, pastTense: "moved to Trash"},
	"read":    {set: covey.Seen},
	"unread":  {clear: covey.Seen},
	"flag":    {set: covey.Flagged},
	"unflag":  {clear: covey.Flagged},
}

// skips reports whether it is not for the messages of a folder: the page of that has no such button, and hits of
// a search that are there stay as they are.
func (d action) skips(use storage.SpecialUse) bool {
	return use == storage.Drafts && (d.to == storage.Archive || d.to == storage.Junk) || use == storage.Sent && d.to == storage.Junk
}

// applyAction does something to messages of a folder, or of several. Done twice, it has the same effect: what has
// moved is not there any more.
func (v listHandler) applyAction() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	form := v.r.PostForm
	next := localPath(form.Get("next"))
	if here := form.Get("here"); here != "" && (form.Get("do") == "flag" || form.Get("do") == "unflag") {
		next = localPath(here) // who marks the message that is open reads on
	}
	if form.Get("do") == "" { // the Enter key in a form
		v.redirect(next)
		return nil
	}
	if form.Get("do") == "move" && form.Get("to") == "" && (form.Has("uid") || form.Get("all") != "") {
		return v.chooseFolder(form, next)
	}
	s := &selection{v: v.request}
	defer s.close()
	err := s.parse(form)
	if err != nil {
		return err
	}
	n := notice{Text: "No message is selected."}
	if len(s.parts) > 0 {
		recalled := v.scheduler().countCanceled()
		if n, err = s.apply(form); err != nil {
			return err
		}
		if n.Text != "" && v.scheduler().countCanceled() > recalled {
			n.Text += " What was scheduled will not be sent."
		}
	}
	if !s.since.IsZero() { // the rest is a search of its own
		day := s.since.In(v.renderer().zone).AddDate(0, 0, 1).Format(time.DateOnly)
		n.Text = strings.TrimSpace(n.Text + " There was no time for older ones. Here they are.")
		next = href("/search", "q", "before:"+day+" "+form.Get("q"))
	}
	if n.Text != "" {
		v.flash(n)
	}
	v.redirect(next)
	return nil
}

// apply does to the messages what a form says, and returns what to tell of it.
func (s *selection) apply(form url.Values) (notice, error) {
	what, to := form.Get("do"), form.Get("to")
	d, known := actions[what]
	switch {
	case what == "delete":
		return s.deletePermanently()
	case what == "back": // each part has its own folder
		d.pastTense = "moved back"
		if !slices.ContainsFunc(s.parts, func(p folderSelection) bool { return p.to != to }) {
			d.pastTense = "moved to " + labelOf(to)
		}
		return s.v.list().moveParts(s.parts, d.pastTense)
	case what == "move":
		d.pastTense = "moved to " + labelOf(to)
	case what == "inbox":
		to, d.pastTense = storage.Inbox, "moved to the Inbox"
	case !known:
		return notice{}, covey.Errorf(covey.Invalid, "unknown action")
	case d.to != storage.NoUse:
		var err error
		if to, err = s.v.specialFolder(d.to); err != nil {
			return notice{}, err
		}
	default:
		return notice{}, s.setFlags(d)
	}
	for i := range s.parts {
		p := &s.parts[i]
		box := p.view.Mailbox()
		if p.to = to; s.fromSearch && d.skips(mailbox.UseOf(&box)) {
			p.uids = nil
		}
	}
	return s.v.list().moveParts(s.parts, d.pastTense)
}

// forEachPart calls fn for each part that has messages. An error that comes when something is done is covey.Unknown: it
// is neither the whole nor nothing.
func forEachPart(parts []folderSelection, fn func(folderSelection) error) error {
	begun := false
	for _, p := range parts {
		if len(p.uids) == 0 {
			continue
		}
		if err := fn(p); err != nil {
			if begun {
				err = covey.Errorf(covey.Unknown, "when a part was done: %v", err) // its kind is not that of the whole
			}
			return err
		}
		begun = true
	}
	return nil
}

// setFlags sets flags, or takes them off.
func (s *selection) setFlags(d action) error {
	return forEachPart(s.parts, func(p folderSelection) error {
		change := mailbox.Flags{UIDs: p.uids, Op: storage.AddFlags, Flags: covey.Flags{System: d.set}}
		if d.clear != 0 {
			change.Op, change.Flags.System = storage.RemoveFlags, d.clear
		}
		_, err := p.view.Store(s.v.r.Context(), change)
		return err
	})
}

// moveTo moves messages, and says how to move them back.
func (v listHandler) moveTo(view *mailbox.View, uids []storage.UIDRange, to, done string) error {
	n, err := v.moveParts([]folderSelection{{view, uids, to}}, done)
	if err == nil {
		v.flash(n)
	}
	return err
}

// moveParts moves messages, and returns what to tell: how many, and how to move them back.
func (v listHandler) moveParts(parts []folderSelection, done string) (n notice, err error) {
	moved := 0
	err = forEachPart(parts, func(p folderSelection) error {
		box := p.view.Mailbox()
		if p.to == box.Name {
			return nil
		}
		r, err := p.view.Move(v.r.Context(), p.uids, p.to)
		if err != nil || len(r.Placed) == 0 {
			return err
		}
		back := undoMove{Box: uint64(r.Placed[0].Mailbox), To: box.Name}
		for _, one := range r.Placed {
			back.UIDs = append(back.UIDs, storage.UIDRange{First: one.UID, Last: one.UID})
		}
		back.UIDs, moved = uidset.Normalize(back.UIDs), moved+len(r.Placed)
		n.Undo = append(n.Undo, back)
		return nil
	})
	if n.Text = messageCount(moved) + " " + done + "."; moved == 0 { // the answer to the first request was lost, perhaps with its node
		n.Text = "There is nothing left to move: this was done before."
	}
	return n, err
}

// deletePermanently removes messages that are in the Trash or in Spam, and nowhere else.
func (s *selection) deletePermanently() (notice, error) {
	for _, p := range s.parts {
		if box := p.view.Mailbox(); mailbox.UseOf(&box) != storage.Trash && mailbox.UseOf(&box) != storage.Junk {
			return notice{}, covey.Errorf(covey.Denied, "only what is in the Trash is deleted for good")
		}
	}
	gone := 0
	err := forEachPart(s.parts, func(p folderSelection) error {
		r, err := p.view.Remove(s.v.r.Context(), p.uids)
		if err == nil {
			gone += countUIDs(r.UIDs)
		}
		return err
	})
	return notice{Text: messageCount(gone) + " deleted for good."}, err
}

// messageCount returns a number of messages in words.
func messageCount(n int) string {
	if n == 1 {
		return "1 message"
	}
	return fmt.Sprintf("%d messages", n)
}
