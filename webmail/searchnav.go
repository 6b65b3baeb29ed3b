package webmail

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/conversation"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/storage"
)

// neighborTimeout bounds the search for the previous or next result of an open message.
const neighborTimeout = 250 * time.Millisecond

// A resultNav finds the neighbors of a message that was opened from search results.
type resultNav struct {
	search *search.Search
	thread *conversation.Thread // the conversation being shown
	query  string
	after  string // cursor of the results page that it was opened from
	row    int    // its 1-based row on that page; 0 if unknown
}

// linkAdjacentResults fills in the links to the previous and next search results, skipping drafts and
// messages of the current conversation. The page can be shown without these links.
func (s *folderView) linkAdjacentResults(m *storage.Message, t *conversation.Thread, page *messagePage) error {
	v := searchHandler{s.v}
	nav := resultNav{thread: t, query: v.r.FormValue("q"), after: v.r.FormValue("after")}
	nav.row, _ = strconv.Atoi(v.r.FormValue("row"))
	q, err := v.parse(nav.query)
	if q == nil {
		return err
	}
	if nav.search, err = v.start(q, nil); err != nil {
		return err
	}
	defer nav.search.Close()
	folder := slices.IndexFunc(nav.search.Views, func(view *mailbox.View) bool { return view.Mailbox().ID == s.box.ID })
	if folder < 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(v.r.Context(), 4*neighborTimeout) // do not make the reader wait for other searches
	defer cancel()
	// The message may no longer be a candidate, for example after it was read in an is:unread search.
	all := nav.search.Candidates
	i, found := slices.BinarySearchFunc(all, search.Candidate{Folder: int32(folder), UID: m.UID, Date: m.Date.Unix()}, search.Candidate.Compare)
	older, newer := all[i:], slices.Clone(all[:i])
	if found {
		older = older[1:]
	}
	slices.Reverse(newer)
	if page.Older, err = nav.next(ctx, older, 1); err == nil {
		page.Newer, err = nav.next(ctx, newer, -1)
	}
	return err
}

// next returns the URL of the first match in list, or "" if none is found in time. step is the change
// in row number from one match to the next.
func (n *resultNav) next(ctx context.Context, list []search.Candidate, step int) (url string, err error) {
	row := n.row
	_, err = n.search.Find(ctx, list, search.FindOptions{Budget: neighborTimeout, Messages: true}, func(c search.Candidate, m *storage.Message) bool {
		row += step
		box := n.search.Views[c.Folder].Mailbox()
		at := storage.Located{Mailbox: box.ID, UID: c.UID}
		if mailbox.UseOf(&box) == storage.Drafts || slices.ContainsFunc(n.thread.Members, func(m storage.Member) bool { return m.Located == at }) {
			return true
		}
		after := n.after
		if n.row <= 0 || row < 1 || row > pageRows { // not on the same results page: start a new page with it
			after, row = "", 1
			if i, _ := slices.BinarySearchFunc(n.search.Candidates, c, search.Candidate.Compare); i > 0 {
				after = cursorAfter(n.search.Candidates[i-1])
			}
		}
		url = messageURL(box.Name, m.UID, "q", n.query, "after", after, "row", strconv.Itoa(row))
		return false
	})
	return url, err
}
