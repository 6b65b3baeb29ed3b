package thread

import "github.com/covey-mail/covey/internal/message"

// merge is step 5 of REFERENCES: it merges threads with the same base subject. It updates the
// parent pointers but not the child lists.
func (b *Builder) merge(roots []int32) {
	table := make(map[message.Key]int32)
	for _, t := range roots { // 5.B
		subject := b.subject(t)
		if subject == 0 {
			continue
		}
		old, ok := table[subject]
		if m, n := &b.nodes[old], &b.nodes[t]; !ok || !m.dummy() && (n.dummy() || m.isReply && !n.isReply) {
			table[subject] = t
		}
	}
	for _, t := range roots { // 5.C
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
