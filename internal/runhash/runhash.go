// Package runhash keeps a history of a state machine's running hash, so that replicas can be
// compared without pausing them, at a log index that all of them have already applied.
package runhash

const (
	recentKept   = 1024 // most recent commands that are remembered
	markInterval = 1024 // the hash is kept longer at multiples of this index, called marks
	marksKept    = 64
)

// A point is the running hash after all commands up to an index.
type point struct{ index, hash uint64 }

// A History holds the running hash after each of the last 1,024 commands, and at the last 64
// indexes that are multiples of 1,024. It uses about 17 KiB. The zero History is empty. It is not
// safe for concurrent use.
type History struct {
	last  [recentKept]point // ring buffer, indexed by command count
	n     uint64            // commands added
	marks [marksKept]point
}

// Add records the hash after the command at an index. The first call must pass the stored hash.
func (h *History) Add(index, hash uint64) {
	if h.n > 0 {
		// Save the previous hash as a mark if this command crosses a multiple of markInterval.
		before := h.last[(h.n-1)%recentKept]
		if at := (index - 1) / markInterval * markInterval; at >= before.index {
			h.marks[at/markInterval%marksKept] = point{at, before.hash}
		}
	}
	h.last[h.n%recentKept] = point{index, hash}
	h.n++
}

// At returns the hash after all commands up to index, if it is known.
func (h *History) At(index uint64) (uint64, bool) {
	if m := h.marks[index/markInterval%marksKept]; m.index == index && index > 0 {
		return m.hash, true
	}
	above := ^uint64(0) // index of the next known command after p
	for i := range min(h.n, recentKept) {
		p := h.last[(h.n-1-i)%recentKept]
		if p.index == index || p.index < index && index < above && i > 0 {
			return p.hash, true
		}
		above = p.index
	}
	return 0, false
}
