package webmail

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/conversation"
	"github.com/covey-mail/covey/storage"
)

// maxRowMessages is how many of a conversation's newest messages are read to build its list row.
const maxRowMessages = 20

// A folderView renders the conversations of one folder for a request.
type folderView struct {
	v    *request
	view *mailbox.View
	list *conversation.List
	box  storage.Mailbox
}

// newFolderView returns a folderView that follows the user's conversation view setting.
func newFolderView(v *request, view *mailbox.View) (*folderView, error) {
	all, err := v.mailboxes()
	if err != nil {
		return nil, err
	}
	list, err := conversation.Open(v.r.Context(), view, conversation.Options{
		Account: v.mail, Folders: all, Cache: &v.s.orderCache, Flat: !v.preferences().Conversations,
	})
	return &folderView{v: v, view: view, list: list, box: view.Mailbox()}, err
}

// rows makes the rows of conversations from the messages at which they stand. more are parameters of
// their URLs.
func (s *folderView) rows(heads []storage.Message, more ...string) ([]row, error) {
	var heard []storage.Member
	talks, places := make([]*conversation.Thread, len(heads)), make([]storage.Located, len(heads))
	for i := range heads {
		t, err := s.list.Thread(&heads[i])
		if err != nil {
			return nil, err
		}
		places[i] = storage.Located{Mailbox: s.box.ID, UID: heads[i].UID}
		if talks[i] = t; len(t.Members) > 1 {
			heard = append(append(heard, t.Members[0]), rowMembers(t)...)
		}
	}
	read, err := s.loadBriefs(heard)
	if err != nil {
		return nil, err
	}
	single := make(map[storage.Located]row, len(heads))
	err = s.summaries(places, func(at storage.Located, m *storage.Message) { single[at] = rowOf(m, &s.box, more...) })
	if err != nil {
		return nil, err
	}
	rows := make([]row, 0, len(heads))
	for i, t := range talks {
		r, ok := single[places[i]]
		if !ok { // it has just been deleted
			continue
		}
		r.UIDs, r.Unread, r.Flagged = t.UIDs, t.Unread, t.Flagged
		if list := conversation.Deduplicate(s.list, rowMembers(t), read); len(list) > 1 {
			r.Count, r.More = len(t.Members)-len(rowMembers(t))+len(list), t.Truncated
			if who := s.participants(list); who != "me" { // else to whom is said already
				r.Who = who
			}
			if first := read[t.Members[0].Located]; first != nil { // later ones begin with Re:
				r.Subject = first.subject
			}
			r.Files = slices.ContainsFunc(list, func(one *brief) bool { return one.hasFiles })
		}
		rows = append(rows, r)
	}
	return rows, nil
}

// rowMembers returns the members of which a row is made.
func rowMembers(t *conversation.Thread) []storage.Member {
	return t.Members[max(0, len(t.Members)-maxRowMessages):]
}

// participants names who has a part in a conversation, in the order in which they came.
func (s *folderView) participants(list []*brief) string {
	var names []string
	for _, one := range list {
		name := s.authorName(one)
		if name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	for i := range names {
		names[i] = shortName(names[i])
	}
	if len(names) > maxRowNames { // who began it, and who came last
		names = append([]string{names[0], "…"}, names[len(names)-maxRowNames+1:]...)
	}
	return strings.ReplaceAll(strings.Join(names, ", "), ", …, ", " … ")
}

// authorName returns what the author of a message is called in a conversation.
func (s *folderView) authorName(one *brief) string {
	switch {
	case s.use(one.Mailbox) == storage.Drafts:
		return "Draft"
	case s.isFromUser(one):
		return "me"
	case len(one.From) == 0:
		return ""
	}
	return displayName(&one.From[0])
}

// shortName returns what one calls somebody with a first and a last name. Others have their whole name.
func shortName(name string) string {
	first, last, _ := strings.Cut(name, " ")
	if last == "" || strings.Contains(last, " ") || strings.ContainsAny(first, ",.@") || utf8.RuneCountInString(first) < 3 {
		return name
	}
	return first
}

// use returns the likely special use of a folder.
func (s *folderView) use(id covey.MailboxID) storage.SpecialUse { return s.list.Use(id) }

// isFromUser reports whether the user wrote a message.
func (s *folderView) isFromUser(one *brief) bool {
	from := one.From
	return s.use(one.Mailbox) == storage.Sent || len(from) > 0 && strings.EqualFold(from[0].Mailbox+"@"+from[0].Host, s.v.account.Address.String())
}
