package storage

import (
	"math"
	"slices"

	"github.com/covey-mail/covey"
)

// The UID indexes of one shard use at most maxIndexWords words of 8 bytes. Each UID range takes one
// word, and each index has an overhead of indexCost words.
const (
	maxIndexWords = 128 << 10
	indexCost     = 8
)

// A uidIndex caches a mailbox's UIDs and the position of its first unseen message, so that a large
// mailbox can be opened without scanning SQLite's message_uid index. It is built when the mailbox
// is first opened, exists only in memory, and is updated on every change.
type uidIndex struct {
	uids      []UIDRange // sorted, disjoint and not adjacent
	seenBelow covey.UID  // all messages below this UID have \Seen
	exact     bool       // seenBelow is the first message without \Seen
}

// uidIndexes holds the UID indexes of a shard's mailboxes.
type uidIndexes struct {
	byMailbox map[covey.MailboxID]*uidIndex
	size      int // in words; see maxIndexWords
}

func newUIDIndexes() uidIndexes { return uidIndexes{byMailbox: map[covey.MailboxID]*uidIndex{}} }

// put adds a new index. If the cache is full, it drops all other indexes. They can be rebuilt, and
// there is no way to predict which ones will be needed again.
func (l *uidIndexes) put(id covey.MailboxID, r *uidIndex) {
	if indexCost+len(r.uids) > maxIndexWords {
		return
	}
	if l.size+indexCost+len(r.uids) > maxIndexWords {
		*l = newUIDIndexes()
	}
	l.byMailbox[id] = r
	l.size += indexCost + len(r.uids)
}

func (l *uidIndexes) drop(id covey.MailboxID) {
	if r := l.byMailbox[id]; r != nil {
		delete(l.byMailbox, id)
		l.size -= indexCost + len(r.uids)
	}
}

// add records a new message, whose UID must be the highest in the mailbox.
func (l *uidIndexes) add(id covey.MailboxID, uid covey.UID) {
	r := l.byMailbox[id]
	if r == nil {
		return
	}
	before := len(r.uids)
	r.uids = appendUID(r.uids, uid)
	if l.size += len(r.uids) - before; l.size > maxIndexWords {
		*l = newUIDIndexes()
	}
}

// remove records that messages were expunged. uids must be sorted and disjoint.
func (l *uidIndexes) remove(id covey.MailboxID, uids []UIDRange) {
	r := l.byMailbox[id]
	if r == nil {
		return
	}
	l.drop(id)
	r.uids = Subtract(r.uids, uids)
	r.exact = false
	l.put(id, r)
}

// updateSeen records a message's new flags.
func (l *uidIndexes) updateSeen(id covey.MailboxID, uid covey.UID, f covey.SystemFlags) {
	r := l.byMailbox[id]
	if r == nil {
		return
	}
	switch seen := f&covey.Seen != 0; {
	case !seen && uid <= r.seenBelow:
		r.seenBelow, r.exact = uid, true
	case seen && uid == r.seenBelow:
		r.exact = false
	}
}

// uidIndex returns the index of a mailbox, building it if necessary.
func (m *machine) uidIndex(id covey.MailboxID) *uidIndex {
	r := m.uidIndexes.byMailbox[id]
	if r == nil {
		r = &uidIndex{uids: m.uids(id)}
		if m.t.firstError() == nil {
			m.uidIndexes.put(id, r)
		}
	}
	return r
}

// uids returns a mailbox's UIDs as sorted ranges. They can usually be computed as all assigned UIDs
// minus the expunged ones, which avoids reading the rows of a large mailbox after a restart.
func (m *machine) uids(id covey.MailboxID) []UIDRange {
	if mb := m.t.mailbox(id); mb != nil {
		list := complement(normalize(m.t.expunged(id, 0), mb.UIDNext-1), mb.UIDNext-1)
		if countUIDs(list) == int(mb.Messages) {
			return list
		}
	}
	return m.t.uids(id)
}

// view returns a copy of a mailbox's UIDs and the first UID without \Seen, or 0 if there is none.
func (m *machine) view(mb *mailbox) (uids []UIDRange, unseen covey.UID) {
	if mb.Messages == 0 {
		return nil, 0
	}
	r := m.uidIndex(mb.ID)
	if mb.Unseen == 0 {
		return slices.Clone(r.uids), 0
	}
	if !r.exact {
		first := m.t.firstUnseen(mb.ID, r.seenBelow, mb.Unseen)
		if first == 0 { // only after a database error
			return nil, 0
		}
		r.seenBelow, r.exact = first, true
	}
	return slices.Clone(r.uids), r.seenBelow
}

// checkUIDIndexes compares the indexes with the tables.
func (m *machine) checkUIDIndexes(v *violations) {
	size := 0
	for id, r := range m.uidIndexes.byMailbox {
		size += indexCost + len(r.uids)
		if !slices.Equal(r.uids, m.t.uids(id)) {
			v.add("mailbox %d: the cached UIDs do not match its messages", id)
		}
		if first := m.t.firstUnseen(id, 1, math.MaxUint32); first != 0 && first < r.seenBelow || r.exact && first != r.seenBelow {
			v.add("mailbox %d: the first unseen message is %d, but the cache has %d", id, first, r.seenBelow)
		}
	}
	if size != m.uidIndexes.size || size > maxIndexWords {
		v.add("UID indexes use %d words, recorded as %d, limit %d", size, m.uidIndexes.size, maxIndexWords)
	}
}
