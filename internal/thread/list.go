package thread

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/covey-mail/covey/internal/message"
)

// A Thread is one thread produced by a Builder.
type Thread struct {
	nodes []node
	top   int32
}

// Threads returns all threads in order. The Builder must not be used afterwards.
func (b *Builder) Threads() []Thread {
	order := b.inOrder()
	var roots []int32
	switch b.algorithm {
	case OrderedSubject:
		b.bySubject(order)
		roots = b.arrange(order)
	case References:
		b.prune(order)
		b.merge(b.arrange(order))
		roots = b.arrange(order)
	case Refs:
		b.prune(order)
		roots = b.arrange(order)
		b.byArrival(roots)
	}
	threads := make([]Thread, len(roots))
	for i, t := range roots {
		threads[i] = Thread{b.nodes, t}
	}
	return threads
}

// inOrder returns the messages sorted by sent date and then by number (RFC 5256 section 2.2).
func (b *Builder) inOrder() []int32 {
	order := make([]int32, 0, b.messages)
	for i := range b.nodes {
		if !b.nodes[i].dummy() {
			order = append(order, int32(i))
		}
	}
	slices.SortFunc(order, func(x, y int32) int {
		m, n := &b.nodes[x], &b.nodes[y]
		return cmp.Or(cmp.Compare(m.sent, n.sent), cmp.Compare(m.number, n.number))
	})
	return order
}

// bySubject makes the first message with each subject the parent of all others with that subject.
func (b *Builder) bySubject(order []int32) {
	first := make(map[message.Key]int32)
	for _, n := range order {
		if f, ok := first[b.nodes[n].subject]; ok {
			b.nodes[n].parent = f
		} else {
			first[b.nodes[n].subject] = n
		}
	}
}

// prune is step 3 of REFERENCES. It removes the dummies (placeholders for missing messages), except
// for a dummy that is the root of a thread and has two or more children.
func (b *Builder) prune(order []int32) {
	children := make(map[int32]int)
	for _, n := range order {
		p := b.nearestMessage(b.nodes[n].parent)
		if b.nodes[n].parent = p; b.nodes[p].dummy() {
			children[p]++
		}
	}
	for _, n := range order {
		if children[b.nodes[n].parent] == 1 {
			b.nodes[n].parent = 0
		}
	}
}

// nearestMessage returns the closest real message at or above n, or else the dummy at the root. It
// compresses the path.
func (b *Builder) nearestMessage(n int32) int32 {
	end := n
	for b.nodes[end].dummy() && b.nodes[end].parent != 0 {
		end = b.nodes[end].parent
	}
	for n != end {
		b.nodes[n].parent, n = end, b.nodes[n].parent
	}
	return end
}

// arrange builds the ordered child lists and returns the thread roots. A dummy is sorted by its
// first child (steps 4 and 6).
func (b *Builder) arrange(order []int32) []int32 {
	for i := range b.nodes {
		b.nodes[i].child, b.nodes[i].next, b.nodes[i].mark = 0, 0, false
	}
	for _, n := range slices.Backward(order) {
		p := b.nodes[n].parent
		if p != 0 {
			b.nodes[n].next, b.nodes[p].child = b.nodes[p].child, n
		}
	}
	var roots []int32
	for _, n := range order {
		if p := b.nodes[n].parent; p == 0 {
			roots = append(roots, n)
		} else if b.nodes[p].dummy() && !b.nodes[p].mark {
			b.nodes[p].mark = true
			roots = append(roots, p)
		}
	}
	return roots
}

// byArrival sorts threads by the arrival of their latest message.
func (b *Builder) byArrival(roots []int32) {
	latest := make(map[int32]*node, len(roots))
	for _, t := range roots {
		last := &b.nodes[t]
		for n := range (Thread{b.nodes, t}).walk {
			if m := &b.nodes[n]; last.dummy() || cmp.Or(cmp.Compare(m.arrived, last.arrived), cmp.Compare(m.number, last.number)) > 0 {
				last = m
			}
		}
		latest[t] = last
	}
	slices.SortFunc(roots, func(x, y int32) int {
		m, n := latest[x], latest[y]
		return cmp.Or(cmp.Compare(m.arrived, n.arrived), cmp.Compare(m.number, n.number))
	})
}

// walk traverses a thread in preorder.
func (t Thread) walk(yield func(int32) bool) {
	for n := t.top; yield(n); {
		if t.nodes[n].child != 0 {
			n = t.nodes[n].child
			continue
		}
		for n != t.top && t.nodes[n].next == 0 {
			n = t.nodes[n].parent
		}
		if n == t.top {
			return
		}
		n = t.nodes[n].next
	}
}

// Append appends the thread as a thread-list (RFC 5256 section 5).
func (t Thread) Append(b []byte) []byte {
	b = append(b, '(')
	for n := t.top; ; {
		m := &t.nodes[n]
		if !m.dummy() {
			b = strconv.AppendUint(b, uint64(m.number), 10)
		}
		if m.child != 0 {
			if !m.dummy() {
				b = append(b, ' ')
			}
			if t.nodes[m.child].next != 0 {
				b = append(b, '(')
			}
			n = m.child
			continue
		}
		for n != t.top && t.nodes[n].next == 0 {
			up := t.nodes[n].parent
			if t.nodes[up].child != n { // the last of several siblings
				b = append(b, ')')
			}
			n = up
		}
		if n == t.top {
			return append(b, ')')
		}
		b = append(b, ")("...)
		n = t.nodes[n].next
	}
}
