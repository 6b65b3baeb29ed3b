package webmail

import (
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/conversation"
	"github.com/covey-mail/covey/storage"
)

// The reading pane is not a separate kind of page. With the preference on, the message page also
// contains the list that the message was opened from, and the style sheet shows that list if the
// window is wide enough. Links, Back and reload therefore work as they do without the pane.

// MessageList returns the list that the page shows, or nil if it has none.
func (v pageData) MessageList() *listPage {
	switch p := v.Page.(type) {
	case listPage:
		return &p
	case messagePage:
		return p.List
	}
	return nil
}

// addList adds the list next to an open conversation, and marks the conversation's row. The page is
// useful without the list, so an error is only logged.
func (s *folderView) addList(page *messagePage, t *conversation.Thread) {
	list, err := s.sourceList(page)
	if err != nil {
		s.v.s.log.Debug("cannot show the list next to a message", "account", s.v.account.Address.String(), "err", err)
		return
	}
	for i := range list.Rows {
		r, box := &list.Rows[i], s.box.ID
		if r.Box != 0 {
			box = covey.MailboxID(r.Box)
		}
		at := storage.Located{Mailbox: box, UID: r.UID}
		r.Open = box == s.box.ID && r.UID == t.Head || slices.ContainsFunc(t.Members, func(m storage.Member) bool { return m.Located == at })
	}
	page.List = list
}

// sourceList returns the search results or the page of the folder that the request came from.
func (s *folderView) sourceList(page *messagePage) (*listPage, error) {
	if page.List != nil { // from linkSorted
		return page.List, nil
	}
	text, after := s.v.r.FormValue("q"), s.v.r.FormValue("after")
	if text == "" {
		return s.listPage(page.before, 0)
	}
	list := &listPage{Label: s.v.lang.T("title::Search"), Here: href("/search", "q", text, "after", after), Search: &searchPage{Text: text}}
	return list, searchHandler{s.v}.fillSearch(list, after)
}

// markOpenRead shows the open conversation as read. The list is built before the conversation is
// marked, because it would otherwise disappear from the results of a search for unread mail.
func (p *listPage) markOpenRead() {
	for i := range p.Rows {
		if p.Rows[i].Open {
			p.Rows[i].Unread = false
		}
	}
}
