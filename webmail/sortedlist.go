package webmail

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// sortedListMemory is the bytes per message for sorting a folder: a match, a row, and a map or index entry.
const sortedListMemory = 128

// A sortedList is a folder's list with listOptions other than the default. It is built for each request
// from the messages' flags and sizes, and from a listIndex.
type sortedList struct {
	*folderView
	options listOptions
	indexer indexer
	entries []sortedRow
	partial bool // older messages are left out, because they are not in the index
}

// A sortedRow is a message, or the matching messages of a conversation.
type sortedRow struct {
	newest, oldest covey.UID // the row shows the newest, and its names start with the author of the oldest
	conversation   uint64    // 0 for a single message
	size           int64
}

// newSortedList returns an empty list, which reads summaries for at most the given time.
func newSortedList(s *folderView, o listOptions, timeout time.Duration) *sortedList {
	return &sortedList{folderView: s, options: o, indexer: indexer{s.v, s.view, time.Now().Add(timeout)}}
}

// fill finds and sorts the rows. It includes the open message, if that is not 0, because reading a
// message must not remove it from the list of unread mail that it was opened from.
func (l *sortedList) fill(open covey.UID) error {
	uids, err := l.matching(uidset.From(1))
	if err != nil {
		return err
	}
	if open != 0 {
		uids = uidset.Union(uids, l.view.Within([]storage.UIDRange{{First: open, Last: open}}))
	}
	var names listIndex
	if l.options.Order == bySender {
		kind := senderIndex
		if namesRecipients(&l.box) {
			kind = recipientIndex
		}
		if names, uids, err = l.lookUp(kind, uids); err != nil {
			return err
		}
	}
	if err := l.group(uids); err != nil {
		return err
	}
	switch l.options.Order { // rows that compare equal stay newest first
	case oldestFirst:
		slices.Reverse(l.entries)
	case largestFirst:
		slices.SortStableFunc(l.entries, func(a, b sortedRow) int { return cmp.Compare(b.size, a.size) })
	case bySender:
		l.sortByName(names)
	}
	return nil
}

// namesRecipients reports whether the rows of a folder show the recipients instead of the sender.
func namesRecipients(box *storage.Mailbox) bool {
	use := mailbox.LikelyUse(box)
	return use == storage.Sent || use == storage.Drafts
}

// matching returns those of the messages that pass the filter.
func (l *sortedList) matching(uids []storage.UIDRange) (matches []storage.UIDRange, err error) {
	uids = l.view.Within(uids)
	switch l.options.Filter {
	case onlyUnread:
		return l.view.FindFlags(l.v.r.Context(), uids, func(f covey.SystemFlags) bool { return f&covey.Seen == 0 })
	case onlyStarred:
		return l.view.FindFlags(l.v.r.Context(), uids, func(f covey.SystemFlags) bool { return f&covey.Flagged != 0 })
	case onlyAttachments:
		_, matches, err = l.lookUp(attachmentIndex, uids)
		return matches, err
	}
	return uids, nil
}

// lookUp returns an index, and those of the messages that match according to it.
func (l *sortedList) lookUp(kind indexKind, uids []storage.UIDRange) (index listIndex, matches []storage.UIDRange, err error) {
	if index, err = l.indexer.index(kind, uids); err != nil {
		return nil, nil, err
	}
	unknown := uidset.Count(uids)
	for _, e := range index {
		if !uidset.Contains(uids, e.uid) {
			continue
		}
		unknown--
		if e.matches {
			matches = uidset.Append(matches, e.uid)
		}
	}
	l.partial = l.partial || unknown > 0
	return index, matches, nil
}

// group sets the rows for some messages, in the order of the folder's ordinary list.
func (l *sortedList) group(uids []storage.UIDRange) error {
	if err := l.v.reserve(sortedListMemory * int64(uidset.Count(uids))); err != nil {
		return err
	}
	messages := make([]sortedRow, 0, uidset.Count(uids))
	err := l.view.Messages(l.v.r.Context(), storage.Query{UIDs: uidset.Only(uids), OmitPrefix: true}, func(m *storage.Message) error {
		messages = append(messages, sortedRow{newest: m.UID, oldest: m.UID, conversation: m.Conversation, size: m.Size})
		return nil
	})
	if err != nil {
		return err
	}
	l.entries = make([]sortedRow, 0, len(messages))
	rowOf := make(map[uint64]int) // by conversation
	for position := l.list.Len(); position > 0; position-- {
		i, ok := slices.BinarySearchFunc(messages, l.list.UID(position), func(m sortedRow, uid covey.UID) int { return cmp.Compare(m.newest, uid) })
		if !ok {
			continue
		}
		m := messages[i]
		if row, ok := rowOf[m.conversation]; ok {
			l.entries[row].oldest = m.oldest
			l.entries[row].size += m.size
			continue
		}
		if m.conversation != 0 && !l.list.Flat() {
			rowOf[m.conversation] = len(l.entries)
		}
		l.entries = append(l.entries, m)
	}
	return nil
}

// sortByName sorts positions instead of rows, so that each name is looked up only once.
func (l *sortedList) sortByName(names listIndex) {
	type named struct {
		name nameKey
		row  int32
	}
	order := make([]named, len(l.entries))
	for i, r := range l.entries {
		e, _ := names.find(r.oldest)
		order[i] = named{e.name, int32(i)}
	}
	slices.SortFunc(order, func(a, b named) int { return cmp.Or(bytes.Compare(a.name[:], b.name[:]), cmp.Compare(a.row, b.row)) })
	sorted := make([]sortedRow, len(order))
	for i, o := range order {
		sorted[i] = l.entries[o.row]
	}
	l.entries = sorted
}

// find returns the index of the row that includes an open message, or -1.
func (l *sortedList) find(m *storage.Message) int {
	grouped := m.Conversation != 0 && !l.list.Flat()
	return slices.IndexFunc(l.entries, func(r sortedRow) bool { return r.newest == m.UID || grouped && r.conversation == m.Conversation })
}

// pageURL returns the URL of the page that includes the row with the given index.
func (l *sortedList) pageURL(row int, open covey.UID) string {
	if l.options.Filter == allMessages {
		open = 0 // it is listed anyway
	}
	return l.options.listURL(l.box.Name, "from", strconv.Itoa(row/pageRows*pageRows), "open", decimal(open))
}

// page returns the page that includes the row with the given index, or the last page. The open message
// is the one that was passed to fill.
func (l *sortedList) page(row int, open covey.UID) (*listPage, error) {
	first := max(0, min(row, len(l.entries)-1)) / pageRows * pageRows
	end := min(first+pageRows, len(l.entries))
	page := l.emptyPage(l.pageURL(first, open))
	page.Options, page.Partial = l.options, l.partial
	page.First, page.Last, page.Total = uint32(first+1), uint32(end), uint32(len(l.entries))
	if first > 0 {
		page.Newer = l.pageURL(first-1, open)
	}
	if end < len(l.entries) {
		page.Older = l.pageURL(end, open)
	}
	if err := l.addRows(page, l.entries[first:end]); err != nil {
		return nil, err
	}
	return page, l.annotate(page)
}

func (l *sortedList) addRows(page *listPage, entries []sortedRow) error {
	var uids []storage.UIDRange
	indexOf := make(map[covey.UID]int)
	for i, e := range entries {
		uids = uidset.Append(uids, e.newest)
		indexOf[e.newest] = i
	}
	var heads []storage.Message
	err := l.view.Messages(l.v.r.Context(), storage.Query{UIDs: uidset.Only(uidset.Normalize(uids)), OmitPrefix: true}, func(m *storage.Message) error {
		heads = append(heads, *m)
		return nil
	})
	if err != nil {
		return err
	}
	slices.SortFunc(heads, func(a, b storage.Message) int { return cmp.Compare(indexOf[a.UID], indexOf[b.UID]) })
	if page.Rows, err = l.rows(heads, l.options.params()...); err != nil {
		return err
	}
	for i := range page.Rows {
		r := &page.Rows[i]
		if l.options.Order == largestFirst {
			r.Badge = l.v.lang.Size(entries[indexOf[r.UID]].size)
		}
		if l.use(l.box.ID) == storage.Drafts {
			r.URL = href("/write", "draft", decimal(r.UID), "next", page.Here)
		}
	}
	return nil
}

// sortedPage returns the page that starts at the row in the parameter "from". The parameter "open" is the
// message in the reading pane, which stays listed through live updates.
func sortedPage(s *folderView, o listOptions) (*listPage, error) {
	open, err := s.v.uidParam("open")
	if err != nil {
		return nil, err
	}
	l := newSortedList(s, o, searchTimeout)
	if err := l.fill(open); err != nil {
		return nil, err
	}
	from, _ := strconv.Atoi(s.v.r.FormValue("from")) // anything else means the first page
	return l.page(from, open)
}

// linkSorted connects the page of a message with the sorted list that it was opened from. It sets the
// links to that list and to the adjacent rows, and the list next to the reading pane.
func linkSorted(s *folderView, m *storage.Message, page *messagePage) error {
	l := newSortedList(s, listOptionsOf(s.v), searchTimeout)
	if err := l.fill(m.UID); err != nil {
		return err
	}
	row := l.find(m)
	page.Back, page.Newer, page.Older = l.pageURL(max(row, 0), 0), "", ""
	if row >= 0 {
		page.Back += "#m" + decimal(l.entries[row].newest)
	}
	if row > 0 {
		page.Newer = messageURL(l.box.Name, l.entries[row-1].newest, l.options.params()...)
	}
	if row >= 0 && row+1 < len(l.entries) {
		page.Older = messageURL(l.box.Name, l.entries[row+1].newest, l.options.params()...)
	}
	if !s.v.preferences().Pane {
		return nil
	}
	var err error
	page.List, err = l.page(row, m.UID)
	return err
}
