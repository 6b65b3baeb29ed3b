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
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/textindex"
	"github.com/covey-mail/covey/storage"
)

const (
	searchBatch = 64        // messages that are looked at between two looks at the clock
	mostFound   = 2_000_000 // messages that a search orders by time

	candidateMemory = 40 // bytes, including the copy that is made when the list grows
)

// A candidate is a message that may be what is looked for.
type candidate struct {
	box  int32 // index of its folder
	uid  covey.UID
	date int64 // Unix seconds
	sure bool  // it is what is looked for
}

// order has the newest first. No two candidates are equal.
func (c candidate) order(d candidate) int {
	return cmp.Or(cmp.Compare(d.date, c.date), cmp.Compare(c.box, d.box), cmp.Compare(d.uid, c.uid))
}

// A hunt is one search. The folders' names are in alphabetical order, so that a later page finds
// the same order.
type hunt struct {
	v       *visit
	ctx     context.Context
	query   *term                                  // nil: nothing is looked for
	among   map[covey.MailboxID][]storage.UIDRange // where it is looked for; nil: everywhere
	folders []*searched
	list    []candidate // in their order
	held    int64       // bytes of memory for list and the batch that is being read

	own map[covey.Address]bool // addresses of the user, as covey.Address.Key has them; nil: not asked for yet
}

// A searched is a folder in which something is looked for.
type searched struct {
	view  *mailbox.View
	box   storage.Mailbox
	texts map[*term]textAnswer // for each text that is looked for
}

// A textAnswer is what the index says of a text, for one folder.
type textAnswer struct{ sure, perhaps []storage.UIDRange }

// newHunt begins a search for what somebody has typed. It must be closed, but not after an error.
func (v *visit) newHunt(text string) (*hunt, error) {
	q, err := parseQuery(text, v.s.cfg.Now().In(v.looks().zone))
	return &hunt{v: v, ctx: v.r.Context(), query: q}, err
}

func (h *hunt) close() {
	for _, f := range h.folders {
		f.view.Close()
	}
}

// gather finds the messages that may be meant, by what needs no reading.
func (h *hunt) gather() error {
	all, err := h.v.boxes()
	if err != nil {
		return err
	}
	if name := h.query.missing(all); name != "" {
		return problem{Status: http.StatusNotFound, Text: "There is no folder “" + clean(name, maxQuery) + "”."}
	}
	deleted := nameFor(all, storage.Trash) + "/"
	for i := range all {
		f := &all[i]
		if !f.Exists || f.NoSelect || f.ID == 0 || !h.wants(&f.Mailbox, isAside(&f.Mailbox) || strings.HasPrefix(f.Name, deleted)) {
			continue
		}
		view, err := h.v.mail.Open(h.ctx, f.Name)
		if err != nil {
			return err
		}
		h.folders = append(h.folders, &searched{view: view, box: view.Mailbox(), texts: make(map[*term]textAnswer)})
		if err := h.gatherFrom(int32(len(h.folders) - 1)); err != nil {
			return err
		}
	}
	slices.SortFunc(h.list, candidate.order)
	return nil
}

// wants reports whether to look into a folder. Into one that is aside, as Spam and Trash are, it does if
// the search names it.
func (h *hunt) wants(box *storage.Mailbox, aside bool) bool {
	a, _ := h.query.tell(func(t *term) (answer, error) {
		if t.all {
			return yes, nil
		}
		if t.folder == "" {
			return perhaps, nil
		}
		return answerOf(isCalled(box, t.folder)), nil
	})
	return a != no && (!aside || h.query.names(box))
}

func (h *hunt) gatherFrom(box int32) error {
	f := h.folders[box]
	uids := []storage.UIDRange{{First: 1, Last: 1<<32 - 1}}
	if h.among != nil {
		uids = h.among[f.box.ID]
	}
	uids, err := f.consult(h.ctx, h.query, f.view.Within(uids))
	if err != nil || len(uids) == 0 {
		return err
	}
	return f.view.Messages(h.ctx, storage.Query{UIDs: uids}, func(m *storage.Message) error {
		a, _ := h.query.tell(func(t *term) (answer, error) { return f.known(t, m), nil })
		if a == no {
			return nil
		}
		if len(h.list) == mostFound {
			return problem{Status: http.StatusTooManyRequests, Text: "These are too many messages for a search. Name a folder, such as in:Sent."}
		}
		if len(h.list) == cap(h.list) {
			if err := h.v.reserve(candidateMemory * int64(len(h.list))); err != nil {
				return err
			}
		}
		h.list = append(h.list, candidate{box, m.UID, m.Date.Unix(), a == yes})
		return nil
	})
}

// consult asks the index for each text that is looked for, and returns which of some messages may be
// meant.
func (f *searched) consult(ctx context.Context, t *term, uids []storage.UIDRange) ([]storage.UIDRange, error) {
	var some []storage.UIDRange
	for _, p := range t.parts {
		found, err := f.consult(ctx, p, uids)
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
		return sorted(some), nil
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
	a := textAnswer{found.Sure, sorted(slices.Concat(found.Check, found.Rest))}
	if t.field != "" { // it may be in another field
		a = textAnswer{perhaps: sorted(slices.Concat(a.sure, a.perhaps))}
	}
	f.texts[t] = a
	return sorted(slices.Concat(a.sure, a.perhaps)), nil
}

// known answers for a word by what is known of a message without its summary.
func (f *searched) known(t *term, m *storage.Message) answer {
	switch {
	case t.all:
		return yes
	case t.folder != "":
		return answerOf(isCalled(&f.box, t.folder))
	case t.test != nil:
		return answerOf(t.test(m))
	case t.text == nil || within(f.texts[t].perhaps, m.UID):
		return perhaps
	}
	return answerOf(within(f.texts[t].sure, m.UID))
}

// enter waits until the search may read: others need the disk, too.
func (h *hunt) enter() (leave func(), err error) {
	select {
	case h.v.s.hunts <- struct{}{}:
		return func() { <-h.v.s.hunts }, nil
	case <-h.ctx.Done():
		return nil, h.ctx.Err()
	}
}

// find calls fn for those of some candidates that are what is looked for, in their order, until it returns
// false or time is up. It returns how many candidates it has looked at: one at least, if there is one.
// Messages have their summaries if fn needs them; else they may have nothing.
func (h *hunt) find(list []candidate, end time.Time, whole bool, fn func(candidate, *storage.Message) bool) (int, error) {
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
func (h *hunt) read(batch []candidate, whole bool) ([]*storage.Message, error) {
	found, nothing := make([]*storage.Message, len(batch)), new(storage.Message)
	uids, at := make(map[int32][]storage.UIDRange), make(map[candidate]int)
	for i, c := range batch {
		if c.sure && !whole {
			found[i] = nothing
			continue
		}
		uids[c.box] = append(uids[c.box], storage.UIDRange{First: c.uid, Last: c.uid})
		at[candidate{box: c.box, uid: c.uid}] = i
	}
	h.held = candidateMemory * int64(len(h.list))
	for box, list := range uids {
		f := h.folders[box]
		err := f.view.Messages(h.ctx, storage.Query{UIDs: sorted(list), Summary: true}, func(m *storage.Message) error {
			i := at[candidate{box: box, uid: m.UID}]
			h.held += int64(len(m.Summary))
			ok, err := batch[i].sure, h.v.reserve(h.held)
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
func (h *hunt) matches(f *searched, m *storage.Message) (bool, error) {
	sum, err := message.Decode(m.Summary)
	if err != nil {
		return false, nil // it cannot be told
	}
	if err := h.v.reserve(h.held + structureMemory(sum, len(m.Summary))); err != nil {
		return false, err
	}
	src, a := sourceOf(h.ctx, f.view, m), perhaps
	for _, deep := range []bool{false, true} { // its text is read if nothing else tells
		if err != nil || a != perhaps {
			break
		}
		a, err = h.query.tell(func(t *term) (answer, error) {
			a, ok, err := f.known(t, m), false, error(nil)
			switch {
			case a != perhaps:
				return a, nil
			case t.files:
				ok = hasFiles(sum.Root, 0)
			case t.file != nil:
				ok = hasFileOf(sum.Root, t.file, 0)
			case t.me:
				ok = h.isUser(&sum.Header, t.field)
			case t.field != "":
				ok, err = sum.MatchHeader(src, t.field, t.text)
			case !deep:
				return perhaps, nil
			default:
				ok, err = sum.MatchText(src, t.text)
			}
			return answerOf(ok), err
		})
	}
	if errors.Is(err, covey.NotFound) { // another program has just deleted it
		return false, nil
	}
	return a == yes, err
}

// hasFileOf reports whether a message has a file with a text in its name, as far as hasFiles looks.
func hasFileOf(p *message.Part, name *message.Needle, depth int) bool {
	if len(p.Parts) == 0 {
		return isFile(p) && name.In(p.FileName())
	}
	return depth < maxLook && slices.ContainsFunc(p.Parts, func(c *message.Part) bool { return hasFileOf(c, name, depth+1) })
}

// isUser reports whether a field of a header with addresses has one of the user.
func (h *hunt) isUser(header *message.Envelope, field string) bool {
	if h.own == nil {
		h.own = map[covey.Address]bool{h.v.account.Address.Key(): true}
		for _, a := range h.v.aliases() {
			h.own[a.Key()] = true
		}
	}
	list := map[string][]message.Address{"from": header.From, "to": header.To, "cc": header.Cc, "bcc": header.Bcc}[field]
	return slices.ContainsFunc(list, func(a message.Address) bool {
		is, err := covey.ParseAddress(a.Mailbox + "@" + a.Host)
		if err != nil {
			return false
		}
		base, _ := is.Base()
		return h.own[is.Key()] || h.own[base.Key()]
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

func within(list []storage.UIDRange, uid covey.UID) bool {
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
