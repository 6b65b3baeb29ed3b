package outbound

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

const (
	// domainsMost is how many domains are looked at together, and dueMost how many due
	// recipients of each.
	domainsMost = 64
	dueMost     = 100
	// beginMost is how many recipients one command begins to send to, or few more.
	beginMost = 1000
	// beginTime bounds that command.
	beginTime = 5 * time.Second
	// busyPause is how long a domain is left alone whose sender has enough to do.
	busyPause = time.Second
	// longestPause bounds what a sender may ask for.
	longestPause = time.Hour
)

// A dispatcher hands what is due in the shards that this node leads to the nodes that
// send it. It keeps nothing of what waits, but for which domains are to be left alone.
type dispatcher struct {
	cfg *Config
	to  *Service

	mu      sync.Mutex                // guards what follows
	led     map[covey.ShardID]*tenure // nil: run has ended
	running bool                      // before that no pass begins
	passes  sync.WaitGroup
}

// A tenure is a term in which this node leads a shard.
type tenure struct {
	shard covey.ShardID
	term  uint64
	ctx   context.Context
	end   context.CancelFunc

	sending, telling turn // guarded by dispatcher.mu

	// Used by one pass of sending after the other.
	read     bool                       // all that was committed before the tenure is known here
	settled  time.Time                  // when open attempts were last asked about
	hastened time.Time                  // when it was last looked for mail that would wait too long
	upTo     uint64                     // the message up to which that was done; 0: all were
	heard    map[covey.NodeID]time.Time // when a node last said what it works on; at first: when it can last have heard from a leader
	silent   map[covey.NodeID]time.Time // nodes that did not answer, and until when they are not asked for room
	closed   map[string]time.Time       // domains to be left alone until a time
	offered  offers

	reopen atomic.Bool // closed and offered are to be forgotten

	tells tells // used by one pass of telling after the other
}

// A turn says whether passes of one kind are made.
type turn struct{ busy, again, failed bool }

func newDispatcher(cfg *Config, to *Service) *dispatcher {
	return &dispatcher{cfg: cfg, to: to, led: make(map[covey.ShardID]*tenure)}
}

// lead is Service.Lead.
func (d *dispatcher) lead(id covey.ShardID, term uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	old := d.led[id]
	if d.led == nil || old != nil && old.term == term {
		return
	}
	if old != nil {
		old.end()
		delete(d.led, id)
	}
	if term > 0 {
		t := &tenure{
			shard: id, term: term, closed: make(map[string]time.Time), offered: make(offers),
			heard: make(map[covey.NodeID]time.Time), silent: make(map[covey.NodeID]time.Time),
		}
		t.ctx, t.end = context.WithCancel(context.Background())
		d.led[id] = t
	}
}

// kick is Service.Kick.
func (d *dispatcher) kick(id covey.ShardID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if t := d.led[id]; t != nil && d.running {
		d.beginLocked(t, &t.sending, d.pass)
	}
}

// reopen has all domains looked at again.
func (d *dispatcher) reopen() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, t := range d.led {
		t.reopen.Store(true)
	}
}

// run looks at all shards with each tick, until ctx ends.
func (d *dispatcher) run(ctx context.Context, tick <-chan time.Time) {
	d.mu.Lock()
	d.running = true
	d.mu.Unlock()
	for ctx.Err() == nil {
		d.look()
		select {
		case <-ctx.Done():
		case <-tick:
		}
	}
	d.mu.Lock()
	for _, t := range d.led {
		t.end()
	}
	d.led = nil
	d.mu.Unlock()
	d.passes.Wait()
}

// look begins passes for each shard that has mail to send.
func (d *dispatcher) look() {
	d.mu.Lock()
	led := maps.Clone(d.led)
	d.mu.Unlock()
	var waiting int
	var oldest time.Time
	for id, t := range led {
		r, err := d.cfg.Shards.Local(id)
		if err != nil {
			continue
		}
		messages, recipients, since, err := r.OutgoingLength()
		if err != nil || messages == 0 {
			continue
		}
		waiting += recipients
		if oldest.IsZero() || since.Before(oldest) {
			oldest = since
		}
		d.mu.Lock()
		if d.led[id] == t {
			d.beginLocked(t, &t.sending, d.pass)
			d.beginLocked(t, &t.telling, d.to.tell)
		}
		d.mu.Unlock()
	}
	d.cfg.Metrics.waiting(waiting, oldest, d.cfg.Now())
}

// beginLocked begins a pass, or has the one that is under way followed by another.
func (d *dispatcher) beginLocked(t *tenure, k *turn, pass func(*tenure) error) {
	if k.busy {
		k.again = true
		return
	}
	k.busy = true
	d.passes.Go(func() {
		for again := true; again; {
			err := pass(t)
			if err != nil && !k.failed && t.ctx.Err() == nil {
				d.cfg.Logger.Warn("mail that leaves a shard waits", "shard", uint32(t.shard), "err", err)
			}
			d.mu.Lock()
			again = k.again && t.ctx.Err() == nil
			k.busy, k.again, k.failed = again, false, err != nil
			d.mu.Unlock()
		}
	})
}

// pass goes through the domains for which something is due.
func (d *dispatcher) pass(t *tenure) error {
	from, err := d.open(t)
	if err != nil {
		return err
	}
	now, all := d.cfg.Now(), t.reopen.Swap(false)
	maps.DeleteFunc(t.closed, func(_ string, until time.Time) bool { return all || !until.After(now) })
	if all {
		clear(t.offered)
	}
	if err := d.hasten(t, from); err != nil {
		return err
	}
	more := false
	for after := ""; t.ctx.Err() == nil; {
		if err := d.settle(t, from); err != nil {
			return err
		}
		list, err := from.Destinations(after, domainsMost)
		if err != nil {
			return err
		}
		if len(list) == 0 {
			break
		}
		after = list[len(list)-1].Domain
		var due []lot
		for _, one := range list {
			if one.Due.After(now) || !t.closed[one.Domain].IsZero() {
				continue
			}
			messages, err := t.due(from, one.Domain, now)
			if err != nil {
				return err
			}
			if messages, err = d.dropRecalled(t, from, messages); err != nil {
				return err
			}
			if n := recipients(messages); n > 0 {
				due = append(due, lot{domain: one.Domain, recipients: n, messages: messages})
			}
		}
		begun, err := d.dispatch(t, due)
		if err != nil {
			return err
		}
		more = more || begun && slices.ContainsFunc(due, func(one lot) bool { return one.recipients >= dueMost })
	}
	if more {
		d.mu.Lock()
		defer d.mu.Unlock()
		t.sending.again = true
	}
	return nil
}

// A lot is what is due for a domain, or the first of it.
type lot struct {
	domain     string
	recipients int
	messages   []storage.OutgoingMessage
	offer      bool // the chosen sender claims messages itself
}

// open returns the shard's state. The first time, what was committed before is waited for.
func (d *dispatcher) open(t *tenure) (storage.Reader, error) {
	if t.read {
		return d.cfg.Shards.Local(t.shard)
	}
	from, err := d.cfg.Shards.Read(t.ctx, t.shard)
	if t.read = err == nil; t.read {
		// What the leader before handed out last may still be on its way.
		t.settled = d.cfg.Now().Add(askTime - settleEvery)
	}
	return from, err
}

// dispatch has what is due sent, as much of it as the senders take, and reports whether
// that was anything.
func (d *dispatcher) dispatch(t *tenure, due []lot) (begun bool, err error) {
	for node, lots := range d.to.choose(t, due) {
		var batch []storage.OutgoingMessage
		for i, one := range lots {
			batch = append(batch, one.messages...)
			if n := recipients(batch); n > 0 && (n >= beginMost || i == len(lots)-1) {
				var some bool
				if one.offer {
					some = d.offer(t, node, batch)
				} else if some, err = d.hand(t, node, batch); err != nil {
					return false, err
				}
				begun, batch = begun || some, nil
			}
		}
	}
	return begun, nil
}

// hand claims messages on behalf of a node that runs an earlier version and cannot claim them
// itself, and gives it those that were claimed. It reports whether there are any.
func (d *dispatcher) hand(t *tenure, node covey.NodeID, due []storage.OutgoingMessage) (some bool, err error) {
	cmd := storage.Attempt{Node: node, Time: d.cfg.Now()}
	for i := range due {
		cmd.Messages = append(cmd.Messages, selection(&due[i]))
	}
	res, err := d.propose(t, cmd)
	if err != nil {
		return false, err
	}
	taken := places(res.Outgoing)
	var jobs []job
	for _, m := range due {
		if m = only(m, taken); len(m.Recipients) > 0 {
			jobs = append(jobs, job{Shard: t.shard, Begun: cmd.Time, Message: m})
		}
	}
	if len(jobs) == 0 {
		return false, nil
	}
	t.heard[node] = cmd.Time
	_, err = d.to.ask(context.WithoutCancel(t.ctx), node, request{Jobs: jobs})
	switch {
	case errors.Is(err, covey.Unavailable): // it certainly did not get them
		return false, d.takeBack(t, node, cmd.Time, jobs)
	case err != nil: // settle finds out
		d.cfg.Logger.Warn("a node that is to send mail does not answer", "sender", node.String(), "messages", len(jobs), "err", err)
	}
	return true, nil
}

// propose proposes what must not be broken off with the tenure: an attempt that has begun
// and was given to nobody would stay open.
func (d *dispatcher) propose(t *tenure, cmd storage.Command) (*storage.Result, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.ctx), beginTime)
	defer cancel()
	return d.cfg.Propose(ctx, t.shard, t.term, cmd)
}

// takeBack ends attempts that nobody heard of.
func (d *dispatcher) takeBack(t *tenure, node covey.NodeID, begun time.Time, jobs []job) error {
	cmd := storage.Outcome{Node: node, Time: begun}
	for i := range jobs {
		cmd.Results = append(cmd.Results, storage.AttemptResult{Selection: selection(&jobs[i].Message), End: storage.NotBegun})
	}
	_, err := d.propose(t, cmd)
	return err
}

// selection names the recipients that a message has here.
func selection(m *storage.OutgoingMessage) storage.Selection {
	s := storage.Selection{Message: m.Number}
	for _, r := range m.Recipients {
		s.Recipients = append(s.Recipients, r.Number)
	}
	return s
}

// recipients counts those of messages.
func recipients(list []storage.OutgoingMessage) (n int) {
	for i := range list {
		n += len(list[i].Recipients)
	}
	return n
}

// only returns a message with those of its recipients to whom an attempt has begun, as it
// finds them.
func only(m storage.OutgoingMessage, begun map[place]bool) storage.OutgoingMessage {
	var rest []storage.OutgoingRecipient
	for _, r := range m.Recipients {
		if begun[place{m.Number, r.Number}] {
			r.Tries++
			rest = append(rest, r)
		}
	}
	m.Recipients = rest
	return m
}
