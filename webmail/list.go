package webmail

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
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
	Here               string // the URL of this page
	Flat               bool   // conversation view is off
	First, Last, Total uint32 // row numbers, counting from 1 for the newest
	Newer, Older       string
	Search             *searchPage // nil for a folder
	ExpiryDays         int         // in Spam, how long messages are kept; 0 if they do not expire
	TrashExpiry        trashNotice // in Trash
}

// A row is a message or conversation in a list. It is built from summaries only.
type row struct {
	Box      uint64 // folder ID; set only in search results
	UID      covey.UID
	UIDs     []storage.UIDRange // the messages that actions on this row apply to
	URL      string
	Names    string // authors, or recipients in Sent and Drafts
	Count    int    // messages in the conversation; 0 for a single message
	More     bool   // Count is only a lower bound
	Subject  string
	Preview  string
	Date     time.Time
	Unread   bool
	Flagged  bool
	Answered bool
	Files    bool
	Badge    string    // in search results, the folder's label; in Sent, "Scheduled" if not yet sent
	Until    time.Time // when a snoozed message returns

	// Set only in search results.
	Selection string // the form value that selects the result
	Marked    markedText
	Open      bool // shown in the reading pane
	quote     previewKey
	use       string // like listPage.Use, for the row's own folder
}

// showList shows one page of a folder. The "before" and "after" parameters select the page by UID;
// the default is the newest.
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
	page, err := s.listPage(before, after)
	if err != nil {
		return err
	}
	return v.show("list", page.Label, s.box.Name, *page)
}

// listPage returns one page of the folder; see conversation.List.Page for the parameters.
func (s *folderView) listPage(before, after covey.UID) (*listPage, error) {
	page := &listPage{
		Folder: s.box.Name, Label: labelOf(s.v.lang, s.box.Name), Use: useNames[mailbox.UseOf(&s.box)], Box: uint64(s.box.ID), LastUID: s.view.LastUID(), Flat: s.list.Flat(),
		Here: href("/", "folder", s.box.Name, "before", decimal(before), "after", decimal(after)),
	}
	if s.box.Name == storage.Inbox {
		page.Use = "inbox"
	}
	if err := s.page(page, before, after); err != nil {
		return nil, err
	}
	if s.box.Use == storage.Junk {
		page.ExpiryDays = s.v.junkExpiryDays()
	}
	if s.box.Use == storage.Trash {
		var err error
		if page.TrashExpiry, err = newTrashNotice(s.v.s.cfg.Directory, s.v.mail.ID()); err != nil {
			return nil, err
		}
	}
	if page.Use == useNames[storage.Sent] {
		s.v.scheduler().markScheduled(s.box.ID, page.Rows)
	}
	return page, s.markSnoozed(page.Rows)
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

// rowOf builds the row for a message, even one with a corrupt summary. It adds params to the URL.
func rowOf(lang *i18n.Language, m *storage.Message, box *storage.Mailbox, params ...string) row {
	r := row{
		UID: m.UID, UIDs: []storage.UIDRange{{First: m.UID, Last: m.UID}}, URL: messageURL(box.Name, m.UID, params...), Date: m.Date,
		Unread: m.Flags.System&covey.Seen == 0, use: useNames[mailbox.UseOf(box)],
		Flagged: m.Flags.System&covey.Flagged != 0, Answered: m.Flags.System&covey.Answered != 0,
	}
	if box.Name == storage.Inbox && isBackFromSnooze(m) {
		r.Badge = lang.T("Back from snooze")
	}
	sum, err := message.DecodeBrief(m.Summary)
	if err != nil {
		r.Subject = lang.T("(corrupt message)")
		return r
	}
	r.Subject, r.Preview = subjectAndPreview(sum)
	r.Files, r.quote = briefHasFiles(sum), previewKeyOf(m, sum)
	from := sum.Header.From
	if use := mailbox.LikelyUse(box); use == storage.Sent || use == storage.Drafts {
		from = slices.Concat(sum.Header.To, sum.Header.Cc, sum.Header.Bcc)
		if use == storage.Drafts {
			r.URL = href("/write", "draft", decimal(m.UID), "next", href("/", "folder", box.Name))
		}
	}
	r.Names = strings.Clone(shortNames(from))
	return r
}

// maxRowNames is the number of names shown in a row.
const maxRowNames = 3

// shortNames returns the first few display names, separated by commas.
func shortNames(list []message.Address) string {
	text := ""
	for i, a := range list {
		if i == maxRowNames {
			return text + " …"
		}
		if i > 0 {
			text += ", "
		}
		text += displayName(&a)
	}
	return text
}

// displayName returns the display name of an address, or the address itself if it has none.
func displayName(a *message.Address) string {
	if name := textclean.Line(a.NameText(), 200); name != "" {
		return name
	}
	if a.Host == "" {
		return textclean.Line(a.Mailbox, addrlist.MaxAddress)
	}
	return addrlist.Of(a)
}

// refreshSidebar serves the updated sidebar to an open page that is not a message list.
func (v listHandler) refreshSidebar() error {
	return v.show("sidebar", "", v.r.FormValue("folder"), nil)
}
