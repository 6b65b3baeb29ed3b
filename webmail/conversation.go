package webmail

import (
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

const (
	maxPageMessages = 100  // messages of a conversation that one page shows
	maxRowMessages  = 20   // of which its row in a list is made
	maxScanned      = 1000 // messages of a folder among which a page looks for its conversations
	minScanBatch    = 16   // messages that are read at a time, at least
)

// A folderView is a folder as a list of conversations, or of single messages. A conversation stands at its
// newest message in the folder. Whether a message is that one is told by an index, so a page costs the
// same wherever it is, and nothing is on two pages.
type folderView struct {
	v      *request
	view   *mailbox.View
	list   *listing // of the view
	box    storage.Mailbox
	single bool // messages stand by themselves

	folders map[covey.MailboxID]*mailbox.Folder // of the account
	threads map[uint64]*thread                  // by the conversation's id
}

// A thread is a conversation as a folder shows it, or a message by itself.
type thread struct {
	head      covey.UID          // its newest message in the folder, in the Trash that which was deleted last
	uids      []storage.UIDRange // all its messages in the folder
	unread    bool               // one of those is
	flagged   bool               // as is one of those
	members   []storage.Member   // its newest messages in all folders that count, in the order of their arrival
	truncated bool               // there are older ones
}

// newFolderView returns the folder of a view as this browser's user wants to see it.
func (v *request) newFolderView(view *mailbox.View) (*folderView, error) {
	all, err := v.mailboxes()
	if err != nil {
		return nil, err
	}
	list, err := v.listing(view)
	if err != nil {
		return nil, err
	}
	s := &folderView{v: v, view: view, list: list, box: view.Mailbox(), folders: make(map[covey.MailboxID]*mailbox.Folder), threads: make(map[uint64]*thread)}
	s.single = !v.preferences().Conversations || useOf(&s.box) == storage.Drafts
	for i := range all {
		s.folders[all[i].ID] = &all[i]
	}
	return s, nil
}

// includesFolder reports whether messages of a folder belong to conversations. What is in the Trash or in Spam
// does there alone, and nothing else with it.
func (s *folderView) includesFolder(id covey.MailboxID) bool {
	f := s.folders[id]
	return id == s.box.ID || f != nil && !isTrashOrSpam(&f.Mailbox) && !isTrashOrSpam(&s.box)
}

func isTrashOrSpam(box *storage.Mailbox) bool {
	use := guessUse(box)
	return use == storage.Trash || use == storage.Junk
}

// threadOf returns what a message of the folder belongs to.
func (s *folderView) threadOf(m *storage.Message) (*thread, error) {
	alone := []storage.Member{{Located: storage.Located{Mailbox: s.box.ID, UID: m.UID}, Flags: m.Flags.System}}
	if s.single || m.Conversation == 0 {
		return s.buildThread(alone), nil
	}
	if t := s.threads[m.Conversation]; t != nil {
		return t, nil
	}
	list, err := s.view.Members(m.Conversation, math.MaxInt32)
	if err != nil {
		return nil, err
	}
	t := s.buildThread(list)
	if older := len(t.members) - maxPageMessages; older > 0 {
		t.members, t.truncated = slices.Clone(t.members[older:]), true
	}
	if t.head == 0 { // it has just gone
		t = s.buildThread(alone)
	}
	s.threads[m.Conversation] = t
	return t, nil
}

// allMembers returns the members of the conversation t of a message, including the older ones.
func (s *folderView) allMembers(m *storage.Message, t *thread) ([]storage.Member, error) {
	if !t.truncated {
		return t.members, nil
	}
	list, err := s.view.Members(m.Conversation, math.MaxInt32)
	return s.buildThread(list).members, err
}

// buildThread makes a conversation of its messages. It takes over list.
func (s *folderView) buildThread(list []storage.Member) *thread {
	t, last, trash := &thread{members: list[:0]}, s.view.LastUID(), useOf(&s.box) == storage.Trash
	for _, m := range list {
		if m.Mailbox == s.box.ID && m.UID > last || !s.includesFolder(m.Mailbox) { // one that came after the view is for the next page
			continue
		}
		t.members = append(t.members, m)
		if m.Mailbox == s.box.ID {
			if t.uids = append(t.uids, storage.UIDRange{First: m.UID, Last: m.UID}); !trash || m.UID > t.head { // as they are listed
				t.head = m.UID
			}
			t.unread = t.unread || m.Flags&covey.Seen == 0
			t.flagged = t.flagged || m.Flags&covey.Flagged != 0
		}
	}
	t.uids = mergeRanges(t.uids)
	return t
}

// scan looks for conversations from the message at a place on: older ones, or newer ones. It returns the
// messages at which at most most of them stand, and the place of the last message that it looked at, 0 if
// there was none.
func (s *folderView) scan(from uint32, newer bool, limit int) (heads []storage.Message, last uint32, err error) {
	for left := maxScanned; left > 0 && from > 0 && from <= s.list.len(); {
		step := uint32(max(limit-len(heads), minScanBatch))
		if s.single {
			step = uint32(limit - len(heads))
		}
		first, end := from-min(from-1, step-1), from
		if newer {
			first, end = from, from+step-1
		}
		some, err := s.list.messages(s.v.r.Context(), first, end)
		if err != nil {
			return nil, 0, err
		}
		if !newer {
			slices.Reverse(some)
		}
		for i := range some {
			t, err := s.threadOf(&some[i].Message)
			if err != nil {
				return nil, 0, err
			}
			if last = some[i].position; t.head != some[i].UID {
				continue
			}
			if heads = append(heads, some[i].Message); len(heads) == limit {
				return heads, last, nil
			}
		}
		left -= int(step)
		last, from = first, first-1
		if newer {
			last, from = min(end, s.list.len()), end+1
		}
	}
	return heads, last, nil
}

// deduplicate returns members as they were read, each message once: who writes to a list, or to himself, has
// a copy of it in Sent. The one in this folder is preferred. Some devices give all messages the same id, and
// anybody can take that of another message.
func (s *folderView) deduplicate(members []storage.Member, read map[storage.Located]*brief) (list []*brief) {
	for _, m := range members {
		one := read[m.Located]
		if one == nil {
			continue
		}
		same := slices.IndexFunc(list, func(have *brief) bool { return s.isDuplicate(have, one) })
		switch {
		case same < 0:
			list = append(list, one)
		case list[same].Mailbox != s.box.ID:
			list[same] = one
		}
	}
	return list
}

// isDuplicate reports whether two messages are one. Lists put themselves in the place of who has written, and has a
// copy in Sent.
func (s *folderView) isDuplicate(a, b *brief) bool {
	if a.id == "" || a.id != b.id {
		return false
	}
	from := func(one *brief) (m message.Address) {
		if len(one.from) > 0 {
			m.Mailbox, m.Host = one.from[0].Mailbox, one.from[0].Host
		}
		return m
	}
	return s.use(a.Mailbox) == storage.Sent || s.use(b.Mailbox) == storage.Sent || a.date != "" && a.date == b.date && from(a) == from(b)
}

// rows makes the rows of conversations from the messages at which they stand. more are parameters of
// their URLs.
func (s *folderView) rows(heads []storage.Message, more ...string) ([]row, error) {
	var heard []storage.Member
	talks, places := make([]*thread, len(heads)), make([]storage.Located, len(heads))
	for i := range heads {
		t, err := s.threadOf(&heads[i])
		if err != nil {
			return nil, err
		}
		places[i] = storage.Located{Mailbox: s.box.ID, UID: heads[i].UID}
		if talks[i] = t; len(t.members) > 1 {
			heard = append(append(heard, t.members[0]), t.latest()...)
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
		r.UIDs, r.Unread, r.Flagged = t.uids, t.unread, t.flagged
		if list := s.deduplicate(t.latest(), read); len(list) > 1 {
			r.Count, r.More = len(t.members)-len(t.latest())+len(list), t.truncated
			if who := s.participants(list); who != "me" { // else to whom is said already
				r.Who = who
			}
			if first := read[t.members[0].Located]; first != nil { // later ones begin with Re:
				r.Subject = first.subject
			}
			r.Files = slices.ContainsFunc(list, func(one *brief) bool { return one.hasFiles })
		}
		rows = append(rows, r)
	}
	return rows, nil
}

// latest returns the members of which a row is made.
func (t *thread) latest() []storage.Member { return t.members[max(0, len(t.members)-maxRowMessages):] }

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
	case len(one.from) == 0:
		return ""
	}
	return displayName(&one.from[0])
}

// shortName returns what one calls somebody with a first and a last name. Others have their whole name.
func shortName(name string) string {
	first, last, _ := strings.Cut(name, " ")
	if last == "" || strings.Contains(last, " ") || strings.ContainsAny(first, ",.@") || utf8.RuneCountInString(first) < 3 {
		return name
	}
	return first
}

// use returns what a folder is for, or seems to be.
func (s *folderView) use(id covey.MailboxID) storage.SpecialUse {
	if f := s.folders[id]; f != nil {
		return guessUse(&f.Mailbox)
	}
	return storage.NoUse
}

// isFromUser reports whether the user wrote a message.
func (s *folderView) isFromUser(one *brief) bool {
	from := one.from
	return s.use(one.Mailbox) == storage.Sent || len(from) > 0 && strings.EqualFold(from[0].Mailbox+"@"+from[0].Host, s.v.account.Address.String())
}
