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

// A mailboxState is a snapshot of a mailbox, which NOTIFY compares with its current state.
type mailboxState struct {
	id         covey.MailboxID // 0 if the mailbox has not been created
	name       string
	exists     bool // see mailbox.Folder
	subscribed bool

	uidNext          covey.UID
	messages, unseen uint32
	modseq           covey.ModSeq
}

func (k *mailboxState) update(box *storage.Mailbox) {
	k.id, k.uidNext, k.messages, k.unseen = box.ID, box.UIDNext, box.Messages, box.Unseen
	k.modseq = max(box.HighestModSeq, 1)
}

// mailboxStates returns the state of each folder, in the same order.
func mailboxStates(folders []mailbox.Folder) []mailboxState {
	list := make([]mailboxState, len(folders))
	for i := range folders {
		f := &folders[i]
		list[i] = mailboxState{name: f.Name, exists: f.Exists, subscribed: f.Subscribed}
		list[i].update(&f.Mailbox)
	}
	return list
}

func findState(list []mailboxState, name string) *mailboxState {
	i, found := slices.BinarySearchFunc(list, name, func(k mailboxState, name string) int { return strings.Compare(k.name, name) })
	if !found {
		return nil
	}
	return &list[i]
}

// A nameChange is a pending notification about a mailbox name.
type nameChange struct {
	name   string
	old    string // the previous name, after a rename
	events events // MailboxName, SubscriptionChange
}

// compareNames returns the differences between two mailbox lists, sorted by name.
func compareNames(oldList, newList []mailboxState) []nameChange {
	byID := make(map[covey.MailboxID]string)
	for i := range oldList {
		if oldList[i].id != 0 {
			byID[oldList[i].id] = oldList[i].name
		}
	}
	old := make(map[string]string, len(byID)) // previous names, by current name
	moved := make(map[string]bool)            // names vacated by a rename
	for i := range newList {
		if name := byID[newList[i].id]; name != "" && name != newList[i].name {
			old[newList[i].name], moved[name] = name, true
		}
	}
	changes := make(map[string]nameChange)
	note := func(c nameChange) {
		c.events |= changes[c.name].events
		changes[c.name] = c
	}
	for i := range newList {
		current, before := &newList[i], findState(oldList, newList[i].name)
		if before == nil {
			before = new(mailboxState)
		}
		if current.subscribed != before.subscribed {
			note(nameChange{name: current.name, events: subscriptionChange})
		}
		switch from := old[current.name]; {
		case from != "":
			// Children of a renamed mailbox are not reported (RFC 5465 section 5.4).
			if parent := parentName(current.name); parent == "" || old[parent] == "" || old[parent] != parentName(from) || from[len(old[parent]):] != current.name[len(parent):] {
				note(nameChange{name: current.name, old: from, events: mailboxName})
			}
		case !current.exists && moved[current.name]: // the subscription stays with the old name
		case current.exists != before.exists || current.id != before.id && before.id != 0:
			note(nameChange{name: current.name, events: mailboxName})
		}
	}
	for i := range oldList {
		if findState(newList, oldList[i].name) != nil {
			continue
		}
		if oldList[i].subscribed {
			note(nameChange{name: oldList[i].name, events: subscriptionChange})
		}
		if oldList[i].exists && !moved[oldList[i].name] {
			note(nameChange{name: oldList[i].name, events: mailboxName})
		}
	}
	return withParents(changes)
}

// withParents adds the direct parents of created and deleted mailboxes, which are also affected
// (RFC 5465 section 5.4).
func withParents(changes map[string]nameChange) []nameChange {
	for _, c := range slices.Collect(maps.Values(changes)) {
		if parentKey := parentName(c.name); parentKey != "" && c.old == "" && c.events&mailboxName != 0 {
			parent := changes[parentKey]
			parent.name, parent.events = parentKey, parent.events|mailboxName
			changes[parentKey] = parent
		}
	}
	return slices.SortedFunc(maps.Values(changes), func(x, y nameChange) int { return strings.Compare(x.name, y.name) })
}

// loadMailboxStates records the initial state of the watched mailboxes, and sends their status if
// requested.
func (s *session) loadMailboxStates(n *notifyState, status bool) error {
	if len(n.groups) == 0 {
		return nil
	}
	ctx, cancel := s.opContext()
	defer cancel()
	folders, err := s.account.List(ctx)
	if err != nil {
		return err
	} else if len(folders) > maxWatched {
		return no("NOTIFICATIONOVERFLOW", fmt.Sprintf("More than %d mailboxes", maxWatched))
	}
	n.states = mailboxStates(folders)
	for i := range folders {
		f := &folders[i]
		wants := n.wants(f.Name, f.Subscribed)
		if !status || wants&messageEvents == 0 || !f.Exists || f.NoSelect || s.isSelected(f.ID) {
			continue
		}
		if f.ID == 0 { // an unused default folder must be created to get a UIDVALIDITY
			if f.Mailbox, err = s.account.Status(ctx, f.Name); err != nil {
				return err
			}
			n.states[i].update(&f.Mailbox)
		}
		s.writeNotifyStatus(&f.Mailbox, wants)
	}
	return nil
}

func (s *session) isSelected(id covey.MailboxID) bool {
	return s.view != nil && s.view.Mailbox().ID == id
}

// writeNotifyStatus sends the STATUS response for a watched mailbox.
func (s *session) writeNotifyStatus(box *storage.Mailbox, wants events) {
	items := []string{"MESSAGES", "UIDNEXT", "UIDVALIDITY", "UNSEEN"}
	if s.condstore || wants&flagChange != 0 {
		items = append(items, "HIGHESTMODSEQ")
	}
	_ = s.writeStatus(box, items) // only RECENT can fail
}

// notifyUnselected reports the requested events for mailboxes other than the selected one. If that
// fails, notifications are turned off (RFC 5465 section 5.8).
func (s *session) notifyUnselected() {
	n := s.notifier
	if n == nil || len(n.groups) == 0 {
		return
	}
	boxes, listed, err := n.watch.Changes()
	for i := range boxes {
		if k := slices.IndexFunc(n.states, func(k mailboxState) bool { return k.id == boxes[i].ID }); k >= 0 {
			s.notifyMailbox(&n.states[k], &boxes[i])
		}
	}
	if listed && err == nil {
		err = s.notifyListChanges()
	}
	if err != nil {
		s.errorResponse("notify", err)
		s.line("* OK [NOTIFICATIONOVERFLOW] Notifications disabled; send NOTIFY again")
		s.stopNotify()
		s.notifier = new(notifyState)
	}
}

// notifyListChanges reloads the mailbox list and reports changes to it and to each mailbox's
// messages.
func (s *session) notifyListChanges() error {
	n := s.notifier
	l := listing{s: s, showSubscribed: true}
	ctx, cancel := s.opContext()
	defer cancel()
	var err error
	if l.folders, err = s.account.List(ctx); err != nil {
		return err
	} else if len(l.folders) > maxWatched {
		return covey.Errorf(covey.Limit, "%d mailboxes", len(l.folders))
	}
	oldList, newList := n.states, mailboxStates(l.folders)
	for _, c := range compareNames(oldList, newList) {
		if !n.own.names[c.name] && n.wantsName(&c, oldList, newList) {
			l.writeNameChange(&c)
		}
	}
	before := make(map[covey.MailboxID]*mailboxState, len(oldList))
	for i := range oldList {
		before[oldList[i].id] = &oldList[i]
	}
	n.states = newList
	for i := range newList {
		box := l.folders[i].Mailbox
		if box.ID == 0 || box.NoSelect {
			continue
		}
		last := before[box.ID]
		if last == nil { // a new mailbox starts out empty
			last = &mailboxState{uidNext: 1, modseq: 1}
			if k := findState(oldList, box.Name); k != nil && k.id != 0 && !n.own.names[box.Name] {
				last.uidNext = 0 // the name has a new UIDVALIDITY, so force a report
			}
		}
		last.name, last.subscribed = newList[i].name, newList[i].subscribed
		s.notifyMailbox(last, &box)
	}
	return nil
}

// wantsName reports whether the client has asked to be notified of a name change. It checks the
// name and the subscription state, both before and after the change.
func (n *notifyState) wantsName(c *nameChange, oldList, newList []mailboxState) bool {
	for _, name := range []string{c.name, c.old} {
		before, after := findState(oldList, name), findState(newList, name)
		subscribed := before != nil && before.subscribed || after != nil && after.subscribed
		if name != "" && n.wants(name, subscribed)&c.events != 0 {
			return true
		}
	}
	return false
}

// writeNameChange sends the LIST response for a changed name.
func (l *listing) writeNameChange(c *nameChange) {
	attrs := []imap.MailboxAttr{imap.MailboxAttrNonExistent}
	if i, found := l.find(c.name); found {
		attrs = l.attrs(i)
	}
	more := ""
	if c.old != "" {
		more = ` ("OLDNAME" (` + string(l.s.appendMailbox(nil, c.old)) + `))`
	}
	l.write("LIST", attrs, c.name, more)
}

// notifyMailbox reports how a mailbox differs from the snapshot k, if the client has requested such
// events, and updates k.
func (s *session) notifyMailbox(k *mailboxState, box *storage.Mailbox) {
	last := *k
	k.update(box)
	wants := s.notifier.wants(k.name, k.subscribed)
	if wants&messageEvents == 0 || s.isSelected(box.ID) {
		return
	}
	own := s.notifier.own.placed[box.ID]
	arrived, growth := uint32(box.UIDNext-last.uidNext), box.Messages-last.messages
	if n := uidset.Count(own.uids); arrived == n && growth == n && k.modseq-last.modseq == own.changes {
		return // no change, or only the client's own
	}
	if arrived != 0 || growth != 0 || wants&flagChange != 0 && (s.condstore || k.unseen != last.unseen) {
		s.writeNotifyStatus(box, wants)
	}
}

// ownChanges records the client's own changes since the last notification. They need not be
// reported (RFC 5465 section 5).
type ownChanges struct {
	names  map[string]bool
	placed map[covey.MailboxID]ownMessages
}

// ownMessages records the messages that the client has added to a mailbox.
type ownMessages struct {
	uids    []storage.UIDRange
	changes covey.ModSeq // number of mod-sequences used
}

// recordOwnNames records that the client has changed the given names, which also affects their
// ancestors.
func (s *session) recordOwnNames(names ...string) {
	if s.notifier == nil {
		return
	}
	own := &s.notifier.own
	if own.names == nil {
		own.names = make(map[string]bool)
	}
	for _, name := range names {
		for ; name != ""; name = parentName(name) {
			own.names[name] = true
		}
	}
}

// recordOwnMessages records that the client has added messages to a mailbox. The last argument is
// the number of mod-sequences that adding them used.
func (s *session) recordOwnMessages(placed []storage.Placed, steps int) {
	if s.notifier == nil || len(placed) == 0 {
		return
	}
	own := &s.notifier.own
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
