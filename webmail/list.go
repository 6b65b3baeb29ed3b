package webmail

import (
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// A listHandler serves message lists and the actions on selected messages.
type listHandler struct{ *request }

func (v *request) list() listHandler { return listHandler{v} }

// pageRows is how many messages or conversations one page lists.
const pageRows = 50

// A listPage is what the page of a folder, or of a search, shows.
type listPage struct {
	Folder string
	Label  string
	Use    string    // inbox, drafts, sent, archive, junk, trash, or empty
	Box    uint64    // id of the folder
	Upto   covey.UID // the last message that the page knows of
	Rows   []row
	Here   string // the URL of this page
	Single bool   // messages stand by themselves

	First, Last, Total uint32 // of the folder's messages, the newest being 1
	Newer, Older       string

	Search *searchPage // nil: it is a folder
}

// A row is a message or a conversation in a list, made of summaries alone.
type row struct {
	Box      uint64 // id of the folder, in a search
	UID      covey.UID
	UIDs     []storage.UIDRange // all that is done to the row is done to these
	URL      string
	Who      string // with whom
	Count    int    // messages of a conversation; 0: it is one
	More     bool   // there are more than that
	Subject  string
	Preview  string
	Date     time.Time
	Unread   bool
	Flagged  bool
	Answered bool
	Files    bool
	Place    string // the folder, in a search; in Sent that it has yet to leave
}

// showList shows a page of a folder: what is older than the message before, newer than after, or the newest.
func (v listHandler) showList() error {
	name := v.r.FormValue("folder")
	if name == "" {
		name = storage.Inbox
	}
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
	page := listPage{
		Folder: s.box.Name, Label: labelOf(s.box.Name), Use: useNames[mailbox.UseOf(&s.box)], Box: uint64(s.box.ID), Total: view.Len(), Upto: view.LastUID(), Single: s.list.Flat(),
		Here: href("/", "folder", s.box.Name, "before", decimal(before), "after", decimal(after)),
	}
	if s.box.Name == storage.Inbox {
		page.Use = "inbox"
	}
	if err := s.page(&page, before, after); err != nil {
		return err
	}
	if page.Use == useNames[storage.Sent] {
		v.scheduler().markScheduled(s.box.ID, page.Rows)
	}
	return v.show("list", page.Label, s.box.Name, page)
}

// page fills in the rows, and what leads to other pages.
func (s *folderView) page(page *listPage, before, after covey.UID) error {
	p, err := s.list.Page(s.v.r.Context(), before, after, pageRows)
	if err != nil || p.Oldest == 0 {
		return err
	}
	top, end := p.Newest, p.Oldest
	var back []string // what leads back to this page
	if top < s.list.Len() {
		back = []string{"top", decimal(s.list.UID(top))}
		page.Newer = href("/", "folder", s.box.Name, "after", decimal(s.list.UID(top)))
	}
	if end > 1 {
		page.Older = href("/", "folder", s.box.Name, "before", decimal(s.list.UID(end)))
	}
	page.First, page.Last = page.Total-top+1, page.Total-end+1
	page.Rows, err = s.rows(p.Heads, back...)
	return err
}

// setViewOption changes how mail is shown, from the page that shows it.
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
		}
	})
	if err != nil {
		return err
	}
	v.redirect(localPath(v.r.PostForm.Get("next")))
	return nil
}

var useNames = map[storage.SpecialUse]string{
	storage.Drafts: "drafts", storage.Sent: "sent", storage.Junk: "junk", storage.Trash: "trash", storage.Archive: "archive",
}

// rowOf makes a row. A message whose summary cannot be read has one, too. more are parameters of
// its URL.
func rowOf(m *storage.Message, box *storage.Mailbox, more ...string) row {
	r := row{
		UID: m.UID, UIDs: []storage.UIDRange{{First: m.UID, Last: m.UID}}, URL: messageURL(box.Name, m.UID, more...), Date: m.Date,
		Unread:  m.Flags.System&covey.Seen == 0,
		Flagged: m.Flags.System&covey.Flagged != 0, Answered: m.Flags.System&covey.Answered != 0,
	}
	sum, err := message.DecodeBrief(m.Summary)
	if err != nil {
		r.Subject = "(damaged message)"
		return r
	}
	r.Subject, r.Preview = subjectAndPreview(sum)
	r.Files = briefHasFiles(sum)
	from := sum.Header.From
	if use := mailbox.LikelyUse(box); use == storage.Sent || use == storage.Drafts {
		from = slices.Concat(sum.Header.To, sum.Header.Cc, sum.Header.Bcc)
		if use == storage.Drafts {
			r.URL = href("/write", "draft", decimal(m.UID), "next", href("/", "folder", box.Name))
		}
	}
	r.Who = strings.Clone(shortNames(from))
	return r
}

// maxRowNames is how many correspondents a row names.
const maxRowNames = 3

// shortNames names people in short.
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

// displayName returns what somebody is called, the address if there is no name.
func displayName(a *message.Address) string {
	if name := textclean.Line(a.NameText(), 200); name != "" {
		return name
	}
	if a.Host == "" {
		return textclean.Line(a.Mailbox, addrlist.MaxAddress)
	}
	return addressOf(a)
}

// isFile reports whether a part is attached. Many programs, Apple's among them, do not say so: there it is what
// is no text, no signature, and no picture that a text can show.
func isFile(p *message.Part) bool {
	if p.Message != nil || p.Rare != nil && p.Rare.Disposition == "attachment" {
		return true
	}
	kind, what, _ := strings.Cut(p.Media, "/")
	switch kind {
	case "application":
		return !strings.HasSuffix(what, "-signature") && what != "pgp-encrypted" && !strings.HasSuffix(what, "pkcs7-mime")
	case "image", "audio", "video":
		return p.Rare == nil || p.Rare.ID == ""
	}
	return false
}

// maxAttachmentDepth is how deep a row looks for attachments.
const maxAttachmentDepth = 5

// hasFiles reports whether a message has something attached, as far as its structure says so.
func hasFiles(p *message.Part, depth int) bool {
	if len(p.Parts) == 0 {
		return isFile(p)
	}
	return depth < maxAttachmentDepth && slices.ContainsFunc(p.Parts, func(c *message.Part) bool { return hasFiles(c, depth+1) })
}

// refreshSidebar answers an open page that is no list: what is beside it may have changed.
func (v listHandler) refreshSidebar() error {
	return v.show("sidebar", "", v.r.FormValue("folder"), nil)
}
