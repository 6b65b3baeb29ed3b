package model

import (
	"fmt"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// settle waits until the queues hold only the mail that has a reason to stay there, and then
// checks the remote server. It does nothing while a shard is down or a message is scheduled.
func (w *world) settle() {
	if w.degraded() || len(w.scheduled) > 0 {
		return
	}
	w.rerouteStranded()
	// The queues are read one after the other, so a message that moves between them can evade a scan.
	const scans = 3
	s := settling{w: w, tries: make(map[string]int)}
	var busy string
	err := poll(func() bool {
		s.stranded = false
		for range scans {
			if busy = s.busy(); busy != "" {
				return false
			}
		}
		return true
	})
	if err != nil {
		w.t.Fatalf("the queues do not settle: %s", busy)
	}
	if !s.stranded {
		clear(w.stranded)
	}
	w.checkRemote()
}

// A settling is a call of settle in progress.
type settling struct {
	w        *world
	tries    map[string]int // of each message that waits for a postmaster, when it was first seen
	stranded bool           // there is such a message
}

// busy describes a queued message that is still on its way, or returns "".
func (s *settling) busy() string {
	w := s.w
	if pending := pendingAnnouncement(w); pending != "" {
		return pending
	}
	local := call(w, ops.QueueList, admin.QueueRequest{})
	if len(local.Silent)+len(local.Deliveries) > 0 {
		return fmt.Sprintf("%+v", local)
	}
	for _, m := range w.outgoing() {
		for _, to := range m.Recipients {
			attempted := to.State == "waiting" && to.Tries > 0
			switch {
			case to.State == "held" && (w.isHeld(m) || w.onHold != nil):
				continue
			case attempted && reachesFull(w, to.Address):
				continue
			case attempted && (w.remoteBehavior(to.Address) == remoteDefers || s.awaitsPostmaster(m, to)):
				continue
			case attempted && time.Until(*to.Next) > 0: // cut the backoff short
				w.changeOutgoing(admin.OutgoingRequest{Deliveries: []string{m.Delivery}, To: to.Address, Change: admin.RetryOutgoing})
			}
			return fmt.Sprintf("from <%s> in shard %d: %+v", m.Sender, m.Shard, to)
		}
	}
	return ""
}

// awaitsPostmaster reports whether a recipient is a postmaster without a mailbox. If the domain may
// have one by now, that takes another attempt to tell.
func (s *settling) awaitsPostmaster(m admin.Outgoing, to admin.OutgoingRecipient) bool {
	if !isPostmaster(to.Address) {
		return false
	}
	key := m.Delivery + to.Address
	if s.stranded = true; s.tries[key] == 0 {
		s.tries[key] = to.Tries
	}
	r := &route{w: s.w}
	r.postmaster(domainOf(to.Address))
	return len(r.passed) == 0 || to.Tries > s.tries[key]
}

// outgoing returns the outbound queues of all shards.
func (w *world) outgoing() []admin.Outgoing { return w.changeOutgoing(admin.OutgoingRequest{}) }

// changeOutgoing runs a request on the outbound queues of all shards.
func (w *world) changeOutgoing(req admin.OutgoingRequest) (list []admin.Outgoing) {
	for req.Shard = 1; req.Shard <= shards; req.Shard++ {
		req.After = 0
		for pages := 0; pages == 0 || req.After != 0; pages++ {
			page, _ := try(w, ops.OutgoingMail, req, covey.NotFound) // a message may have just been sent
			if list, req.After = append(list, page.Messages...), page.Next; pages > maxPages {
				w.failf(listsPage, "the outbound queue has no last page")
			}
		}
	}
	return list
}
