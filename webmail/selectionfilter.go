package webmail

import (
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// AllValue returns the form value that selects every row of a folder's list: the highest UID, the filter,
// and threadPrefix if the filtered rows are conversations, as in "120 unread t". The filter is not a field of
// its own, because an earlier version would ignore that and act on the whole folder. It rejects this value.
func (p listPage) AllValue() string {
	words := []string{decimal(p.LastUID)}
	if p.Options.Filter == allMessages {
		return words[0]
	}
	words = append(words, string(p.Options.Filter))
	if !p.Flat {
		words = append(words, threadPrefix)
	}
	return strings.Join(words, " ")
}

// allRows returns the messages of a folder that a value from AllValue selects.
func (s *selection) allRows(view *mailbox.View, box, value string) ([]storage.UIDRange, error) {
	lastUID, rest, isFiltered := strings.Cut(value, " ")
	existing, err := uidsUpTo(view, box, lastUID)
	if err != nil || !isFiltered {
		return existing, err
	}
	name, grouped := strings.CutSuffix(rest, " "+threadPrefix)
	filter := listFilter(name)
	if filter == allMessages || !slices.Contains(listFilters, filter) {
		return nil, covey.Errorf(covey.Invalid, "unknown filter")
	}
	folder, err := newFolderView(s.v, view)
	if err != nil {
		return nil, err
	}
	list := newSortedList(folder, listOptions{Filter: filter}, s.v.s.bulkSearchTimeout)
	matches, err := list.matching(existing)
	switch {
	case err != nil:
		return nil, err
	case list.partial:
		return nil, covey.Errorf(covey.Unavailable, "finding the selected messages timed out")
	case !grouped:
		return matches, nil
	}
	return s.withConversations(view, matches, existing)
}

// withConversations adds to matches the messages of their conversations that are among the existing ones.
// It reads the folder instead of each conversation, because there may be thousands of matches.
func (s *selection) withConversations(view *mailbox.View, matches, existing []storage.UIDRange) ([]storage.UIDRange, error) {
	if err := s.v.reserve(sortedListMemory * int64(uidset.Count(matches))); err != nil {
		return nil, err
	}
	ctx := s.v.r.Context()
	selected := make(map[uint64]bool)
	err := view.Messages(ctx, storage.Query{UIDs: uidset.Only(matches), OmitPrefix: true}, func(m *storage.Message) error {
		selected[m.Conversation] = m.Conversation != 0
		return nil
	})
	if err != nil {
		return nil, err
	}
	var members []storage.UIDRange
	err = view.Messages(ctx, storage.Query{UIDs: uidset.Only(existing), OmitPrefix: true}, func(m *storage.Message) error {
		if selected[m.Conversation] {
			members = uidset.Append(members, m.UID)
		}
		return nil
	})
	return uidset.Union(matches, members), err
}
