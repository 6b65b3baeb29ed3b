// Package thread implements the algorithms of IMAP's THREAD command: ORDEREDSUBJECT and REFERENCES
// (RFC 5256 section 3), and REFS (draft-ietf-morg-inthread-01 section 4).
//
// It has no I/O and no clock. For any references, threading n messages takes O(n log n) time, each
// message appears exactly once, and there are no cycles.
//
// Limits: a Builder tracks 65,536 referenced IDs that belong to no message, plus four per message,
// and ignores the rest. It uses about 100 bytes for each message and each such ID.
package thread

import (
	"cmp"

	"github.com/covey-mail/covey/internal/message"
)

// An Algorithm selects how messages are grouped into threads.
type Algorithm uint8

const (
	OrderedSubject Algorithm = iota // by subject only
	References                      // by references, then by subject
	Refs                            // by references only; threads are sorted by their latest message
)

// Limits on the tracked IDs that belong to no message.
const (
	maxMissing        = 1 << 16
	missingPerMessage = 4
)

// A Builder collects messages and builds their threads. It is not safe for concurrent use.
type Builder struct {
	algorithm Algorithm
	nodes     []node // nodes[0] is unused, so that index 0 means none
	paths     paths
	ids       map[message.Key]int32
	messages  int
}

// A node is a message, or a dummy for an ID that is referenced but belongs to no message.
type node struct {
	number  uint32 // message number, or 0 for a dummy
	parent  int32
	child   int32 // first child
	next    int32 // next sibling
	sent    int64
	arrived int64
	subject message.Key
	isReply bool
	mark    bool // has or had children; the method arrange reuses it for dummies already listed as roots
}

func (n *node) dummy() bool { return n.number == 0 }

// New returns an empty Builder.
func New(a Algorithm) *Builder {
	return &Builder{algorithm: a, nodes: make([]node, 1), paths: make(paths, 1), ids: make(map[message.Key]int32)}
}

// Add adds a message, given the number that identifies it in the response and its internal date in
// Unix seconds. Messages must be added in mailbox order, with ascending numbers. Add does not
// retain h.
func (b *Builder) Add(number uint32, arrived int64, h *message.Heading) {
	n := b.nodeFor(h.ID)
	m := &b.nodes[n]
	m.number, m.arrived, m.sent = number, arrived, cmp.Or(h.Sent, arrived)
	m.subject, m.isReply = h.Subject, h.Answer
	b.messages++
	if b.algorithm != OrderedSubject {
		b.linkReferences(n, h.Parents)
	}
}

// nodeFor returns the node for a new message. A message without an ID, or with a duplicate ID,
// cannot be referenced.
func (b *Builder) nodeFor(id message.Key) int32 {
	if id == 0 || b.algorithm == OrderedSubject {
		return b.add()
	}
	n, known := b.ids[id]
	if known && b.nodes[n].dummy() {
		return n
	}
	created := b.add()
	if !known {
		b.ids[id] = created
	}
	return created
}

func (b *Builder) add() int32 {
	b.nodes = append(b.nodes, node{})
	b.paths = append(b.paths, path{})
	return int32(len(b.nodes) - 1)
}

// linkReferences is step 1 of REFERENCES. Each referenced ID becomes a child of the previous one,
// unless it already has a parent, and the message becomes a child of the last.
func (b *Builder) linkReferences(n int32, ids []message.Key) {
	last := int32(0)
	for _, id := range ids {
		r, known := b.ids[id]
		if !known {
			if len(b.nodes) > maxMissing+(missingPerMessage+1)*b.messages {
				continue
			}
			r = b.add()
			b.ids[id] = r
		}
		if last != 0 && b.nodes[r].parent == 0 {
			b.link(r, last)
		}
		last = r
	}
	if b.nodes[n].parent == last {
		return
	}
	if b.nodes[n].parent != 0 {
		b.nodes[n].parent = 0
		b.paths.cut(n)
	}
	if last != 0 {
		b.link(n, last)
	}
}

// link makes the parentless node n a child of parent, unless that would create a cycle.
func (b *Builder) link(n, parent int32) {
	if n == parent || b.nodes[n].mark && b.paths.root(parent) == n {
		return
	}
	b.nodes[n].parent, b.nodes[parent].mark = parent, true
	b.paths.link(n, parent)
}

// merge is step 5 of REFERENCES: it merges threads with the same base subject. It updates the
// parent pointers but not the child lists.
func (b *Builder) merge(roots []int32) {
	table := make(map[message.Key]int32)
	for _, t := range roots { // step 5.B
		subject := b.subject(t)
		if subject == 0 {
			continue
		}
		old, ok := table[subject]
		if m, n := &b.nodes[old], &b.nodes[t]; !ok || !m.dummy() && (n.dummy() || m.isReply && !n.isReply) {
			table[subject] = t
		}
	}
	for _, t := range roots { // step 5.C
		subject := b.subject(t)
		if old := table[subject]; subject != 0 && old != t {
			table[subject] = b.join(old, t)
		}
	}
}

// subject returns the base subject of a thread, or 0 if it has none.
func (b *Builder) subject(top int32) message.Key {
	if b.nodes[top].dummy() {
		top = b.nodes[top].child
	}
	return b.nodes[top].subject
}

// join merges two threads and returns the new root.
func (b *Builder) join(old, t int32) int32 {
	m, n := &b.nodes[old], &b.nodes[t]
	switch {
	case m.dummy() && n.dummy():
		for c := n.child; c != 0; c = b.nodes[c].next {
			b.nodes[c].parent = old
		}
	case m.dummy(), n.isReply && !m.isReply:
		n.parent = old
	default:
		both := b.add()
		b.nodes[old].parent, b.nodes[t].parent = both, both
		return both
	}
	return old
}
