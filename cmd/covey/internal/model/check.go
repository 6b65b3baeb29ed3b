package model

import (
	"fmt"
	"maps"
	"slices"

	"github.com/covey-mail/covey/node/admin"
)

// checkAll is "check". It checks the lists, and the mailboxes of those who can log in.
func (w *world) checkAll([]string) bool {
	w.checkMailboxes()
	w.checkLists()
	if w.usesDAV {
		for _, p := range w.people {
			syncDevice(w, []string{p.name})
		}
	}
	return true
}

func (w *world) checkMailboxes() {
	for _, p := range w.people {
		w.checkMailbox(p)
	}
}

// checkMailbox compares a person's mail with the model and returns it. It does nothing if the person
// cannot log in, or if mail may be on its way.
func (w *world) checkMailbox(p *person) []stored {
	if !p.readable() || w.degraded() || len(w.scheduled) > 0 {
		return nil
	}
	if w.usesDAV {
		openDevice(w, p.name) // compares events and contacts too
	}
	list := slices.DeleteFunc(w.read(p), func(s stored) bool {
		return s.kind == quotaWarning || s.kind == holdNotice || w.isFarewell(p.name, s.item) // see notices
	})
	counts := make(map[item]int)
	for _, s := range list {
		counts[s.item]++
		p.mail.at(s.item)
	}
	who := fmt.Sprintf("%s (%s)", p.name, p.address)
	items := p.mail.items()
	if i := slices.IndexFunc(items, func(it item) bool { return counts[it] < p.mail[it].min }); i > 0 {
		items = items[i:] // a loss is the more serious failure
	}
	for _, it := range items {
		b, n := p.mail[it], counts[it]
		if w.compare(who, it, b, n); !w.isStranded(it.message) { // otherwise it may arrive at any time
			b.narrow(n)
		}
	}
	return list
}

// checkRemote compares the mail that the remote server has accepted with the model.
func (w *world) checkRemote() {
	type delivery struct {
		to string
		item
	}
	counts := make(map[delivery]int)
	for _, m := range w.remote.Mails() {
		for _, to := range m.To {
			d := delivery{inBrackets(to), identify(string(m.Data))}
			if w.isFarewell(d.to, d.item) {
				continue
			}
			counts[d]++
			w.remoteMailbox(d.to).at(d.item)
		}
	}
	for _, to := range slices.Sorted(maps.Keys(w.remoteMail)) {
		box := w.remoteMail[to]
		for _, it := range box.items() {
			w.compare(to, it, box[it], counts[delivery{to, it}])
		}
	}
}

// compare fails if a number of copies is out of bounds.
func (w *world) compare(who string, it item, b *bounds, n int) {
	b.seen = b.seen || n > 0
	switch {
	case n < b.min:
		w.failf(nothingLost, "%s has %d copies of %s, want at least %d", who, n, it, b.min)
	case n <= b.max || b.open:
	case b.total > 0:
		w.failf(repeatable, "%s has %d copies of %s, want at most %d", who, n, it, b.max)
	case w.isWithheld(it):
		w.failf(revoked, "%s has %s, which was sent in the name of a disabled or removed account", who, it)
	default:
		w.failf(rightPerson, "%s has %s, which was not meant for them", who, it)
	}
}

// isWithheld reports whether an item's author was not allowed to send it.
func (w *world) isWithheld(it item) bool {
	return it.kind == reply || slices.ContainsFunc(w.people, func(p *person) bool {
		return slices.ContainsFunc(p.held, func(s scheduled) bool { return s.message.name == it.message })
	})
}

// finish ends all waiting, brings back everything that is recoverable, and checks all mail. Its steps
// are not recorded, because they follow every sequence.
func (w *world) finish() {
	recorded := len(w.outcome.steps)
	defer func() {
		if last := w.outcome.steps[recorded:]; w.outcome.failed != "" && len(last) > 0 {
			w.outcome.details += "\nafter these closing steps: " + fmt.Sprint(last)
		}
		w.outcome.steps = w.outcome.steps[:recorded]
	}()
	if w.provider != nil {
		w.provider.finish()
		return
	}
	do := func(name string, args ...string) bool { return w.perform(step{name, args}) }
	do("start")
	do("remote", "rejects")
	do("check")
	unchecked := slices.ContainsFunc(w.people, func(p *person) bool { return p.state != purged && !p.readable() })
	for _, p := range w.people {
		if p.state == removed {
			do("revive", p.name, p.name+"@"+domainOf(p.address))
		}
		do("enable", p.name)
		if p.hasDeleted {
			do("undelete", p.name)
		}
	}
	w.settle()
	// A postmaster's alias may forward a stranded message at any time, so the queue is read first.
	queued := w.outgoing()
	if do("remote", "accepts") || unchecked {
		do("check")
	}
	w.settle()
	w.checkObligations(queued)
}

// checkObligations checks the messages for which the model knows no single destination. The argument
// is the outbound queue.
func (w *world) checkObligations(queued []admin.Outgoing) {
	everywhere := slices.Collect(maps.Values(w.remoteMail))
	for _, p := range w.people {
		everywhere = append(everywhere, p.mail)
	}
	seen := func(places []mailbox, it item) bool {
		return slices.ContainsFunc(places, func(m mailbox) bool { return m[it] != nil && m[it].seen })
	}
	for _, o := range w.obligations {
		m := o.message
		switch {
		case m.unacknowledged, m.purged, seen(everywhere, item{kind: report, message: m.name}):
		case seen(slices.Concat(o.places, m.laterPlaces), item{kind: original, message: m.name}):
		case w.isStranded(m.name) && slices.ContainsFunc(queued, func(q admin.Outgoing) bool { return q.Sender == m.from || q.Sender == "" }): // or its report is queued
		default:
			w.failf(nothingLost, "message %s was acknowledged, but it is in no mailbox or queue, and has not bounced", m.name)
		}
	}
}

// isStranded reports whether a message, or a report on it, may be waiting for a postmaster.
func (w *world) isStranded(name string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(w.stranded)), func(s stranding) bool { return s.message.name == name })
}
