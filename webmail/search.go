package webmail

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// A searchHandler serves search results.
type searchHandler struct{ *request }

func (v *request) searches() searchHandler { return searchHandler{v} }

const (
	searchTimeout = 4 * time.Second        // for one page of results
	countTimeout  = 100 * time.Millisecond // then, for counting those of other pages
)

// A searchPage is what a list shows of a search beside its rows.
type searchPage struct {
	Text   string
	Reason string    // why there is no answer; empty: there is one
	Until  time.Time // there is no more room or time: older messages were not looked at; zero: all were

	Wider string // the URL of the same search in Spam and Trash, too; empty: it says itself where

	All   string // names the messages among which the search was, if there are other pages; see parsePart
	Found int    // messages on all pages
	More  bool   // or more than that
}

// showSearch shows what is found in all folders, the newest first. If it cannot be read, the page says why.
func (v searchHandler) showSearch() error {
	text, after := strings.TrimSpace(v.r.FormValue("q")), v.r.FormValue("after")
	page := listPage{Label: "Search", Here: href("/search", "q", text, "after", after), Search: &searchPage{Text: text}}
	shown := pageData{name: "list", Title: "Search"}
	status, why := http.StatusOK, userError{}
	if err := v.fillSearch(&page, after); errors.As(err, &why) {
		status, page.Search.Reason = why.Status, why.Text
	} else if err != nil {
		return err
	} else if text != "" {
		shown.Title += ": " + text
	}
	shown.Page = page
	return v.render(status, "", shown)
}

// fillSearch looks for what a page is to show: what is behind the place where the one before it ended.
func (v searchHandler) fillSearch(page *listPage, after string) error {
	behind, err := parseCursor(after)
	if err != nil {
		return err
	}
	h, err := v.newSearcher(page.Search.Text)
	if err != nil || h.query == nil {
		return err
	}
	if !h.query.hasFolderTerm() {
		page.Search.Wider = href("/search", "q", "in:anywhere "+page.Search.Text)
	}
	defer h.close()
	if err := h.collect(); err != nil {
		return err
	}
	release, err := h.acquire()
	if err != nil {
		return err
	}
	defer release()
	return h.fill(page, behind)
}

// cursor names a candidate as the one behind which a page begins.
func (c candidate) cursor() string { return fmt.Sprintf("%d.%d.%d", c.date, c.box, c.uid) }

// parseCursor reads what place writes; zero for an empty text.
func parseCursor(s string) (c candidate, err error) {
	if s != "" {
		if _, err = fmt.Sscanf(s, "%d.%d.%d", &c.date, &c.box, &c.uid); err != nil {
			err = covey.Errorf(covey.Invalid, "place in a search: %w", err)
		}
	}
	return c, err
}

// fill fills a page with what is found behind a place, until it is full or time is up.
func (h *searcher) fill(page *listPage, behind candidate) error {
	first := 0
	if behind != (candidate{}) {
		at, there := slices.BinarySearchFunc(h.candidates, behind, candidate.compare)
		if first = at; there {
			first++
		}
	}
	rest, s := h.candidates[first:], page.Search
	n, err := h.find(rest, time.Now().Add(searchTimeout), true, func(c candidate, m *storage.Message) bool {
		box := &h.folders[c.box].box
		r := rowOf(m, box, "q", s.Text, "after", h.v.r.FormValue("after"), "row", strconv.Itoa(len(page.Rows)+1))
		r.Box, r.Place = uint64(box.ID), labelOf(box.Name)
		page.Rows = append(page.Rows, r)
		return len(page.Rows) < pageRows
	})
	if err != nil {
		return err
	}
	if len(h.folders) == 1 { // what can be done there can be done here
		page.Use = useNames[useOf(&h.folders[0].box)]
	}
	if n < len(rest) {
		last := rest[n-1]
		page.Older = href("/search", "q", s.Text, "after", last.cursor())
		if len(page.Rows) < pageRows {
			s.Until = time.Unix(last.date, 0)
		}
	}
	if n == len(h.candidates) {
		return nil
	}
	s.Found, s.All, s.More = len(page.Rows), h.scopeText(), !s.Until.IsZero()
	if s.More {
		return nil
	}
	return h.count(s, rest[n:], h.candidates[:first])
}

// scopeText names all messages that there are in the folders.
func (h *searcher) scopeText() string {
	var parts []string
	for _, f := range h.folders {
		if last := f.view.LastUID(); last > 0 {
			parts = append(parts, partText(uint64(f.box.ID), []storage.UIDRange{{First: 1, Last: last}}))
		}
	}
	return strings.Join(parts, " ")
}

// count counts what is found among the candidates for other pages, as far as that is quick.
func (h *searcher) count(s *searchPage, others ...[]candidate) error {
	end := time.Now().Add(countTimeout)
	for _, list := range others {
		n, err := h.find(list, end, false, func(candidate, *storage.Message) bool {
			s.Found++
			return true
		})
		if err != nil {
			return err
		}
		s.More = s.More || n < len(list)
	}
	return nil
}
