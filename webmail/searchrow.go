package webmail

import (
	"cmp"
	"html/template"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/internal/visible"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/webmail/highlight"
)

// Limits on reading message bodies to show the matching passage. Beyond them, a row has its usual
// preview.
const (
	passageTimeout = 500 * time.Millisecond // per page
	maxPassageText = 64 << 10               // bytes per message, after decoding
)

// highlights holds the search terms to mark, by where they apply.
type highlights struct{ anywhere, from, to, subject highlight.Terms }

// add records a term for a header field, or for the whole message if field is not one.
func (h *highlights) add(field string, term *message.Needle) {
	list := &h.anywhere
	switch field {
	case "from":
		list = &h.from
	case "to", "cc", "bcc":
		list = &h.to
	case "subject":
		list = &h.subject
	}
	*list = append(*list, term)
}

// markedText holds the texts of a row with their matches highlighted. Those without a match are empty.
type markedText struct{ Names, Subject, Preview template.HTML }

// A resultRows builds the rows of one page of search results.
type resultRows struct {
	v       *request
	search  *search.Search
	terms   highlights
	folders map[int32]*folderView // cache, by index into search.Views
	reading time.Duration         // time spent on passages so far
}

// row returns the row for a result, and adds params to its URL. The second result is false if the
// message has just been deleted.
func (b *resultRows) row(c search.Candidate, params ...string) (row, bool, error) {
	view := b.search.Views[c.Folder]
	box := view.Mailbox()
	var m *storage.Message
	err := view.Summaries(b.v.r.Context(), []storage.Located{{Mailbox: box.ID, UID: c.UID}}, func(_ storage.Located, found *storage.Message) error {
		m = found
		return nil
	})
	if m == nil || err != nil {
		return row{}, false, err
	}
	if b.folders[c.Folder] == nil {
		if b.folders[c.Folder], err = newFolderView(b.v, view); err != nil {
			return row{}, false, err
		}
	}
	rows, err := b.folders[c.Folder].rows([]storage.Message{*m}, params...)
	if len(rows) == 0 || err != nil {
		return row{}, false, err
	}
	r := rows[0]
	r.Box, r.Badge, r.Selection = uint64(box.ID), labelOf(b.v.lang, box.Name), folderUIDsText(uint64(box.ID), r.UIDs)
	if err := b.spanFolders(&r, c); err != nil {
		return row{}, false, err
	}
	b.folders[c.Folder].correctEnvelope(m)
	b.highlight(&r, view, m)
	return r, true, nil
}

// highlight marks the search terms in the row for the matching message m.
func (b *resultRows) highlight(r *row, view *mailbox.View, m *storage.Message) {
	box := view.Mailbox()
	match, names := rowOf(b.v.lang, m, &box), b.terms.from
	if use := mailbox.LikelyUse(&box); r.Names == match.Names && (use == storage.Sent || use == storage.Drafts) {
		names = b.terms.to
	}
	// A conversation's row abbreviates names and has the first subject, which may hide the match.
	r.Names, r.Marked.Names = firstMarked(slices.Concat(names, b.terms.anywhere), r.Names, match.Names)
	r.Subject, r.Marked.Subject = firstMarked(slices.Concat(b.terms.subject, b.terms.anywhere), r.Subject, match.Subject)
	if hidden := b.terms.anywhere.Missing(r.Names, r.Subject); len(hidden) > 0 {
		passage := hidden.Passage(r.Preview)
		if passage == "" {
			passage = b.passage(view, m, hidden)
		}
		r.Preview = cmp.Or(passage, r.Preview)
	}
	r.Marked.Preview = b.terms.anywhere.HTML(r.Preview)
}

// firstMarked returns the first text that contains a term, and its HTML. The default is texts[0].
func firstMarked(terms highlight.Terms, texts ...string) (string, template.HTML) {
	for _, text := range texts {
		if marked := terms.HTML(text); marked != "" {
			return text, marked
		}
	}
	return texts[0], ""
}

// spanFolders extends a conversation's row to all searched folders. The row is labeled with the Inbox
// if the conversation is there, and with Sent only if it is nowhere else.
func (b *resultRows) spanFolders(r *row, c search.Candidate) error {
	members, err := b.search.Members(c)
	if len(members) == 0 || err != nil {
		return err
	}
	r.Selection = membersText(members)
	r.Unread = slices.ContainsFunc(members, func(m storage.Member) bool { return m.Flags&covey.Seen == 0 })
	r.Flagged = slices.ContainsFunc(members, func(m storage.Member) bool { return m.Flags&covey.Flagged != 0 })
	list := b.folders[c.Folder].list
	var home *mailbox.Folder
	for _, m := range withoutReplies(members, func(m storage.Member) bool { return list.Use(m.Mailbox) == storage.Sent }) {
		if home == nil || home.Name != storage.Inbox {
			home = list.Folder(m.Mailbox)
		}
	}
	if home != nil {
		r.Badge, r.use = labelOf(b.v.lang, home.Name), useNames[mailbox.UseOf(&home.Mailbox)]
	}
	return nil
}

// membersText encodes a conversation as the value of a result's checkbox: one word for each folder,
// such as "12:3,5-9 14:t80". See selectionText.
func membersText(members []storage.Member) string {
	uids := make(map[covey.MailboxID][]storage.UIDRange)
	for _, m := range members {
		uids[m.Mailbox] = uidset.Append(uids[m.Mailbox], m.UID)
	}
	var words []string
	for box, list := range uids {
		list = uidset.Normalize(list)
		text := rangesText(list)
		if len(list) > max(1, maxRanges/pageRows/len(uids)) {
			text = threadPrefix + decimal(list[len(list)-1].Last)
		}
		words = append(words, decimal(box)+":"+text)
	}
	slices.Sort(words)
	return strings.Join(words, " ")
}

// passage returns the text around the first of the terms in a message, or "" if none is found within
// the limits. The row can be shown without it, so errors are only logged.
func (b *resultRows) passage(view *mailbox.View, m *storage.Message, terms highlight.Terms) string {
	sum, err := message.DecodeBrief(m.Summary)
	if err != nil {
		return ""
	}
	if sum.Root == nil || b.reading > passageTimeout {
		return ""
	}
	start := time.Now()
	defer func() { b.reading += time.Since(start) }()
	passage := ""
	left := int64(maxPassageText)
	_, err = visible.EachText(sum, view.Source(b.v.r.Context(), m), func(r io.Reader) (bool, error) {
		text, err := io.ReadAll(io.LimitReader(r, left))
		left -= int64(len(text))
		passage = terms.Passage(strings.Join(strings.Fields(string(text)), " "))
		return passage != "" || left == 0, err
	})
	if err != nil {
		b.v.s.log.Debug("cannot read the matching passage", "err", err)
	}
	return textclean.Line(passage, len(passage))
}
