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
	mostMembers = 100  // messages of a conversation that one page shows
	mostHeard   = 20   // of which its row in a list is made
	mostWalked  = 1000 // messages of a folder among which a page looks for its conversations
	walkStep    = 16   // messages that are read at a time, at least
)

// A shelf is a folder as a list of conversations, or of single messages. A conversation stands at its
// newest message in the folder. Whether a message is that one is told by an index, so a page costs the
// same wherever it is, and nothing is on two pages.
type shelf struct {
	v      *visit
	view   *mailbox.View
	list   *listing // of the view
	box    storage.Mailbox
	single bool // messages stand by themselves

	folders map[covey.MailboxID]*mailbox.Folder // of the account
	known   map[uint64]*talk                    // by the conversation's id
}

// A talk is a conversation as a folder shows it, or a message by itself.
type talk struct {
	head    covey.UID          // its newest message in the folder, in the Trash that which was deleted last
	here    []storage.UIDRange // all its messages in the folder
	unread  bool               // one of those is
	flagged bool               // as is one of those
	members []storage.Member   // its newest messages in all folders that count, in the order of their arrival
	more    bool               // there are older ones
}

// shelf returns the folder of a view as this browser's user wants to see it.
func (v *visit) shelf(view *mailbox.View) (*shelf, error) {
	all, err := v.boxes()
	if err != nil {
		return nil, err
	}
	list, err := v.listing(view)
	if err != nil {
		return nil, err
	}
	s := &shelf{v: v, view: view, list: list, box: view.Mailbox(), folders: make(map[covey.MailboxID]*mailbox.Folder), known: make(map[uint64]*talk)}
	s.single = !v.preferences().Conversations || useOf(&s.box) == storage.Drafts
	for i := range all {
		s.folders[all[i].ID] = &all[i]
	}
	return s, nil
}

// counts reports whether messages of a folder belong to conversations. What is in the Trash or in Spam
// does there alone, and nothing else with it.
func (s *shelf) counts(id covey.MailboxID) bool {
	f := s.folders[id]
	return id == s.box.ID || f != nil && !isAside(&f.Mailbox) && !isAside(&s.box)
}

func isAside(box *storage.Mailbox) bool {
	use := likeness(box)
	return use == storage.Trash || use == storage.Junk
}

// talk returns what a message of the folder belongs to.
func (s *shelf) talk(m *storage.Message) (*talk, error) {
	alone := []storage.Member{{Located: storage.Located{Mailbox: s.box.ID, UID: m.UID}, Flags: m.Flags.System}}
	if s.single || m.Conversation == 0 {
		return s.gather(alone), nil
	}
	if t := s.known[m.Conversation]; t != nil {
		return t, nil
	}
	list, err := s.view.Members(m.Conversation, math.MaxInt32)
	if err != nil {
		return nil, err
	}
	t := s.gather(list)
	if older := len(t.members) - mostMembers; older > 0 {
		t.members, t.more = slices.Clone(t.members[older:]), true
	}
	if t.head == 0 { // it has just gone
		t = s.gather(alone)
	}
	s.known[m.Conversation] = t
	return t, nil
}

// allMembers returns the members of the conversation t of a message, including the older ones.
func (s *shelf) allMembers(m *storage.Message, t *talk) ([]storage.Member, error) {
	if !t.more {
		return t.members, nil
	}
	list, err := s.view.Members(m.Conversation, math.MaxInt32)
	return s.gather(list).members, err
}

// gather makes a conversation of its messages. It takes over list.
func (s *shelf) gather(list []storage.Member) *talk {
	t, last, trash := &talk{members: list[:0]}, s.view.LastUID(), useOf(&s.box) == storage.Trash
	for _, m := range list {
		if m.Mailbox == s.box.ID && m.UID > last || !s.counts(m.Mailbox) { // one that came after the view is for the next page
			continue
		}
		t.members = append(t.members, m)
		if m.Mailbox == s.box.ID {
			if t.here = append(t.here, storage.UIDRange{First: m.UID, Last: m.UID}); !trash || m.UID > t.head { // as they are listed
				t.head = m.UID
			}
			t.unread = t.unread || m.Flags&covey.Seen == 0
			t.flagged = t.flagged || m.Flags&covey.Flagged != 0
		}
	}
	t.here = sorted(t.here)
	return t
}

// walk looks for conversations from the message at a place on: older ones, or newer ones. It returns the
// messages at which at most most of them stand, and the place of the last message that it looked at, 0 if
// there was none.
func (s *shelf) walk(from uint32, newer bool, most int) (heads []storage.Message, last uint32, err error) {
	for left := mostWalked; left > 0 && from > 0 && from <= s.list.len(); {
		step := uint32(max(most-len(heads), walkStep))
		if s.single {
			step = uint32(most - len(heads))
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
			t, err := s.talk(&some[i].Message)
			if err != nil {
				return nil, 0, err
			}
			if last = some[i].place; t.head != some[i].UID {
				continue
			}
			if heads = append(heads, some[i].Message); len(heads) == most {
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

// inOrder returns members as they were read, each message once: who writes to a list, or to himself, has
// a copy of it in Sent. The one in this folder is preferred. Some devices give all messages the same id, and
// anybody can take that of another message.
func (s *shelf) inOrder(members []storage.Member, read map[storage.Located]*said) (list []*said) {
	for _, m := range members {
		one := read[m.Located]
		if one == nil {
			continue
		}
		same := slices.IndexFunc(list, func(have *said) bool { return s.copies(have, one) })
		switch {
		case same < 0:
			list = append(list, one)
		case list[same].Mailbox != s.box.ID:
			list[same] = one
		}
	}
	return list
}

// copies reports whether two messages are one. Lists put themselves in the place of who has written, and has a
// copy in Sent.
func (s *shelf) copies(a, b *said) bool {
	if a.id == "" || a.id != b.id {
		return false
	}
	from := func(one *said) (m message.Address) {
		if len(one.from) > 0 {
			m.Mailbox, m.Host = one.from[0].Mailbox, one.from[0].Host
		}
		return m
	}
	return s.use(a.Mailbox) == storage.Sent || s.use(b.Mailbox) == storage.Sent || a.date != "" && a.date == b.date && from(a) == from(b)
}

// rows makes the rows of conversations from the messages at which they stand. more are parameters of
// their URLs.
func (s *shelf) rows(heads []storage.Message, more ...string) ([]row, error) {
	var heard []storage.Member
	talks, places := make([]*talk, len(heads)), make([]storage.Located, len(heads))
	for i := range heads {
		t, err := s.talk(&heads[i])
		if err != nil {
			return nil, err
		}
		places[i] = storage.Located{Mailbox: s.box.ID, UID: heads[i].UID}
		if talks[i] = t; len(t.members) > 1 {
			heard = append(append(heard, t.members[0]), t.latest()...)
		}
	}
	read, err := s.read(heard)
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
		r.UIDs, r.Unread, r.Flagged = t.here, t.unread, t.flagged
		if list := s.inOrder(t.latest(), read); len(list) > 1 {
			r.Count, r.More = len(t.members)-len(t.latest())+len(list), t.more
			if who := s.voices(list); who != "me" { // else to whom is said already
				r.Who = who
			}
			if first := read[t.members[0].Located]; first != nil { // later ones begin with Re:
				r.Subject = first.subject
			}
			r.Files = slices.ContainsFunc(list, func(one *said) bool { return one.files })
		}
		rows = append(rows, r)
	}
	return rows, nil
}

// latest returns the members of which a row is made.
func (t *talk) latest() []storage.Member { return t.members[max(0, len(t.members)-mostHeard):] }

// voices names who has a part in a conversation, in the order in which they came.
func (s *shelf) voices(list []*said) string {
	var names []string
	for _, one := range list {
		name := s.voice(one)
		if name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	for i := range names {
		names[i] = callName(names[i])
	}
	if len(names) > mostNamed { // who began it, and who came last
		names = append([]string{names[0], "…"}, names[len(names)-mostNamed+1:]...)
	}
	return strings.ReplaceAll(strings.Join(names, ", "), ", …, ", " … ")
}

// voice returns what the author of a message is called in a conversation.
func (s *shelf) voice(one *said) string {
	switch {
	case s.use(one.Mailbox) == storage.Drafts:
		return "Draft"
	case s.isMine(one):
		return "me"
	case len(one.from) == 0:
		return ""
	}
	return nameOf(&one.from[0])
}

// callName returns what one calls somebody with a first and a last name. Others have their whole name.
func callName(name string) string {
	first, last, _ := strings.Cut(name, " ")
	if last == "" || strings.Contains(last, " ") || strings.ContainsAny(first, ",.@") || utf8.RuneCountInString(first) < 3 {
		return name
	}
	return first
}

// use returns what a folder is for, or seems to be.
func (s *shelf) use(id covey.MailboxID) storage.SpecialUse {
	if f := s.folders[id]; f != nil {
		return likeness(&f.Mailbox)
	}
	return storage.NoUse
}

// isMine reports whether the user wrote a message.
func (s *shelf) isMine(one *said) bool {
	from := one.from
	return s.use(one.Mailbox) == storage.Sent || len(from) > 0 && strings.EqualFold(from[0].Mailbox+"@"+from[0].Host, s.v.account.Address.String())
}
