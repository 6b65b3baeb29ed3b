package webmail

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/covey-mail/covey/storage"
)

// neighborTimeout is for how long the page of a hit looks for the one before it, and for the one behind it.
const neighborTimeout = 250 * time.Millisecond

// A hit is a message that a search has found, as its page leads to the next one.
type hit struct {
	h     *searcher
	at    int    // where it is among the candidates, or would be: who reads a message may take it out of the search
	found bool   // it is there
	after string // the page of results from which it was opened; see parseCursor
	row   int    // its row there, from 1; 0: not known
}

// linkAdjacentHits fills in what leads to the hits before and behind the message that was opened from a search. Those that the page
// shows anyway are passed over, and so are drafts. Without them the message can be read all the same.
func (s *folderView) linkAdjacentHits(m *storage.Message, t *thread, page *messagePage) error {
	h, err := s.v.searches().newSearcher(s.v.r.FormValue("q"))
	if err != nil || h.query == nil {
		return err
	}
	defer h.close()
	if err := h.collect(); err != nil {
		return err
	}
	box := slices.IndexFunc(h.folders, func(f *searchFolder) bool { return f.box.ID == s.box.ID })
	if box < 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(h.ctx, 4*neighborTimeout) // while others search, the message is worth more
	defer cancel()
	h.ctx = ctx
	release, err := h.acquire()
	if err != nil {
		return err
	}
	defer release()
	here := hit{h: h, after: s.v.r.FormValue("after")}
	here.at, here.found = slices.BinarySearchFunc(h.candidates, candidate{box: int32(box), uid: m.UID, date: m.Date.Unix()}, candidate.compare)
	here.row, _ = strconv.Atoi(s.v.r.FormValue("row")) // without it the next page of results begins with the next hit
	older, newer := h.candidates[here.at:], slices.Clone(h.candidates[:here.at])
	if here.found {
		older = older[1:]
	}
	slices.Reverse(newer)
	if page.Older, err = here.next(older, 1, t); err == nil {
		page.Newer, err = here.next(newer, -1, t)
	}
	return err
}

// next returns the URL of the first hit among some candidates, empty if there is none, or not soon. Each hit is step rows further
// than the one before it.
func (a *hit) next(list []candidate, step int, t *thread) (url string, err error) {
	row := a.row
	_, err = a.h.find(list, time.Now().Add(neighborTimeout), true, func(c candidate, m *storage.Message) bool {
		row += step
		box := &a.h.folders[c.box].box
		at := storage.Located{Mailbox: box.ID, UID: c.uid}
		if useOf(box) == storage.Drafts || slices.ContainsFunc(t.members, func(m storage.Member) bool { return m.Located == at }) {
			return true
		}
		after := a.after
		if a.row <= 0 || row < 1 || row > pageRows { // it is on another page: one that begins with it
			after, row = "", 1
			if i, _ := slices.BinarySearchFunc(a.h.candidates, c, candidate.compare); i > 0 {
				after = a.h.candidates[i-1].cursor()
			}
		}
		url = messageURL(box.Name, m.UID, "q", a.h.v.r.FormValue("q"), "after", after, "row", strconv.Itoa(row))
		return false
	})
	return url, err
}
