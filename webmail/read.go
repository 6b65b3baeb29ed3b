package webmail

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/webui"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/conversation"
	"github.com/covey-mail/covey/storage"
)

// A readHandler serves the message page and downloads.
type readHandler struct{ *request }

// A messagePage is the template data for a message and its conversation.
type messagePage struct {
	Folder, Label, Use string
	Box                uint64
	UIDs               []storage.UIDRange // the messages in this folder, which actions apply to
	Back               string             // URL of the list that the message was opened from
	Newer, Older       string
	Here               string // URL of this page
	Print, Download    string // URLs for the whole conversation

	Subject       string
	Flagged       bool
	OlderMessages string // URL of the conversation's older messages, if any
	NewerMessages string // URL of the conversation's newer messages, if any
	Messages      []messageView
	Headings      map[string]string // by messageView.Key: the subject where it changes
	ScheduledFor  time.Time         // set if the message is scheduled to be sent
	SnoozedUntil  time.Time         // set if the message is snoozed

	List   *listPage // the list next to the reading pane; nil if there is none
	before covey.UID // selects the page of the folder that Back leads to
}

// showMessage shows a message with the rest of its conversation, and marks all of it as read.
func (v readHandler) showMessage() error {
	if len(v.r.URL.RawQuery) > maxPageQuery {
		return userError{Status: http.StatusRequestURITooLong, Text: v.lang.T("This link is too long.")}
	}
	o, err := v.openRequestedRaw()
	if errors.Is(err, covey.NotFound) && v.r.FormValue("in") == "" { // typically the Back button after archiving
		if here := v.r.FormValue("folder"); v.folderExists(here) {
			v.flash(notice{Text: v.lang.T("That message is no longer in {folder}.", labelOf(v.lang, here))})
			v.redirect(listOptionsOf(v.request).listURL(here))
			return nil
		}
	}
	if err != nil {
		return err
	}
	defer o.view.Close()
	s, err := newFolderView(v.request, o.view)
	if err != nil {
		return err
	}
	t, err := s.list.Thread(&o.msg)
	if err != nil {
		return err
	}
	all, err := s.list.AllMembers(&o.msg, t)
	if err != nil {
		return err
	}
	page := messagePage{Folder: s.box.Name, Label: labelOf(v.lang, s.box.Name), Use: useNames[mailbox.UseOf(&s.box)], Box: uint64(s.box.ID), UIDs: t.UIDs, Flagged: t.Flagged}
	s.correctEnvelope(&o.msg)
	requested := briefOf(storage.Located{Mailbox: s.box.ID, UID: o.msg.UID}, &o.msg) // not nil: openRequestedRaw has decoded the summary
	list, attached := []*brief{requested}, v.r.FormValue("in") != ""
	if !attached {
		if list, err = s.shownMessages(all, requested, &page); err != nil {
			return err
		}
	}
	if v.r.FormValue("print") != "" {
		return s.showPrint(page, list, requested)
	}
	page.Subject, page.Print = s.subjectOf(list[0], list), v.messageLink("/message", "print", wholeConversation)
	if refusal := s.hiddenRefusal(list); refusal != nil {
		page.Subject = refusal.subject
		refusal.staysOpen = true
	}
	if !attached {
		page.Download = href("/source", "folder", s.box.Name, "uid", decimal(requested.UID), "download", "1")
	}
	if len(list) > 1 {
		page.Download = href("/source", "folder", s.box.Name, "uid", decimal(requested.UID), "download", wholeConversation)
	}
	if page.Messages, err = s.messageViews(list, requested); err != nil {
		return err
	}
	page.Headings = conversationSubjects{s}.headings(page.Subject, list)
	if mailbox.UseOf(&s.box) == storage.Sent {
		for _, l := range v.scheduler().scheduledMessages() {
			if l.Copy == requested.Located {
				page.ScheduledFor = l.NotBefore
			}
		}
	}
	if page.SnoozedUntil, err = s.snoozedUntil(page.UIDs); err != nil {
		return err
	}
	if err := s.linkNeighbors(&o.msg, t, &page); err != nil {
		return err
	}
	if attached {
		page.Subject = page.Messages[0].subject
		page.Back, page.Newer, page.Older = v.messageLink("/message", "in", "", "as", "", "files", "")+"#now", "", ""
	}
	if v.preferences().Pane {
		s.addList(&page, t)
	}
	if v.r.Header.Get("Sec-Purpose") == "" && !v.account.ReadOnly() {
		read := []storage.Member{requested.Member}
		if !attached { // the rest of the conversation is not shown with an attached message
			read = append(read, all...)
		}
		changed, err := s.list.MarkRead(v.r.Context(), read)
		if err != nil { // the page is still shown
			v.s.log.Debug("cannot mark messages as read", "account", v.account.Address.String(), "err", err)
		}
		if changed {
			v.folderCache = nil // the unread counts are stale
		}
		if changed && err == nil && page.List != nil {
			page.List.markOpenRead()
		}
	}
	page.Here = v.messageLink("/message") + "#now"
	return v.show("message", page.Subject, s.box.Name, page)
}

// window returns the slice of a long conversation that the page shows, and fills in the links to
// older and newer messages. The "skip" URL parameter is the number of newer messages to omit.
func (v readHandler) window(all []storage.Member, page *messagePage) []storage.Member {
	skip, _ := strconv.Atoi(v.r.FormValue("skip")) // 0 if absent
	if skip < 0 || skip >= len(all) {
		skip = 0
	}
	link := func(skip int) string {
		return v.messageLink("/message", "skip", strconv.Itoa(skip), "at", "", "as", "", "images", "", "files", "")
	}
	end := len(all) - skip
	if end > conversation.MaxMembers {
		page.OlderMessages = link(skip + conversation.MaxMembers)
	}
	if skip > 0 {
		page.NewerMessages = link(max(0, skip-conversation.MaxMembers))
	}
	return all[max(0, end-conversation.MaxMembers):end]
}

// shownMessages returns the messages on the page, in order; requested is the message in the URL.
func (s *folderView) shownMessages(all []storage.Member, requested *brief, page *messagePage) ([]*brief, error) {
	members := readHandler{s.v}.window(all, page)
	found, err := s.loadBriefs(members)
	if err != nil {
		return nil, err
	}
	list := conversation.Deduplicate(s.list, members, found)
	switch at := slices.IndexFunc(list, func(b *brief) bool { return s.list.IsDuplicate(&b.Header, &requested.Header) }); {
	case slices.ContainsFunc(list, func(b *brief) bool { return b.Located == requested.Located }):
	case at >= 0:
		list[at] = requested // replace its duplicate
	case page.NewerMessages == "" || len(list) == 0:
		list = append([]*brief{requested}, list...) // the requested message is older than the messages shown
	}
	return list, nil
}

func (v readHandler) folderExists(folder string) bool {
	all, err := v.mail.List(v.r.Context())
	return err == nil && slices.ContainsFunc(all, func(f mailbox.Folder) bool { return f.Name == folder })
}

// linkNeighbors sets the Back link and the links to adjacent conversations or search results.
func (s *folderView) linkNeighbors(m *storage.Message, t *conversation.Thread, page *messagePage) error {
	v, uid := s.v, m.UID
	if q := v.r.FormValue("q"); q != "" {
		page.Back = href("/search", "q", q, "after", v.r.FormValue("after")) + "#m" + decimal(s.box.ID) + "-" + decimal(uid)
		if err := s.linkAdjacentResults(m, t, page); err != nil {
			v.s.log.Debug("cannot find adjacent search results", "err", err)
		}
		return v.r.Context().Err()
	}
	if !listOptionsOf(v).IsDefault() {
		return linkSorted(s, m, page)
	}
	page.Back = href("/", "folder", page.Folder)
	top, err := v.uidParam("top")
	if first := s.list.Position(top); err != nil || first < s.list.Position(uid) || first == s.list.Len() {
		top = 0
	} else {
		page.before = s.list.UID(first + 1)
		page.Back = href("/", "folder", page.Folder, "before", decimal(page.before))
	}
	page.Back += "#m" + decimal(t.Head)
	newer, older, err := s.list.Neighbors(v.r.Context(), t)
	if newer != 0 {
		page.Newer = messageURL(page.Folder, newer, s.listParam(newer, top)...)
	}
	if older != 0 {
		page.Older = messageURL(page.Folder, older, s.listParam(older, top)...)
	}
	return err
}

// listParam returns the "top" URL parameter for a link to the conversation represented by head. It
// is the UID at the top of the list page that Back returns to, or 0 for the first page. The current
// value is kept unless that page might not include head, in which case the page starts at head.
func (s *folderView) listParam(head, top covey.UID) []string {
	first := s.list.Len()
	if top > 0 {
		first = s.list.Position(top)
	}
	if at := s.list.Position(head); at > first || first-at >= pageRows { // each row holds at least one message
		top = head
	}
	return []string{"top", decimal(top)}
}

// messageURL returns the URL of a message's page, scrolled to the first unread message of its
// conversation. It adds params to the URL.
func messageURL(folder string, uid covey.UID, params ...string) string {
	return href("/message", append([]string{"folder", folder, "uid", decimal(uid)}, params...)...) + "#now"
}

// trusts reports whether the user has chosen to always show remote images from a sender. It returns
// false in Spam and for forged senders, because anyone can put a trusted address in From.
func (b *bodyRenderer) trusts(address string) (bool, error) {
	if b.use(b.Mailbox) == storage.Junk || b.out.Origin.Forged || b.out.Origin.Unverified {
		return false, nil
	}
	if b.trusted == nil {
		var err error
		if b.trusted, err = b.v.user().TrustedSenders(b.v.r.Context()); err != nil {
			return false, err
		}
	}
	return account.TrustedSenders(b.trusted).Has(address), nil
}

// trustSender adds a message's sender to the trusted senders, or removes it.
func (v readHandler) trustSender() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	o, err := v.openRequested()
	if err != nil {
		return err
	}
	defer o.view.Close()
	from := people(o.sum.Header.From)
	if len(from) == 0 {
		return covey.Errorf(covey.Invalid, "the message has no sender")
	}
	change, text := v.user().Distrust, i18n.Text("Images from {sender} will be shown only when you ask.")
	if v.r.PostForm.Get("do") == "always" {
		change, text = v.user().Trust, i18n.Text("Images from {sender} will always be shown.")
	}
	if err := change(v.r.Context(), from[0].Address); err != nil {
		return err
	}
	v.flash(notice{Text: v.lang.T(text, from[0].Address)})
	v.redirect(webui.LocalPath(v.r.PostForm.Get("next")))
	return nil
}
