package replica

// HoldSoleVoters keeps the groups in which this node is the only voter from electing it, and so from
// appending anything, until ReleaseSoleVoters. They still apply what is committed. Call it before Run.
func (h *Host) HoldSoleVoters() { h.held.Store(true) }

// ReleaseSoleVoters undoes HoldSoleVoters. It does not block.
func (h *Host) ReleaseSoleVoters() {
	h.held.Store(false)
	h.events.put(soleVotersReleased{})
}

type soleVotersReleased struct{}

func (soleVotersReleased) drop(*loop) {}

func (soleVotersReleased) handle(l *loop) {
	for _, g := range l.groups {
		l.elect(g)
		l.mark(g)
	}
}
