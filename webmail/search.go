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
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/service/mailquery"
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
	countTimeout  = 250 * time.Millisecond // to count the results on other pages

	// smallSearch is the number of candidates up to which counting may take searchTimeout, because an
	// exact count is within reach.
	smallSearch = 500
)

// A searchPage is the search-specific part of a listPage.
type searchPage struct {
	Text        string
	Error       string    // why the search failed, if it did
	Until       time.Time // if set, the search timed out and skipped messages older than this
	AnywhereURL string    // the same search including Spam and Trash; empty if the query names folders
	Scope       string    // the messages searched, if the results span several pages; see scopeText
	Found       int       // results on all pages
	More        bool      // Found is only a lower bound
	InsideURL   string    // the same search with matches inside words; empty if it would find no more
	Widened     bool      // nothing matched the typed query, so Text is the one with matches inside words
	Unknown     []string  // words before a colon that are not operators
	inside      string    // the query of InsideURL
	First, Last int       // the numbers of the results shown, from 1; 0 if unknown or if there is only one page
}

// Count describes the number of results.
func (p *searchPage) Count(lang *i18n.Language) string {
	switch {
	case p.More:
		return lang.N(p.Found, "At least {n} result", "At least {n} results")
	case p.First > 0:
		return lang.N(p.Found, "{first}–{last} of {n} result", "{first}–{last} of {n} results", strconv.Itoa(p.First), strconv.Itoa(p.Last))
	}
	return lang.N(p.Found, "{n} result", "{n} results")
}

// showSearch shows the matching messages or conversations of all folders, newest first. An invalid query is explained
// on the page.
func (v searchHandler) showSearch() error {
	text, after := strings.TrimSpace(v.r.FormValue("q")), v.r.FormValue("after")
	page := v.newResultsPage(text, after)
	data := pageData{name: "list", Title: page.Label}
	status, userErr := http.StatusOK, userError{}
	err := v.fillSearch(&page, after)
	if err == nil && after == "" {
		err = v.widenIfEmpty(&page)
	}
	if errors.As(err, &userErr) {
		status, page.Search.Error = userErr.Status, userErr.Text
	} else if err != nil {
		return err
	} else if text != "" {
		data.Title = v.lang.T("Search: {query}", text)
	}
	data.Page = page
	return v.render(status, "", data)
}

func (v searchHandler) newResultsPage(text, after string) listPage {
	return listPage{Label: v.lang.T("title::Search"), Here: href("/search", "q", text, "after", after), Search: &searchPage{Text: text}}
}

// widenIfEmpty replaces an empty page with the matches inside words, if there are any. The new page has the
// query with asterisks in its links and its form, so that "Select all" acts on what it shows.
//
// A page that follows an action stays empty. After deleting all results for "rent", a list of messages that
// say "current" would look like the ones that are left to delete.
func (v searchHandler) widenIfEmpty(page *listPage) error {
	_, err := v.r.Cookie(noticeCookieOf(v.r))
	followsAction := err == nil
	isEmpty := len(page.Rows) == 0 && page.Older == ""
	if !isEmpty || followsAction || page.Search.inside == "" {
		return nil
	}
	wide := v.newResultsPage(page.Search.inside, "")
	if err := v.fillSearch(&wide, ""); err != nil {
		return err
	}
	switch {
	case len(wide.Rows) > 0:
		wide.Search.Widened = true
		*page = wide
	case wide.Older == "":
		page.Search.InsideURL = ""
	}
	return nil
}

// parse parses a query for the current user. It returns nil if the query is empty.
func (v searchHandler) parse(text string) (*query, error) {
	own := sync.OnceValue(func() map[covey.Address]bool {
		own := map[covey.Address]bool{v.account.Address.Key(): true}
		for _, a := range v.user().ReceivingAliases() {
			own[a.Key()] = true
		}
		return own
	})
	q, err := parseQuery(v.lang, text, v.s.cfg.Now().In(v.zone()), func(a covey.Address) bool { return own()[a.Key()] })
	if q != nil {
		q.grouped = v.preferences().Conversations
	}
	return q, err
}

// start collects the candidate messages for q, optionally restricted to scope. Spam and Trash are
// searched only if the query includes them explicitly. The caller must close the result.
func (v searchHandler) start(q *query, scope map[covey.MailboxID][]storage.UIDRange) (*search.Search, error) {
	all, err := v.mailboxes()
	if err != nil {
		return nil, err
	}
	if name := q.missingFolder(all); name != "" {
		return nil, userError{Status: http.StatusNotFound, Text: v.lang.T("There is no folder named “{folder}”.", textclean.Line(name, mailquery.MaxLength))}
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
		Query: q.match, Account: v.mail, Limiter: v.s.cfg.Searches, Among: scope, Conversations: q.grouped,
		Reserve: v.reserve, MessageMemory: structureMemory, OmitPrefix: true,
	})
	if err = s.Collect(v.r.Context(), names); err == nil {
		return s, nil
	}
	s.Close()
	if errors.Is(err, search.ErrTooMany) {
		err = userError{Status: http.StatusTooManyRequests, Text: v.lang.T("Too many messages to search. Limit your search to a folder, for example in:Sent.")}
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
	if q.inside != "" {
		page.Search.inside = q.inside
		page.Search.InsideURL = href("/search", "q", q.inside)
	}
	page.Search.Unknown = q.unknown
	s, err := v.start(q, nil)
	if err != nil {
		return err
	}
	defer s.Close()
	first := 0
	if cursor != (search.Candidate{}) {
		i, found := s.Position(cursor)
		if first = i; found {
			first++
		}
	}
	return v.fillResults(page, q, s, first)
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

// fillResults fills page with results from s.Candidates[first:], until it is full or time runs out.
func (v searchHandler) fillResults(page *listPage, q *query, s *search.Search, first int) error {
	info := page.Search
	results, n, err := s.Results(v.r.Context(), s.Candidates[first:], pageRows, searchTimeout)
	if err != nil {
		return err
	}
	end := first + n
	budget := countTimeout
	if len(s.Candidates) <= smallSearch {
		budget = searchTimeout
	}
	count, err := s.Count(v.r.Context(), results, first, end, budget)
	if err != nil {
		return err
	}
	info.Found, info.More = count.Total, !count.Exact
	if info.More || count.Total > len(results) {
		info.Scope, info.First, info.Last = scopeText(s.Views), count.Before+1, count.Before+len(results)
		if q.grouped {
			info.Scope = threadPrefix + " " + info.Scope
		}
	}
	if end < len(s.Candidates) && (info.More || count.Before+len(results) < count.Total) {
		last := s.Candidates[end-1]
		page.Older = href("/search", "q", info.Text, "after", cursorAfter(last))
		if len(results) < pageRows {
			info.Until = time.Unix(last.Date, 0)
		}
	}
	if len(s.Views) == 1 { // offer the same actions as that folder's own page
		box := s.Views[0].Mailbox()
		page.Use = useNames[mailbox.UseOf(&box)]
	}
	rows := resultRows{v: v.request, search: s, terms: q.highlights, folders: make(map[int32]*folderView)}
	for i, c := range results {
		r, ok, err := rows.row(c, "q", info.Text, "after", v.r.FormValue("after"), "row", strconv.Itoa(i+1))
		if err != nil {
			return err
		}
		if ok {
			page.Rows = append(page.Rows, r)
		}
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
	folder, ok := nav.search.Folder(s.box.ID)
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(v.r.Context(), 4*neighborTimeout) // do not keep the user waiting behind other searches
	defer cancel()
	// The message may no longer be a candidate: opening a result of is:unread marks it as read.
	all := nav.search.Candidates
	i, found := nav.search.Position(search.Candidate{Folder: folder, UID: m.UID, Date: m.Date.Unix()})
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

// next returns the URL of the first result in list, or "" if none is found in time. The step is 1
// when moving down the results and -1 when moving up.
func (n *resultNav) next(ctx context.Context, list []search.Candidate, step int) (string, error) {
	deadline := time.Now().Add(neighborTimeout)
	for row := n.row + step; ; row += step {
		results, examined, err := n.search.Results(ctx, list, 1, time.Until(deadline))
		if len(results) == 0 {
			return "", err
		}
		c := results[0]
		box := n.search.Views[c.Folder].Mailbox()
		at := storage.Located{Mailbox: box.ID, UID: c.UID}
		if mailbox.UseOf(&box) == storage.Drafts || slices.ContainsFunc(n.thread.Members, func(m storage.Member) bool { return m.Located == at }) {
			list = list[examined:]
			continue
		}
		after := n.after
		if n.row <= 0 || row < 1 || row > pageRows { // this result is on another page, so start a new page at it
			after, row = "", 1
			if i, _ := n.search.Position(c); i > 0 {
				after = cursorAfter(n.search.Candidates[i-1])
			}
		}
		return messageURL(box.Name, c.UID, "q", n.query, "after", after, "row", strconv.Itoa(row)), nil
	}
}
