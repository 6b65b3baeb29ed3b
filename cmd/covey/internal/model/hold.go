package model

import (
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// holdAccount is "hold PERSON".
func holdAccount(w *world, args []string) bool {
	p := w.user(args[0])
	if p == nil || len(w.stranded) > 0 {
		return false
	}
	before := notices(w, p, holdNotice)
	w.covey("sending", "hold", p.address)
	w.onHold = p
	awaitNotices(w, p, holdNotice, before+1)
	return true
}

// releaseHold is "release". The held mail must now be sent.
func releaseHold(w *world, _ []string) bool {
	if w.onHold == nil {
		return false
	}
	w.checkRemote() // mail that left too early cannot be told from other mail afterwards
	call(w, ops.SendingRelease, admin.Name{Name: w.onHold.address})
	w.lift()
	return true
}

// discardHeld is "discard". The held mail must never be sent, and other people's mail must not be lost.
func discardHeld(w *world, _ []string) bool {
	p := w.onHold
	if p == nil {
		return false
	}
	call(w, ops.SendingRemove, admin.Name{Name: p.address})
	p.discards++
	for _, m := range w.messages {
		m.discarded = m.discarded || m.isFrom(p)
		for _, by := range m.forwarders {
			if by == p || m.isFrom(p) { // the message's obligation checks that it does return
				w.flow(m).allow(original, by)
			}
		}
	}
	w.lift()
	return true
}

func (m *message) isFrom(p *person) bool { return p != nil && (m.sender == p || m.delegate == p) }

// applyHolds reports whether a copy for a remote address may leave now, and whether it has to.
func (f *flow) applyHolds(kind itemKind, out outbound, c certainty) (certainty, bool) {
	held := f.w.onHold
	direct := out.domain == ""
	if f.m.discarded {
		f.m.purged = true
		c = possible
	}
	resume := func(later *flow) { later.send(kind, out, c) }
	switch {
	case direct && f.m.discarded, out.redirect && out.discards < out.account.discards:
		return c, false
	case held == nil:
	case direct && f.m.isFrom(held), out.redirect && (out.account == held || f.m.isFrom(held)):
		f.park(resume)
		return c, false
	case f.m.isFrom(held), c == possible: // it depends on the aliases and forwards on the way
		f.park(resume)
		return possible, true
	}
	return c, true
}
