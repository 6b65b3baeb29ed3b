package webmail

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/conversation"
	"github.com/covey-mail/covey/storage"
)

// A readHandler serves the message page and downloads.
type readHandler struct{ *request }

func (v *request) reader() readHandler { return readHandler{v} }

// A messagePage is what the page of a message shows, with the conversation that it belongs to.
type messagePage struct {
	Folder, Label, Use string
	Box                uint64
	UIDs               []storage.UIDRange // the messages in this folder, which all that is done is done to
	Back               string             // the list that it was opened from
	Newer, Older       string
	Here               string // this page, to come back to

	Subject string
	Flagged bool
	Earlier string        // the URL of the page with older messages of the conversation; empty: there are none
	Recent  string        // likewise with newer ones
	Sheets  []messageView // one for each message
	Later   time.Time     // when the message leaves; zero: it has, or is not the user's own
}

// showMessage shows a message with its conversation, and notes that it was read.
func (v readHandler) showMessage() error {
	if len(v.r.URL.RawQuery) > maxPageQuery {
		return userError{Status: http.StatusRequestURITooLong, Text: "This link is too long."}
	}
	o, err := v.openRequestedRaw()
	if errors.Is(err, covey.NotFound) && v.r.FormValue("in") == "" { // mostly somebody goes back to what he has archived
		if here := v.r.FormValue("folder"); v.folderExists(here) {
			v.flash(notice{Text: "That message is not in " + labelOf(here) + " any more."})
			v.redirect(href("/", "folder", here))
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
	page := messagePage{Folder: s.box.Name, Label: labelOf(s.box.Name), Use: useNames[mailbox.UseOf(&s.box)], Box: uint64(s.box.ID), UIDs: t.UIDs, Flagged: t.Flagged}
	named := briefOf(storage.Located{Mailbox: s.box.ID, UID: o.msg.UID}, &o.msg) // not nil: requested has decoded the summary
	list, within := []*brief{named}, v.r.FormValue("in") != ""
	if !within {
		if list, err = s.shownMessages(all, named, &page); err != nil {
			return err
		}
	}
	page.Subject = list[0].subject
	if page.Sheets, err = s.messageViews(list, named); err != nil {
		return err
	}
	if mailbox.UseOf(&s.box) == storage.Sent {
		for _, l := range v.scheduler().scheduledMessages() {
			if l.Copy == named.Located {
				page.Later = l.NotBefore
			}
		}
	}
	if err := s.linkNeighbors(&o.msg, t, &page); err != nil {
		return err
	}
	if within {
		page.Subject = page.Sheets[0].subject
		page.Back, page.Newer, page.Older = v.messageLink("/message", "in", "", "as", "", "files", "")+"#now", "", ""
	}
	if v.r.Header.Get("Sec-Purpose") == "" {
		read := []storage.Member{named.Member}
		if !within { // else the others are not there to read
			read = append(read, all...)
		}
		changed, err := s.list.MarkRead(v.r.Context(), read)
		if err != nil { // the page is still shown
			v.s.log.Debug("cannot mark messages as read", "account", v.account.Address.String(), "err", err)
		}
		if changed {
			v.folderCache = nil // the unread counts are stale
		}
	}
	page.Here = v.messageLink("/message") + "#now"
	return v.show("message", page.Subject, s.box.Name, page)
}

// window returns the members of a conversation that the page shows, and fills in the links to the
// others. The parameter skip is the number of newer messages that are left out.
func (v readHandler) window(all []storage.Member, page *messagePage) []storage.Member {
	skip, _ := strconv.Atoi(v.r.FormValue("skip")) // 0 if there is none
	if skip < 0 || skip >= len(all) {
		skip = 0
	}
	link := func(skip int) string {
		return v.messageLink("/message", "skip", strconv.Itoa(skip), "at", "", "as", "", "images", "", "files", "")
	}
	end := len(all) - skip
	if end > conversation.MaxMembers {
		page.Earlier = link(skip + conversation.MaxMembers)
	}
	if skip > 0 {
		page.Recent = link(max(0, skip-conversation.MaxMembers))
	}
	return all[max(0, end-conversation.MaxMembers):end]
}

// shownMessages returns the messages that the page shows, in order. named is the one that the request is for.
func (s *folderView) shownMessages(all []storage.Member, named *brief, page *messagePage) ([]*brief, error) {
	members := s.v.reader().window(all, page)
	found, err := s.loadBriefs(members)
	if err != nil {
		return nil, err
	}
	list := conversation.Deduplicate(s.list, members, found)
	switch at := slices.IndexFunc(list, func(one *brief) bool { return s.list.IsDuplicate(&one.Header, &named.Header) }); {
	case slices.ContainsFunc(list, func(one *brief) bool { return one.Located == named.Located }):
	case at >= 0:
		list[at] = named // another copy of it was preferred
	case page.Recent == "" || len(list) == 0:
		list = append([]*brief{named}, list...) // it is older than what is shown
	}
	return list, nil
}

// folderExists reports whether the user has a folder.
func (v readHandler) folderExists(folder string) bool {
	all, err := v.mail.List(v.r.Context())
	return err == nil && slices.ContainsFunc(all, func(f mailbox.Folder) bool { return f.Name == folder })
}

// linkNeighbors fills in what leads back, and to the conversations before and behind, or to the other hits of a search.
func (s *folderView) linkNeighbors(m *storage.Message, t *conversation.Thread, page *messagePage) error {
	v, uid := s.v, m.UID
	if q := v.r.FormValue("q"); q != "" {
		page.Back = href("/search", "q", q, "after", v.r.FormValue("after")) + "#m" + decimal(s.box.ID) + "-" + decimal(uid)
		if err := s.linkAdjacentResults(m, t, page); err != nil {
			v.s.log.Debug("no other hits beside a message", "err", err)
		}
		return v.r.Context().Err()
	}
	page.Back = href("/", "folder", page.Folder)
	top, err := v.uidParam("top")
	if first := s.list.Position(top); err != nil || first < s.list.Position(uid) || first == s.list.Len() {
		top = 0
	} else {
		page.Back = href("/", "folder", page.Folder, "before", decimal(s.list.UID(first+1)))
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

// listParam returns the parameter that says from which page of the list a conversation was opened, for a link from
// another one, whose page begins at the message top; 0: it is the first. If that page may not have both, the new one begins
// with the conversation.
func (s *folderView) listParam(head, top covey.UID) []string {
	first := s.list.Len()
	if top > 0 {
		first = s.list.Position(top)
	}
	if at := s.list.Position(head); at > first || first-at >= pageRows { // each row has one message at least
		top = head
	}
	return []string{"top", decimal(top)}
}

// messageURL returns where a message is shown, at the first one of its conversation that is unread. more
// are parameters.
func messageURL(folder string, uid covey.UID, more ...string) string {
	return href("/message", append([]string{"folder", folder, "uid", decimal(uid)}, more...)...) + "#now"
}
