package imapd

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// A known is a mailbox as a client with NOTIFY knows it, or could have asked.
type known struct {
	id         covey.MailboxID // 0: it was not made yet, or is only a name
	name       string
	exists     bool // as mailbox.Folder has it
	subscribed bool

	uidNext          covey.UID
	messages, unseen uint32
	modseq           covey.ModSeq
}

func (k *known) update(box *storage.Mailbox) {
	k.id, k.uidNext, k.messages, k.unseen = box.ID, box.UIDNext, box.Messages, box.Unseen
	k.modseq = max(box.HighestModSeq, 1)
}

// knownFolders returns what a list of folders has, in the same order.
func knownFolders(folders []mailbox.Folder) []known {
	list := make([]known, len(folders))
	for i := range folders {
		f := &folders[i]
		list[i] = known{name: f.Name, exists: f.Exists, subscribed: f.Subscribed}
		list[i].update(&f.Mailbox)
	}
	return list
}

func findKnown(list []known, name string) *known {
	i, found := slices.BinarySearchFunc(list, name, func(k known, name string) int { return strings.Compare(k.name, name) })
	if !found {
		return nil
	}
	return &list[i]
}

// A nameChange is something that has happened to a name.
type nameChange struct {
	name   string
	old    string // what the mailbox was called before; empty: the same, or there was none
	events events // MailboxName, SubscriptionChange
}

// compareNames returns what has happened to the names of an account, in the order of the
// names.
func compareNames(was, now []known) []nameChange {
	byID := make(map[covey.MailboxID]string)
	for i := range was {
		if was[i].id != 0 {
			byID[was[i].id] = was[i].name
		}
	}
	old := make(map[string]string, len(byID)) // by the names that mailboxes have now
	moved := make(map[string]bool)            // names that they have left
	for i := range now {
		if name := byID[now[i].id]; name != "" && name != now[i].name {
			old[now[i].name], moved[name] = name, true
		}
	}
	changes := make(map[string]nameChange)
	note := func(c nameChange) {
		c.events |= changes[c.name].events
		changes[c.name] = c
	}
	for i := range now {
		is, before := &now[i], findKnown(was, now[i].name)
		if before == nil {
			before = new(known)
		}
		if is.subscribed != before.subscribed {
			note(nameChange{name: is.name, events: subscriptionChange})
		}
		switch from := old[is.name]; {
		case from != "":
			// Of what is below a mailbox that was renamed nothing is told (RFC 5465 section 5.4).
			if up := above(is.name); up == "" || old[up] == "" || old[up] != above(from) || from[len(old[up]):] != is.name[len(up):] {
				note(nameChange{name: is.name, old: from, events: mailboxName})
			}
		case !is.exists && moved[is.name]: // a subscription stays with the name
		case is.exists != before.exists || is.id != before.id && before.id != 0:
			note(nameChange{name: is.name, events: mailboxName})
		}
	}
	for i := range was {
		if findKnown(now, was[i].name) != nil {
			continue
		}
		if was[i].subscribed {
			note(nameChange{name: was[i].name, events: subscriptionChange})
		}
		if was[i].exists && !moved[was[i].name] {
			note(nameChange{name: was[i].name, events: mailboxName})
		}
	}
	return withParents(changes)
}

// withParents adds the direct parents of mailboxes that were made or deleted, which are
// affected too (RFC 5465 section 5.4).
func withParents(changes map[string]nameChange) []nameChange {
	for _, c := range slices.Collect(maps.Values(changes)) {
		if up := above(c.name); up != "" && c.old == "" && c.events&mailboxName != 0 {
			parent := changes[up]
			parent.name, parent.events = up, parent.events|mailboxName
			changes[up] = parent
		}
	}
	return slices.SortedFunc(maps.Values(changes), func(x, y nameChange) int { return strings.Compare(x.name, y.name) })
}

// learn looks at the mailboxes that a client wants to hear of, and tells their status if it
// wants that.
func (s *session) learn(n *notice, status bool) error {
	if len(n.groups) == 0 {
		return nil
	}
	ctx, cancel := s.op()
	defer cancel()
	folders, err := s.account.List(ctx)
	if err != nil {
		return err
	} else if len(folders) > maxWatched {
		return no("NOTIFICATIONOVERFLOW", fmt.Sprintf("More than %d mailboxes", maxWatched))
	}
	n.known = knownFolders(folders)
	for i := range folders {
		f := &folders[i]
		wants := n.wants(f.Name, f.Subscribed)
		if !status || wants&ofMessages == 0 || !f.Exists || f.NoSelect || s.isSelected(f.ID) {
			continue
		}
		if f.ID == 0 { // it is made for that, as it has no UIDVALIDITY before
			if f.Mailbox, err = s.account.Status(ctx, f.Name); err != nil {
				return err
			}
			n.known[i].update(&f.Mailbox)
		}
		s.tellCounts(&f.Mailbox, wants)
	}
	return nil
}

func (s *session) isSelected(id covey.MailboxID) bool {
	return s.view != nil && s.view.Mailbox().ID == id
}

// tellCounts tells the status of a mailbox of which the client wants to hear something.
func (s *session) tellCounts(box *storage.Mailbox, wants events) {
	items := []string{"MESSAGES", "UIDNEXT", "UIDVALIDITY", "UNSEEN"}
	if s.condstore || wants&flagChange != 0 {
		items = append(items, "HIGHESTMODSEQ")
	}
	_ = s.tellStatus(box, items) // none of them is asked for elsewhere, which can fail
}

// tellOthers tells what the client wants to hear of mailboxes that are not selected. If that
// cannot be found out, it hears no more (RFC 5465 section 5.8).
func (s *session) tellOthers() {
	n := s.notice
	if n == nil || len(n.groups) == 0 {
		return
	}
	boxes, listed, err := n.watch.Changes()
	for i := range boxes {
		if k := slices.IndexFunc(n.known, func(k known) bool { return k.id == boxes[i].ID }); k >= 0 {
			s.tellBox(&n.known[k], &boxes[i])
		}
	}
	if listed && err == nil {
		err = s.tellList()
	}
	if err != nil {
		s.explain("notify", err)
		s.line("* OK [NOTIFICATIONOVERFLOW] No more notifications, ask again for them")
		s.ignore()
		s.notice = new(notice)
	}
}

// tellList tells what has changed in the list of mailboxes, and of their messages.
func (s *session) tellList() error {
	n := s.notice
	l := listing{s: s, showSubscribed: true}
	ctx, cancel := s.op()
	defer cancel()
	var err error
	if l.folders, err = s.account.List(ctx); err != nil {
		return err
	} else if len(l.folders) > maxWatched {
		return covey.Errorf(covey.Limit, "%d mailboxes", len(l.folders))
	}
	was, now := n.known, knownFolders(l.folders)
	for _, c := range compareNames(was, now) {
		if !n.own.names[c.name] && n.wantsName(&c, was, now) {
			l.tellChange(&c)
		}
	}
	before := make(map[covey.MailboxID]*known, len(was))
	for i := range was {
		before[was[i].id] = &was[i]
	}
	n.known = now
	for i := range now {
		box := l.folders[i].Mailbox
		if box.ID == 0 || box.NoSelect {
			continue
		}
		last := before[box.ID]
		if last == nil { // it is new, and was empty when it was made
			last = &known{uidNext: 1, modseq: 1}
			if k := findKnown(was, box.Name); k != nil && k.id != 0 && !n.own.names[box.Name] {
				last.uidNext = 0 // the name has another UIDVALIDITY: that is told
			}
		}
		last.name, last.subscribed = now[i].name, now[i].subscribed
		s.tellBox(last, &box)
	}
	return nil
}

// wantsName reports whether the client wants to hear of a change. What it has asked for may
// have been the name before, or the subscription.
func (n *notice) wantsName(c *nameChange, was, now []known) bool {
	for _, name := range []string{c.name, c.old} {
		before, after := findKnown(was, name), findKnown(now, name)
		subscribed := before != nil && before.subscribed || after != nil && after.subscribed
		if name != "" && n.wants(name, subscribed)&c.events != 0 {
			return true
		}
	}
	return false
}

// tellChange shows a name as it is now.
func (l *listing) tellChange(c *nameChange) {
	attrs := []imap.MailboxAttr{imap.MailboxAttrNonExistent}
	if i, found := l.find(c.name); found {
		attrs = l.attrs(i)
	}
	more := ""
	if c.old != "" {
		more = ` ("OLDNAME" (` + string(l.s.appendMailbox(nil, c.old)) + `))`
	}
	l.tell("LIST", attrs, c.name, more)
}

// tellBox tells how a mailbox has changed since it was as k has it, if the client wants to
// hear of it, and notes it in k.
func (s *session) tellBox(k *known, box *storage.Mailbox) {
	last := *k
	k.update(box)
	wants := s.notice.wants(k.name, k.subscribed)
	if wants&ofMessages == 0 || s.isSelected(box.ID) {
		return
	}
	own := s.notice.own.placed[box.ID]
	came, more := uint32(box.UIDNext-last.uidNext), box.Messages-last.messages
	if n := uidset.Count(own.uids); came == n && more == n && k.modseq-last.modseq == own.changes {
		return // nothing, or what the client did itself
	}
	if came != 0 || more != 0 || wants&flagChange != 0 && (s.condstore || k.unseen != last.unseen) {
		s.tellCounts(box, wants)
	}
}

// ownChanges are what the client has done itself since it was told of changes. It need not
// hear of that (RFC 5465 section 5).
type ownChanges struct {
	names  map[string]bool
	placed map[covey.MailboxID]ownMessages
}

// ownMessages are those that the client has put into a mailbox.
type ownMessages struct {
	uids    []storage.UIDRange
	changes covey.ModSeq // in how many steps
}

// didName notes that the client has changed something about names, and what that means for
// those above.
func (s *session) didName(names ...string) {
	if s.notice == nil {
		return
	}
	own := &s.notice.own
	if own.names == nil {
		own.names = make(map[string]bool)
	}
	for _, name := range names {
		for ; name != ""; name = above(name) {
			own.names[name] = true
		}
	}
}

// didPlace notes that the client has put messages into a mailbox, in so many steps.
func (s *session) didPlace(placed []storage.Placed, steps int) {
	if s.notice == nil || len(placed) == 0 {
		return
	}
	own := &s.notice.own
	if own.placed == nil {
		own.placed = make(map[covey.MailboxID]ownMessages)
	}
	m := own.placed[placed[0].Mailbox]
	for _, p := range placed {
		m.uids = append(m.uids, storage.UIDRange{First: p.UID, Last: p.UID})
	}
	m.uids = uidset.Union(m.uids)
	m.changes += covey.ModSeq(steps)
	own.placed[placed[0].Mailbox] = m
}
