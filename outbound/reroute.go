package outbound

import (
	"errors"
	"slices"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/storage"
)

// rerouteBatch is the number of recipients that one pass checks after a change of routes.
const rerouteBatch = 200

// A rerouting is a scan of a shard's queue after the route table has changed from one to another, or
// domains have been activated. If the leader changes meanwhile, the remaining mail takes its new route at
// its next retry.
type rerouting struct {
	from, to  *routing.Table
	activated []string
	cursor    uint64
}

func (r *rerouting) isIdle() bool { return r.from == r.to && len(r.activated) == 0 }

// reroute makes deferred mail due if its route has changed, and reports whether it must be called again.
func (d *dispatcher) reroute(t *leaderTerm, shard storage.Reader) (more bool, _ error) {
	scan := &t.rerouting
	if scan.isIdle() {
		scan.to = d.cfg.routes()
		scan.activated = t.activations.take(d.cfg.Now())
		if scan.isIdle() {
			return false, nil
		}
		t.resetTimetable(d.cfg.Now())
	}
	list, err := shard.OutgoingAfter(scan.cursor, pagesize.Of(rerouteBatch))
	if err != nil {
		return false, err
	}
	if len(list) == 0 {
		*scan = rerouting{from: scan.to, to: scan.to}
		return false, nil
	}
	var proposing sync.WaitGroup
	errs := make([]error, len(list))
	for i, m := range list {
		m.Recipients = slices.DeleteFunc(m.Recipients, func(to storage.OutgoingRecipient) bool {
			deferred := to.State == storage.Waiting && to.Tries > 0
			return !deferred || !scan.affects(d.cfg, &m, to)
		})
		if len(m.Recipients) == 0 {
			continue
		}
		proposing.Go(func() {
			_, err := d.propose(t, storage.ChangeOutgoing{Selection: selection(&m), Change: storage.Retry, Time: d.cfg.Now()})
			if !errors.Is(err, covey.NotFound) {
				errs[i] = err
			}
		})
	}
	proposing.Wait()
	scan.cursor = list[len(list)-1].Number
	return true, errors.Join(errs...)
}

func (r *rerouting) affects(cfg *Config, m *storage.OutgoingMessage, to storage.OutgoingRecipient) bool {
	if !to.IsJournal() {
		return slices.Contains(r.activated, to.Domain) || cfg.routeOf(r.from, m, &to) != cfg.routeOf(r.to, m, &to)
	}
	before, _ := r.from.Get(routing.Journal, to.Forward.Journal.Domain)
	after, _ := r.to.Get(routing.Journal, to.Forward.Journal.Domain)
	report := storage.OutgoingRecipient{Addressee: storage.Addressee{Domain: after.Archive.Domain}}
	return before.Archive != after.Archive || r.affects(cfg, new(storage.OutgoingMessage), report)
}
