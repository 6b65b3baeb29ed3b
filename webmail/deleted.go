package webmail

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// A deletedHandler lists and recovers the user's deleted messages and folders.
type deletedHandler struct{ *request }

// deletedPageSize is the number of rows on a page of deleted items.
const deletedPageSize = 50

// folderMark precedes a folder ID in a selection. Any other value is the ID of a retained message.
const folderMark = "folder:"

type deletedPage struct {
	Rows   []deletedRow
	Newest uint64 // ID of the latest deletion; set only on the first page
	Older  string // URL of the next page, if any
}

// A deletedRow is a deleted message or folder. Its Date is the time of deletion.
type deletedRow struct {
	row
	Value    string // of its checkbox
	IsFolder bool
}

// showDeleted shows a page of deleted items, most recently deleted first.
func (v deletedHandler) showDeleted() error {
	var before uint64
	if text := v.r.FormValue("before"); text != "" {
		var err error
		if before, err = strconv.ParseUint(text, 10, 64); err != nil {
			return covey.Errorf(covey.Invalid, "invalid page")
		}
	}
	list, err := v.mail.Retained(v.r.Context(), before, deletedPageSize+1)
	if err != nil {
		return err
	}
	var page deletedPage
	if len(list) > deletedPageSize {
		list = list[:deletedPageSize]
		page.Older = href("/deleted", "before", strconv.FormatUint(list[deletedPageSize-1].ID, 10))
	}
	if before == 0 && len(list) > 0 {
		page.Newest = list[0].ID
	}
	for i := range list {
		if r, err := v.rowOf(&list[i]); err == nil {
			page.Rows = append(page.Rows, r)
		} else if !errors.Is(err, covey.NotFound) { // NotFound: it has just been purged
			return err
		}
	}
	return v.show("deleted", v.lang.T("Recover deleted messages"), "", page)
}

func (v deletedHandler) rowOf(e *storage.Retained) (deletedRow, error) {
	if e.IsFolder() {
		return deletedRow{row{Names: v.lang.T("Folder"), Subject: labelOf(v.lang, e.Folder), Date: e.Deleted}, fmt.Sprint(folderMark, uint64(e.Mailbox)), true}, nil
	}
	m := e.Message
	var err error
	if m.Summary, err = v.mail.RetainedSummary(e); err != nil {
		return deletedRow{}, err
	}
	r := rowOf(v.lang, &m, &storage.Mailbox{Name: e.Folder, Use: e.Use})
	r.Date, r.Badge = e.Deleted, labelOf(v.lang, e.Folder)
	return deletedRow{row: r, Value: strconv.FormatUint(e.ID, 10)}, nil
}

// recoverDeleted returns the selected items to their folders, or their messages to the Inbox.
func (v deletedHandler) recoverDeleted() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	selected, err := deletedSelection(v.r.PostForm["uid"], v.r.PostForm.Get("all"))
	if err != nil {
		return err
	}
	undelete := v.mail.Undelete
	if v.r.PostForm.Get("to") == "inbox" {
		if err := feature.UndeleteToInbox.Require(v.s.cfg.Directory.Level()); err != nil {
			return err
		}
		undelete = v.mail.UndeleteToInbox
	}
	done, err := undelete(v.r.Context(), selected)
	text := recoveredText(v.lang, done)
	switch {
	case errors.Is(err, covey.OverQuota):
		text += " " + v.lang.T("Your mailbox is too full for more. Delete some messages and empty the Trash.")
	case errors.Is(err, covey.Limit):
		text += " " + v.lang.T("The rest could not be recovered: {reason}", v.lang.Error(err, "You have reached a limit."))
	case err != nil && done.RetainedTotal != storage.RetainedTotal{}:
		return covey.Errorf(covey.Unknown, "recovery was interrupted: %v", err)
	case err != nil:
		return err
	}
	v.flash(notice{Text: text})
	v.redirect("/deleted")
	return nil
}

// deletedSelection returns a predicate for the checked rows, or for all entries up to the ID in the
// second argument. A folder includes its messages.
func deletedSelection(values []string, all string) (func(*storage.Retained) bool, error) {
	invalid := covey.Errorf(covey.Invalid, "invalid selection")
	if all != "" {
		upto, err := strconv.ParseUint(all, 10, 64)
		if err != nil {
			return nil, invalid
		}
		return func(e *storage.Retained) bool { return e.ID <= upto }, nil
	}
	if len(values) > deletedPageSize {
		return nil, invalid
	}
	entries, folders := map[uint64]bool{}, map[covey.MailboxID]bool{}
	for _, value := range values {
		digits, isFolder := strings.CutPrefix(value, folderMark)
		switch id, err := strconv.ParseUint(digits, 10, 64); {
		case err != nil:
			return nil, invalid
		case isFolder:
			folders[covey.MailboxID(id)] = true
		default:
			entries[id] = true
		}
	}
	return func(e *storage.Retained) bool { return entries[e.ID] || folders[e.Mailbox] }, nil
}

func recoveredText(lang *i18n.Language, r mailbox.Recovered) string {
	switch {
	case r.Messages == 0 && r.Folders == 0 && r.Present > 0:
		return lang.T("Nothing was recovered, because the selected mail is already in your mailbox.")
	case r.Messages == 0 && r.Folders == 0:
		return lang.T("Nothing was recovered.")
	case r.Messages == 0 && r.Folders == 1:
		return lang.T("Folder recovered.")
	case r.Messages == 0:
		return lang.N(int(r.Folders), "{n} folder recovered.", "{n} folders recovered.")
	case len(r.Places) == 1:
		return lang.N(int(r.Messages), "{n} message recovered to {folder}.", "{n} messages recovered to {folder}.", labelOf(lang, r.Places[0]))
	}
	folders := lang.N(len(r.Places), "recovered to::{n} folder", "{n} folders")
	return lang.N(int(r.Messages), "{n} message recovered to {folderCount}.", "{n} messages recovered to {folderCount}.", folders)
}

// periodText returns a phrase such as "7 days", rounded down, or "" for 0.
func periodText(lang *i18n.Language, d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d <= 0:
		return ""
	case d >= 2*day:
		return lang.N(int(d/day), "for up to::{n} day", "{n} days")
	case d >= 2*time.Hour:
		return lang.N(int(d/time.Hour), "for up to::{n} hour", "{n} hours")
	case d >= 2*time.Minute:
		return lang.N(int(d/time.Minute), "for up to::{n} minute", "{n} minutes")
	}
	return lang.T("for up to::a short time")
}
