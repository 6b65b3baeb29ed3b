package webmail

import (
	"cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/internal/webui"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// A listHandler serves message lists and the actions on selected messages.
type listHandler struct{ *request }

// pageRows is how many messages or conversations one page lists.
const pageRows = 50

// A listPage is the template data for a folder or for search results.
type listPage struct {
	Folder             string
	Label              string
	Use                string    // the folder's special use: inbox, drafts, sent, archive, junk, trash, or empty
	Box                uint64    // folder ID
	LastUID            covey.UID // highest UID when the page was rendered
	Rows               []row
	Here               string      // the URL of this page
	Flat               bool        // conversation view is off
	First, Last, Total uint32      // row numbers, counting from 1
	Newer, Older       string      // URLs of the previous and the next page
	Search             *searchPage // nil for a folder
	ExpiryDays         int         // in Spam, how long messages are kept; 0 if they do not expire
	TrashExpiry        trashNotice // in Trash

	Options         listOptions
	Partial         bool // see sortedList.partial
	namesRecipients bool
}

// showList shows one page of a folder. The "before" and "after" parameters select the page by UID;
// the default is the newest. For a filtered or sorted list, see sortedPage.
func (v listHandler) showList() error {
	name := v.r.FormValue("folder")
	name = cmp.Or(name, storage.Inbox)
	before, err := v.uidParam("before")
	if err != nil {
		return err
	}
	after, err := v.uidParam("after")
	if err != nil {
		return err
	}
	if err := v.drafts().flushBeforeList(name); err != nil {
		return err
	}
	view, err := v.mail.Open(v.r.Context(), name)
	if err != nil {
		return err
	}
	defer view.Close()
	s, err := newFolderView(v.request, view)
	if err != nil {
		return err
	}
	var page *listPage
	if o := listOptionsOf(v.request); o.IsDefault() {
		page, err = s.listPage(before, after)
	} else {
		page, err = sortedPage(s, o)
	}
	if err != nil {
		return err
	}
	return v.show("list", page.Label, s.box.Name, *page)
}

// listPage returns one page of the folder; see conversation.List.Page for the parameters.
func (s *folderView) listPage(before, after covey.UID) (*listPage, error) {
	page := s.emptyPage(href("/", "folder", s.box.Name, "before", decimal(before), "after", decimal(after)))
	if err := s.page(page, before, after); err != nil {
		return nil, err
	}
	return page, s.annotate(page)
}

// emptyPage returns a page of the folder that has the given URL and no rows yet.
func (s *folderView) emptyPage(here string) *listPage {
	page := &listPage{
		Folder: s.box.Name, Label: labelOf(s.v.lang, s.box.Name), Use: useNames[mailbox.UseOf(&s.box)], Box: uint64(s.box.ID), LastUID: s.view.LastUID(), Flat: s.list.Flat(),
		Here: here, namesRecipients: namesRecipients(&s.box),
	}
	if s.box.Name == storage.Inbox {
		page.Use = "inbox"
	}
	return page
}

// annotate adds to a page when its messages expire, are sent or return from being snoozed.
func (s *folderView) annotate(page *listPage) error {
	if s.box.Use == storage.Junk {
		page.ExpiryDays = s.v.junkExpiryDays()
	}
	if s.box.Use == storage.Trash {
		var err error
		if page.TrashExpiry, err = newTrashNotice(s.v.s.cfg.Directory, s.v.mail.ID()); err != nil {
			return err
		}
	}
	if page.Use == useNames[storage.Sent] {
		s.v.scheduler().markScheduled(s.box.ID, page.Rows)
	}
	return s.markSnoozed(page.Rows)
}

// page fills in the rows and the paging links.
func (s *folderView) page(page *listPage, before, after covey.UID) error {
	p, err := s.list.Page(s.v.r.Context(), before, after, pageRows)
	if err != nil || p.Oldest == 0 {
		return err
	}
	count, err := s.list.Count(s.v.r.Context(), p)
	if err != nil {
		return err
	}
	top, end := p.Newest, p.Oldest
	var back []string // URL parameters for returning to this page
	if top < s.list.Len() {
		back = []string{"top", decimal(s.list.UID(top))}
		page.Newer = href("/", "folder", s.box.Name, "after", decimal(s.list.UID(top)))
	}
	if count.Older > 0 {
		page.Older = href("/", "folder", s.box.Name, "before", decimal(s.list.UID(end)))
	}
	page.First, page.Last, page.Total = count.Newer+1, count.Total-count.Older, count.Total
	page.Rows, err = s.rows(p.Heads, back...)
	return err
}

// setViewOption saves a display preference that was changed on a list or message page.
func (v listHandler) setViewOption() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	show := v.r.PostForm.Get("show")
	err := v.user().UpdatePreferences(v.r.Context(), func(p *account.Preferences) {
		switch show {
		case "single", "conversations":
			p.Conversations = show == "conversations"
		case "dark", "white":
			p.Dark = show == "dark"
		case "pane", "list":
			p.Pane = show == "pane"
		}
	})
	if err != nil {
		return err
	}
	v.redirect(webui.LocalPath(v.r.PostForm.Get("next")))
	return nil
}

var useNames = map[storage.SpecialUse]string{
	storage.Drafts: "drafts", storage.Sent: "sent", storage.Junk: "junk", storage.Trash: "trash", storage.Archive: "archive",
}

// refreshSidebar serves the updated sidebar to an open page that is not a message list.
func (v listHandler) refreshSidebar() error {
	return v.show("sidebar", "", v.r.FormValue("folder"), nil)
}
