package webmail

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/textindex"
	"github.com/covey-mail/covey/storage"
)

const (
	searchBatch   = 64        // messages that are looked at between two looks at the clock
	maxCandidates = 2_000_000 // messages that a search orders by time

	candidateMemory = 40 // bytes, including the copy that is made when the list grows
)

// A candidate is a message that may be what is looked for.
type candidate struct {
	box     int32 // index of its folder
	uid     covey.UID
	date    int64 // Unix seconds
	matched bool  // it is what is looked for
}

// compare has the newest first. No two candidates are equal.
func (c candidate) compare(d candidate) int {
	return cmp.Or(cmp.Compare(d.date, c.date), cmp.Compare(c.box, d.box), cmp.Compare(d.uid, c.uid))
}

// A searcher is one search. The folders' names are in alphabetical order, so that a later page finds
// the same order.
type searcher struct {
	v          *request
	ctx        context.Context
	query      *term                                  // nil: nothing is looked for
	scope      map[covey.MailboxID][]storage.UIDRange // where it is looked for; nil: everywhere
	folders    []*searchFolder
	candidates []candidate // in their order
	held       int64       // bytes of memory for list and the batch that is being read

	ownAddresses map[covey.Address]bool // addresses of the user, as covey.Address.Key has them; nil: not asked for yet
}

// A searchFolder is a folder in which something is looked for.
type searchFolder struct {
	view  *mailbox.View
	box   storage.Mailbox
	texts map[*term]indexResult // for each text that is looked for
}

// An indexResult is what the index says of a text, for one folder.
type indexResult struct{ sure, maybe []storage.UIDRange }

// newSearcher begins a search for what somebody has typed. It must be closed, but not after an error.
func (v searchHandler) newSearcher(text string) (*searcher, error) {
	q, err := parseQuery(text, v.s.cfg.Now().In(v.renderer().zone))
	return &searcher{v: v.request, ctx: v.r.Context(), query: q}, err
}

func (h *searcher) close() {
	for _, f := range h.folders {
		f.view.Close()
	}
}

// collect finds the messages that may be meant, by what needs no reading.
func (h *searcher) collect() error {
	all, err := h.v.mailboxes()
	if err != nil {
		return err
	}
	if name := h.query.missingFolder(all); name != "" {
		return userError{Status: http.StatusNotFound, Text: "There is no folder “" + textclean.Line(name, maxQuery) + "”."}
	}
	deleted := specialFolderName(all, storage.Trash) + "/"
	for i := range all {
		f := &all[i]
		if !f.Exists || f.NoSelect || f.ID == 0 || !h.includesFolder(&f.Mailbox, isTrashOrSpam(&f.Mailbox) || strings.HasPrefix(f.Name, deleted)) {
			continue
		}
		view, err := h.v.mail.Open(h.ctx, f.Name)
		if err != nil {
			return err
		}
		h.folders = append(h.folders, &searchFolder{view: view, box: view.Mailbox(), texts: make(map[*term]indexResult)})
		if err := h.collectFrom(int32(len(h.folders) - 1)); err != nil {
			return err
		}
	}
	slices.SortFunc(h.candidates, candidate.compare)
	return nil
}

// includesFolder reports whether to look into a folder. Into one that is aside, as Spam and Trash are, it does if
// the search names it.
func (h *searcher) includesFolder(box *storage.Mailbox, aside bool) bool {
	a, _ := h.query.eval(func(t *term) (matchResult, error) {
		if t.all {
			return matchYes, nil
		}
		if t.folder == "" {
			return matchMaybe, nil
		}
		return matchIf(hasName(box, t.folder)), nil
	})
	return a != matchNo && (!aside || h.query.namesFolder(box))
}

func (h *searcher) collectFrom(box int32) error {
	f := h.folders[box]
	uids := []storage.UIDRange{{First: 1, Last: 1<<32 - 1}}
	if h.scope != nil {
		uids = h.scope[f.box.ID]
	}
	uids, err := f.queryIndex(h.ctx, h.query, f.view.Within(uids))
	if err != nil || len(uids) == 0 {
		return err
	}
	return f.view.Messages(h.ctx, storage.Query{UIDs: uids}, func(m *storage.Message) error {
		a, _ := h.query.eval(func(t *term) (matchResult, error) { return f.matchMetadata(t, m), nil })
		if a == matchNo {
			return nil
		}
		if len(h.candidates) == maxCandidates {
			return userError{Status: http.StatusTooManyRequests, Text: "These are too many messages for a search. Name a folder, such as in:Sent."}
		}
		if len(h.candidates) == cap(h.candidates) {
			if err := h.v.reserve(candidateMemory * int64(len(h.candidates))); err != nil {
				return err
			}
		}
		h.candidates = append(h.candidates, candidate{box, m.UID, m.Date.Unix(), a == matchYes})
		return nil
	})
}

// queryIndex asks the index for each text that is looked for, and returns which of some messages may be
// meant.
func (f *searchFolder) queryIndex(ctx context.Context, t *term, uids []storage.UIDRange) ([]storage.UIDRange, error) {
	var some []storage.UIDRange
	for _, p := range t.parts {
		found, err := f.queryIndex(ctx, p, uids)
		switch {
		case err != nil:
			return nil, err
		case t.not: // known says of which the index is sure
		case t.any:
			some = append(some, found...)
		default:
			uids = found
		}
	}
	if t.any {
		return mergeRanges(some), nil
	}
	if t.text == nil || len(uids) == 0 {
		return uids, nil
	}
	scope := textindex.All
	if t.field != "" {
		scope = textindex.Header
	}
	found, err := f.view.FindText(ctx, uids, t.text, scope)
	if err != nil {
		return nil, err
	}
	a := indexResult{found.Sure, mergeRanges(slices.Concat(found.Check, found.Rest))}
	if t.field != "" { // it may be in another field
		a = indexResult{maybe: mergeRanges(slices.Concat(a.sure, a.maybe))}
	}
	f.texts[t] = a
	return mergeRanges(slices.Concat(a.sure, a.maybe)), nil
}

// matchMetadata answers for a word by what is known of a message without its summary.
func (f *searchFolder) matchMetadata(t *term, m *storage.Message) matchResult {
	switch {
	case t.all:
		return matchYes
	case t.folder != "":
		return matchIf(hasName(&f.box, t.folder))
	case t.test != nil:
		return matchIf(t.test(m))
	case t.text == nil || containsUID(f.texts[t].maybe, m.UID):
		return matchMaybe
	}
	return matchIf(containsUID(f.texts[t].sure, m.UID))
}

// acquire waits until the search may read: others need the disk, too.
func (h *searcher) acquire() (release func(), err error) {
	select {
	case h.v.s.searchSlots <- struct{}{}:
		return func() { <-h.v.s.searchSlots }, nil
	case <-h.ctx.Done():
		return nil, h.ctx.Err()
	}
}

// find calls fn for those of some candidates that are what is looked for, in their order, until it returns
// false or time is up. It returns how many candidates it has looked at: one at least, if there is one.
// Messages have their summaries if fn needs them; else they may have nothing.
func (h *searcher) find(list []candidate, end time.Time, whole bool, fn func(candidate, *storage.Message) bool) (int, error) {
	for done := 0; done < len(list); {
		if done > 0 && time.Now().After(end) {
			return done, nil
		}
		batch := list[done:min(done+searchBatch, len(list))]
		found, err := h.read(batch, whole)
		if err != nil {
			return done, err
		}
		for i, m := range found {
			if m != nil && !fn(batch[i], m) {
				return done + i + 1, nil
			}
		}
		done += len(batch)
	}
	return len(list), nil
}

// read returns a message for each candidate that is what is looked for, nil for the others.
func (h *searcher) read(batch []candidate, whole bool) ([]*storage.Message, error) {
	found, nothing := make([]*storage.Message, len(batch)), new(storage.Message)
	uids, at := make(map[int32][]storage.UIDRange), make(map[candidate]int)
	for i, c := range batch {
		if c.matched && !whole {
			found[i] = nothing
			continue
		}
		uids[c.box] = append(uids[c.box], storage.UIDRange{First: c.uid, Last: c.uid})
		at[candidate{box: c.box, uid: c.uid}] = i
	}
	h.held = candidateMemory * int64(len(h.candidates))
	for box, list := range uids {
		f := h.folders[box]
		err := f.view.Messages(h.ctx, storage.Query{UIDs: mergeRanges(list), Summary: true}, func(m *storage.Message) error {
			i := at[candidate{box: box, uid: m.UID}]
			h.held += int64(len(m.Summary))
			ok, err := batch[i].matched, h.v.reserve(h.held)
			if !ok && err == nil {
				ok, err = h.matches(f, m)
			}
			if ok {
				found[i] = m
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

// matches looks into a message.
func (h *searcher) matches(f *searchFolder, m *storage.Message) (bool, error) {
	sum, err := message.Decode(m.Summary)
	if err != nil {
		return false, nil // it cannot be told
	}
	if err := h.v.reserve(h.held + structureMemory(sum, len(m.Summary))); err != nil {
		return false, err
	}
	src, a := sourceOf(h.ctx, f.view, m), matchMaybe
	for _, deep := range []bool{false, true} { // its text is read if nothing else tells
		if err != nil || a != matchMaybe {
			break
		}
		a, err = h.query.eval(func(t *term) (matchResult, error) {
			a, ok, err := f.matchMetadata(t, m), false, error(nil)
			switch {
			case a != matchMaybe:
				return a, nil
			case t.files:
				ok = hasFiles(sum.Root, 0)
			case t.file != nil:
				ok = hasFileNamed(sum.Root, t.file, 0)
			case t.me:
				ok = h.isUser(&sum.Header, t.field)
			case t.field != "":
				ok, err = sum.MatchHeader(src, t.field, t.text)
			case !deep:
				return matchMaybe, nil
			default:
				ok, err = sum.MatchText(src, t.text)
			}
			return matchIf(ok), err
		})
	}
	if errors.Is(err, covey.NotFound) { // another program has just deleted it
		return false, nil
	}
	return a == matchYes, err
}

// hasFileNamed reports whether a message has a file with a text in its name, as far as hasFiles looks.
func hasFileNamed(p *message.Part, name *message.Needle, depth int) bool {
	if len(p.Parts) == 0 {
		return isFile(p) && name.In(p.FileName())
	}
	return depth < maxAttachmentDepth && slices.ContainsFunc(p.Parts, func(c *message.Part) bool { return hasFileNamed(c, name, depth+1) })
}

// isUser reports whether a field of a header with addresses has one of the user.
func (h *searcher) isUser(header *message.Envelope, field string) bool {
	if h.ownAddresses == nil {
		h.ownAddresses = map[covey.Address]bool{h.v.account.Address.Key(): true}
		for _, a := range h.v.composer().aliases() {
			h.ownAddresses[a.Key()] = true
		}
	}
	list := map[string][]message.Address{"from": header.From, "to": header.To, "cc": header.Cc, "bcc": header.Bcc}[field]
	return slices.ContainsFunc(list, func(a message.Address) bool {
		is, err := covey.ParseAddress(a.Mailbox + "@" + a.Host)
		if err != nil {
			return false
		}
		base, _ := is.Base()
		return h.ownAddresses[is.Key()] || h.ownAddresses[base.Key()]
	})
}

// sourceOf opens the bytes of a message when they are needed. It is for one goroutine at a time: all
// parts share a reader, because each reader has a buffer of storage.ChunkSize.
func sourceOf(ctx context.Context, view *mailbox.View, m *storage.Message) message.Source {
	var content *mailbox.Content
	return message.Source{Prefix: len(m.Prefix), Open: func() (io.ReaderAt, error) {
		if content == nil {
			c, err := view.Content(ctx, m)
			if err != nil {
				return nil, err
			}
			content = c
		}
		return content, nil
	}}
}

func containsUID(list []storage.UIDRange, uid covey.UID) bool {
	_, ok := slices.BinarySearchFunc(list, uid, func(r storage.UIDRange, uid covey.UID) int {
		switch {
		case r.Last < uid:
			return -1
		case r.First > uid:
			return 1
		}
		return 0
	})
	return ok
}
