package webmail

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/conversation"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/storage"
)

// A searchHandler serves search results.
type searchHandler struct{ *request }

const (
	searchTimeout = 4 * time.Second        // to fill one page of results
	countTimeout  = 100 * time.Millisecond // to count the results on other pages
)

// A searchPage is the search-specific part of a listPage.
type searchPage struct {
	Text        string
	Error       string    // why the search failed, if it did
	Until       time.Time // if set, the search timed out and skipped messages older than this
	AnywhereURL string    // the same search including Spam and Trash; empty if the query names folders
	Scope       string    // the messages searched, if the results span several pages; see scopeText
	Found       int       // matches on all pages
	More        bool      // Found is only a lower bound
}

// showSearch shows the matching messages of all folders, newest first. An invalid query is explained
// on the page.
func (v searchHandler) showSearch() error {
	text, after := strings.TrimSpace(v.r.FormValue("q")), v.r.FormValue("after")
	page := listPage{Label: "Search", Here: href("/search", "q", text, "after", after), Search: &searchPage{Text: text}}
	data := pageData{name: "list", Title: "Search"}
	status, userErr := http.StatusOK, userError{}
	if err := v.fillSearch(&page, after); errors.As(err, &userErr) {
		status, page.Search.Error = userErr.Status, userErr.Text
	} else if err != nil {
		return err
	} else if text != "" {
		data.Title += ": " + text
	}
	data.Page = page
	return v.render(status, "", data)
}

// parse parses a query for the current user. It returns nil if the query is empty.
func (v searchHandler) parse(text string) (*query, error) {
	own := sync.OnceValue(func() map[covey.Address]bool {
		own := map[covey.Address]bool{v.account.Address.Key(): true}
		for _, a := range v.user().Aliases() {
			own[a.Key()] = true
		}
		return own
	})
	return parseQuery(text, v.s.cfg.Now().In(v.renderer().zone), func(a covey.Address) bool { return own()[a.Key()] })
}

// start collects the candidate messages for q, optionally restricted to scope. Spam and Trash are
// searched only if the query includes them explicitly. The caller must close the result.
func (v searchHandler) start(q *query, scope map[covey.MailboxID][]storage.UIDRange) (*search.Search, error) {
	all, err := v.mailboxes()
	if err != nil {
		return nil, err
	}
	if name := q.missingFolder(all); name != "" {
		return nil, userError{Status: http.StatusNotFound, Text: "There is no folder named “" + textclean.Line(name, maxQuery) + "”."}
	}
	var names []string
	inTrash := mailbox.NameFor(all, storage.Trash) + "/"
	for i := range all {
		f := &all[i]
		excluded := (mailbox.IsTrashOrJunk(&f.Mailbox) || strings.HasPrefix(f.Name, inTrash)) && !q.asksFor(&f.Mailbox)
		if f.Exists && !f.NoSelect && f.ID != 0 && !excluded && q.match.MayMatchIn(&f.Mailbox) {
			names = append(names, f.Name)
		}
	}
	s := search.New(search.Config{
		Query: q.match, Account: v.mail, Limiter: v.s.cfg.Searches, Among: scope, Reserve: v.reserve, MessageMemory: structureMemory,
	})
	if err = s.Collect(v.r.Context(), names); err == nil {
		return s, nil
	}
	s.Close()
	if errors.Is(err, search.ErrTooMany) {
		err = userError{Status: http.StatusTooManyRequests, Text: "Too many messages to search. Limit your search to a folder, for example in:Sent."}
	}
	return nil, err
}

// fillSearch runs the search and fills in the results that follow the paging cursor in after.
func (v searchHandler) fillSearch(page *listPage, after string) error {
	cursor, err := parseCursor(after)
	if err != nil {
		return err
	}
	q, err := v.parse(page.Search.Text)
	if q == nil {
		return err
	}
	if len(q.folders) == 0 {
		page.Search.AnywhereURL = href("/search", "q", "in:anywhere "+page.Search.Text)
	}
	s, err := v.start(q, nil)
	if err != nil {
		return err
	}
	defer s.Close()
	first := 0
	if cursor != (search.Candidate{}) {
		i, found := slices.BinarySearchFunc(s.Candidates, cursor, search.Candidate.Compare)
		if first = i; found {
			first++
		}
	}
	return v.fillResults(page, s, first)
}

// cursorAfter returns the paging cursor for the results that follow c.
func cursorAfter(c search.Candidate) string { return fmt.Sprintf("%d.%d.%d", c.Date, c.Folder, c.UID) }

// parseCursor is the inverse of cursorAfter. It returns the zero value for an empty string.
func parseCursor(s string) (c search.Candidate, err error) {
	if s != "" {
		if _, err = fmt.Sscanf(s, "%d.%d.%d", &c.Date, &c.Folder, &c.UID); err != nil {
			err = covey.Errorf(covey.Invalid, "invalid search cursor: %w", err)
		}
	}
	return c, err
}

// fillResults fills page with matches from s.Candidates[first:], until it is full or time runs out.
func (v searchHandler) fillResults(page *listPage, s *search.Search, first int) error {
	rest, info := s.Candidates[first:], page.Search
	n, err := s.Find(v.r.Context(), rest, search.FindOptions{Budget: searchTimeout, Messages: true}, func(c search.Candidate, m *storage.Message) bool {
		box := s.Views[c.Folder].Mailbox()
		r := rowOf(m, &box, "q", info.Text, "after", v.r.FormValue("after"), "row", strconv.Itoa(len(page.Rows)+1))
		r.Box, r.Badge = uint64(box.ID), labelOf(box.Name)
		page.Rows = append(page.Rows, r)
		return len(page.Rows) < pageRows
	})
	if err != nil {
		return err
	}
	if len(s.Views) == 1 { // offer the same actions as that folder's own page
		box := s.Views[0].Mailbox()
		page.Use = useNames[mailbox.UseOf(&box)]
	}
	if n < len(rest) {
		last := rest[n-1]
		page.Older = href("/search", "q", info.Text, "after", cursorAfter(last))
		if len(page.Rows) < pageRows {
			info.Until = time.Unix(last.Date, 0)
		}
	}
	if n == len(s.Candidates) {
		return nil
	}
	info.Found, info.Scope, info.More = len(page.Rows), scopeText(s.Views), !info.Until.IsZero()
	if info.More {
		return nil
	}
	deadline := time.Now().Add(countTimeout)
	for _, others := range [][]search.Candidate{rest[n:], s.Candidates[:first]} {
		n, err := s.Find(v.r.Context(), others, search.FindOptions{Budget: time.Until(deadline)}, func(search.Candidate, *storage.Message) bool {
			info.Found++
			return true
		})
		if err != nil {
			return err
		}
		info.More = info.More || n < len(others)
	}
	return nil
}

// scopeText encodes all messages currently in views, so that a later "select all" skips newer mail.
func scopeText(views []*mailbox.View) string {
	var parts []string
	for _, view := range views {
		if last := view.LastUID(); last > 0 {
			parts = append(parts, folderUIDsText(uint64(view.Mailbox().ID), []storage.UIDRange{{First: 1, Last: last}}))
		}
	}
	return strings.Join(parts, " ")
}

// neighborTimeout bounds the search for the previous or next result of an open message.
const neighborTimeout = 250 * time.Millisecond

// A resultNav finds the neighbors of a message that was opened from search results.
type resultNav struct {
	search *search.Search
	thread *conversation.Thread // the conversation being shown
	query  string
	after  string // cursor of the results page from which the message was opened
	row    int    // the message's row on that page, from 1; 0 if unknown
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
	ctx, cancel := context.WithTimeout(v.r.Context(), 4*neighborTimeout) // do not keep the user waiting behind other searches
	defer cancel()
	// The message may no longer be a candidate: opening a result of is:unread marks it as read.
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

// next returns the URL of the first match in list, or "" if none is found in time. The step is 1
// when moving down the results and -1 when moving up.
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
		if n.row <= 0 || row < 1 || row > pageRows { // this match is on another results page, so start a new page at it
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
