package model

import (
	"fmt"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// farewellMark is in the administrator's reply for someone who has left, and in a report on it.
const farewellMark = "Subject: Auto: "

// handOver is "hand-over PERSON COLLEAGUE keep|remove". It copies all of a person's mail to a colleague.
func (w *world) handOver(args []string) bool {
	from, to := w.activePerson(args[0]), w.activePerson(args[1])
	if from == nil || to == nil || from == to {
		return false
	}
	if from.copiedTo != to.id { // only a repeated copy recognizes what the colleague has moved
		from.copiedTo, from.handOvers = to.id, from.handOvers+1
	}
	command := []string{"user", "leave", from.address, "--copy-to", to.address}
	update := func() {
		for it, b := range from.mail {
			copied := to.mail.at(it)
			copied.copyFrom(fmt.Sprint("hand-over ", from.handOvers, from.id), b.min, b.total)
			copied.open = copied.open || b.open
		}
	}
	w.twice(to, func() { w.covey(command...) }, update)
	if args[2] == "remove" {
		w.covey(append(command, "--remove")...)
		from.disabled = true
		w.deactivate(from, removed)
		update()
	}
	return true
}

// setFarewell is "farewell PERSON". It disables the account and has its mail answered.
func (w *world) setFarewell(args []string) bool {
	p := w.activePerson(args[0])
	if p == nil {
		return false
	}
	call(w, ops.UserLeave, admin.LeaveRequest{Address: p.address, Disable: true, Reply: new("No longer here.")})
	p.disabled, p.farewell = true, true
	w.checkSessionsEnd(p)
	return true
}

// isFarewell reports whether an item is such a reply, and fails if its message has reached nobody who has
// left. The reply is sent some time later, so the model does not follow it to a mailbox.
func (w *world) isFarewell(who string, it item) bool {
	if m := w.messages[it.message]; it.kind == farewell && (m == nil || !m.farewell) {
		w.failf(rightPerson, "%s has %s, which reached nobody who has left", who, it)
	}
	return it.kind == farewell
}
