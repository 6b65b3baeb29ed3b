package model

import (
	"maps"
	"slices"
)

// A message is one that Covey has been given.
type message struct {
	name           string
	from           string  // the envelope sender
	sender         *person // nil for a remote sender
	delegate       *person // who sent it in the sender's name, if anybody
	spam           bool
	farewell       bool      // it may have reached someone who has left
	unacknowledged bool      // it was deferred after DATA, and so may or may not have been stored
	discarded      bool      // its writer's held mail has been removed since
	forwarders     []*person // who may have forwarded or redirected it

	purged bool // a copy or report may have been purged with an account before anybody saw it
	// laterPlaces are the mailboxes that it may have reached after waiting for a shard or a postmaster.
	laterPlaces []mailbox
}

// An obligation is met if a message reaches one of several mailboxes, or if a report on it reaches
// anybody. The bounds make sure that it is the right person.
type obligation struct {
	message *message
	places  []mailbox
}

// A flow follows a message through accounts, scripts and remote servers, and updates the bounds of the
// mailboxes on its way.
type flow struct {
	w       *world
	m       *message
	places  []mailbox      // that the message itself may have reached
	visited map[visit]bool // ends loops
}

// A visit is the arrival of an item at a person or at a domain's postmaster.
type visit struct {
	kind   itemKind
	person *person
	domain string
}

// A certainty says whether a copy has to arrive.
type certainty bool

const (
	certain  certainty = true
	possible certainty = false
)

func (w *world) flow(m *message) *flow { return &flow{w: w, m: m, visited: make(map[visit]bool)} }

// accept updates the model for a message that Covey has acknowledged.
func (w *world) accept(m *message, r *route) {
	if !w.degraded() && !r.vague && !m.spam && len(r.passed)+len(r.outbound) > 0 {
		w.flow(m).deliver(original, r, certain)
		return
	}
	f := w.flow(m)
	f.deliver(original, r, possible)
	w.obligations = append(w.obligations, obligation{m, f.places})
	if !w.degraded() {
		return
	}
	if !r.vague && !m.spam && !m.unacknowledged {
		for _, p := range r.keepers {
			p.waiting = append(p.waiting, item{kind: original, message: m.name})
		}
	}
	// Scripts, forwarding and reports go by the state at the time when each shard gets the message.
	w.waiting = append(w.waiting, func() {
		f := w.flow(m)
		f.deliver(original, r, possible)
		for _, p := range r.passed {
			f.deliver(original, w.routeTo(p), possible)
		}
		m.laterPlaces = append(m.laterPlaces, f.places...)
	})
}

// admitWaiting records that the copies that were queued for a person's shard must now be stored.
func (p *person) admitWaiting() {
	for _, it := range p.waiting {
		if b := p.mail.at(it); p.state != purged && len(p.forward) == 0 && p.script.redirect == "" {
			b.add()
		}
	}
	p.waiting = nil
}

func (f *flow) deliver(kind itemKind, r *route, c certainty) {
	for i, p := range r.passed {
		switch {
		case slices.Contains(r.passed[:i], p): // one copy, however many ways lead to it
		case c == certain && slices.Contains(r.keepers, p):
			f.storeCertain(p)
		case c == certain: // keeping the message would be no harm
			f.allow(kind, p)
		default:
			f.store(kind, p)
		}
	}
	for _, out := range r.outbound {
		f.send(kind, out, c)
	}
	for _, domain := range r.fallbacks {
		if c == possible {
			f.postmaster(kind, domain)
		}
	}
}

func (f *flow) allow(kind itemKind, p *person) {
	p.mail.at(item{kind: kind, message: f.m.name}).open = true
	f.m.purged = f.m.purged || p.state == purged
	if kind == original {
		f.places = append(f.places, p.mail)
	}
}

// storeCertain records that a person gets the message, unless their script redirects it.
func (f *flow) storeCertain(p *person) {
	if p == f.w.full {
		f.park(func(later *flow) { later.storeCertain(p) })
		return
	}
	if p.script.redirect == "" || p.disabled || p == f.w.onHold {
		p.mail.at(item{kind: original, message: f.m.name}).add()
		f.vacation(p)
		return
	}
	if p.script.keepCopy {
		p.mail.at(item{kind: original, message: f.m.name}).add()
	}
	branch := f.w.flow(f.m)
	branch.store(original, p)
	f.w.obligations = append(f.w.obligations, obligation{f.m, branch.places})
}

// store records that a person may get an item, and that their script may run.
func (f *flow) store(kind itemKind, p *person) {
	if f.visited[visit{kind: kind, person: p}] {
		return
	}
	f.visited[visit{kind: kind, person: p}] = true
	if p == f.w.full {
		f.park(func(later *flow) { later.store(kind, p) })
	}
	if f.allow(kind, p); kind != original {
		return
	}
	if f.vacation(p); p.script.redirect != "" && p.readable() && p != f.w.onHold {
		f.m.forwarders = append(f.m.forwarders, p)
		r := &route{w: f.w}
		r.address(p.script.redirect, outbound{account: p, domain: domainOf(p.address), redirect: true, discards: p.discards})
		f.deliver(kind, r, possible)
	}
}

func (f *flow) vacation(p *person) {
	if p.farewell {
		f.m.farewell, f.w.farewells = true, true
	}
	switch {
	case !p.script.vacation || f.m.sender != nil:
	case p.readable():
		f.w.allowReply(p, f.m)
	case p.state == active:
		p.withheld = append(p.withheld, f.m)
	}
}

func (w *world) allowReply(p *person, m *message) {
	w.remoteMailbox(m.from).at(item{reply, m.name, p.name}).open = true
}

func (w *world) remoteMailbox(addr string) mailbox {
	if w.remoteMail[addr] == nil {
		w.remoteMail[addr] = make(mailbox)
	}
	return w.remoteMail[addr]
}

// send records a copy for a remote address.
func (f *flow) send(kind itemKind, out outbound, c certainty) {
	if out.account != nil {
		f.m.forwarders = append(f.m.forwarders, out.account)
	}
	c, leaves := f.applyHolds(kind, out, c)
	if !leaves {
		return
	}
	box := f.w.remoteMailbox(out.to)
	if kind == original {
		f.places = append(f.places, box)
	}
	switch f.w.remoteBehavior(out.to) {
	case remoteDefers:
		f.w.deferred = append(f.w.deferred, func() { f.w.flow(f.m).send(kind, out, c) })
	case remoteRejects:
		if f.bounce(out); c == certain {
			f.w.obligations = append(f.w.obligations, obligation{message: f.m})
		}
	default:
		b := box.at(item{kind: kind, message: f.m.name})
		if b.open = true; c == certain { // SMTP cannot rule out duplicates
			b.min = 1
		}
	}
}

// bounce records who may be notified that a remote server has rejected a copy.
func (f *flow) bounce(out outbound) {
	if f.m.sender != nil {
		f.report(f.m.sender)
	} else {
		f.w.remoteMailbox(f.m.from).at(item{kind: report, message: f.m.name}).open = true
	}
	for _, p := range []*person{f.m.delegate, out.account} {
		if p != nil {
			f.report(p)
		}
	}
	if out.domain != "" && (out.account == nil || out.account.state == purged) {
		f.postmaster(report, out.domain)
	}
}

// report records that a person may get a report. It may follow their forwarding.
func (f *flow) report(p *person) {
	if !f.visited[visit{kind: report, person: p}] {
		f.deliver(report, f.w.routeTo(p), possible)
	}
}

// postmaster records that a domain's postmaster may get an item. Without one, the item waits.
func (f *flow) postmaster(kind itemKind, domain string) {
	v := visit{kind: kind, domain: domain}
	if f.visited[v] {
		return
	}
	f.visited[v] = true
	r := &route{w: f.w}
	r.postmaster(domain)
	f.deliver(kind, r, possible)
	f.w.stranded[stranding{f.m, kind, domain}] = true // until the queues show otherwise
}

// A stranding is an item that may be queued until a domain has a postmaster.
type stranding struct {
	message *message
	kind    itemKind
	domain  string
}

// rerouteStranded allows for the postmasters that the domains have now.
func (w *world) rerouteStranded() {
	for _, s := range slices.Collect(maps.Keys(w.stranded)) {
		f := w.flow(s.message)
		f.postmaster(s.kind, s.domain)
		s.message.laterPlaces = append(s.message.laterPlaces, f.places...)
	}
}
