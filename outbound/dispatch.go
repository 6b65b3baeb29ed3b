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
	nodejob "github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/storage"
)

const (
	// domainBatch is the number of domains that are read from the queue at a time. dueBatch is the
	// number of due recipients that are read for each domain.
	domainBatch = 64
	dueBatch    = 100
	// claimBatch is the approximate number of recipients that one command claims.
	claimBatch = 1000
	// claimTimeout is the timeout for a claim command.
	claimTimeout = 5 * time.Second
	// busyPause is how long a domain is skipped when its sending node is at capacity.
	busyPause = time.Second
	// minRefillPause is the shortest pause for a domain whose sending node has mail queued for it.
	minRefillPause = 5 * time.Millisecond
	// maxPause caps the pause that a sending node can request.
	maxPause = time.Hour
)

// A dispatcher finds due mail in the shards that this node leads and hands it to the sending nodes.
// It keeps no copy of the queue, only a record of recent offers and a timetable of domains.
type dispatcher struct {
	cfg     *Config
	service *Service
	jitter  *jitter

	mu      sync.Mutex                    // guards the fields below
	led     map[covey.ShardID]*leaderTerm // nil after run has returned
	running bool                          // no pass starts until this is true
	failed  func(error)                   // set by run
	passes  sync.WaitGroup
	failing routeFailures // as of the last poll
}

// A leaderTerm holds the dispatcher's state for one Raft term in which this node leads a shard.
type leaderTerm struct {
	shard  covey.ShardID
	term   uint64
	ctx    context.Context
	cancel context.CancelFunc

	sending, reporting passState                 // guarded by dispatcher.mu
	overdue            []storage.OutgoingMessage // for the next sending pass; guarded by dispatcher.mu
	resumed            []storage.Selection       // as overdue

	// Used only by sending passes, which never overlap.
	caughtUp      bool                       // everything committed in earlier terms has been applied locally
	lastSettle    time.Time                  // time of the last check of open attempts
	lastSkewCheck time.Time                  // time of the last correctSkew check
	skewCursor    uint64                     // last message that correctSkew checked; 0: start over
	lastContact   map[covey.NodeID]time.Time // when each node last responded; initially from lastPossibleContact
	unresponsive  map[covey.NodeID]time.Time // unresponsive nodes, and until when they are skipped
	readerID      *byte                      // identifies the term to a queueTracker, without keeping its state in memory
	timetable     *timetable
	listing       listing
	lastReset     time.Time // of the timetable
	lastPass      time.Time // on the wall clock
	offered       offers
	rerouting     rerouting
	activations   activationWatch
	refill        *time.Timer // starts a pass when a short pause ends; nil until needed

	reopen  atomic.Bool // the next pass must end all pauses and clear t.offered
	emptied atomic.Bool // the queue has been empty, so the next pass can free the timetable

	reports reportState // used only by reporting passes, which never overlap
	scan    queueScan   // used only by poll
	hadMail bool        // at the last poll; used only by poll
}

// A passState tracks the background passes (scans of a shard's queue) for sending or for reporting.
type passState struct{ busy, again, failed bool }

func newDispatcher(cfg *Config, service *Service) *dispatcher {
	return &dispatcher{cfg: cfg, service: service, jitter: newJitter(cfg.Source), led: make(map[covey.ShardID]*leaderTerm)}
}

func (d *dispatcher) lead(id covey.ShardID, term uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	old := d.led[id]
	if d.led == nil || old != nil && old.term == term {
		return
	}
	if old != nil {
		old.cancel()
		delete(d.led, id)
	}
	if term > 0 {
		t := &leaderTerm{
			shard: id, term: term, readerID: new(byte), timetable: newTimetable(), offered: make(offers),
			lastContact: make(map[covey.NodeID]time.Time), unresponsive: make(map[covey.NodeID]time.Time),
		}
		t.ctx, t.cancel = context.WithCancel(context.Background())
		routes := d.cfg.routes()
		t.rerouting = rerouting{from: routes, to: routes}
		t.activations = activationWatch{cfg: d.cfg, domains: make(map[string]bool)}
		d.led[id] = t
	}
}

func (d *dispatcher) kick(id covey.ShardID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if t := d.led[id]; t != nil && d.running {
		d.startPassLocked(t, &t.sending, d.pass)
	}
}

// reopen unpauses all domains.
func (d *dispatcher) reopen() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, t := range d.led {
		t.reopen.Store(true)
	}
}

// run polls all shards on each tick until ctx is done.
func (d *dispatcher) run(ctx context.Context, tick <-chan time.Time) {
	d.mu.Lock()
	d.running = true
	d.failed = func(err error) { nodejob.Fail(ctx, err) }
	d.mu.Unlock()
	for ctx.Err() == nil {
		nodejob.Do(ctx, d.poll)
		select {
		case <-ctx.Done():
		case <-tick:
		}
	}
	d.mu.Lock()
	for _, t := range d.led {
		t.cancel()
	}
	d.led = nil
	d.mu.Unlock()
	d.passes.Wait()
}

// poll starts passes for each shard that has queued mail.
func (d *dispatcher) poll() {
	d.mu.Lock()
	led := maps.Clone(d.led)
	d.mu.Unlock()
	var waiting, held, pending int
	var oldest time.Time
	var journal journalCounts
	failing := make(routeFailures)
	for id, t := range led {
		r, err := d.cfg.Shards.Local(id)
		if err != nil {
			continue
		}
		messages, recipients, since, err := r.OutgoingLength()
		if err != nil || messages == 0 {
			t.scan = queueScan{}
			if t.hadMail {
				t.hadMail = false
				t.emptied.Store(true)
				d.kick(id)
			}
			continue
		}
		t.hadMail = true
		counts := t.scan.advance(d.cfg, r, countBatch/len(led)+1)
		maps.Copy(failing, t.scan.failed)
		maps.Copy(failing, t.scan.failing)
		held += counts.held
		pending += counts.pending
		journal.entries += counts.journal.entries
		journal.oldest = max(journal.oldest, counts.journal.oldest)
		waiting += recipients
		if oldest.IsZero() || since.Before(oldest) {
			oldest = since
		}
		d.mu.Lock()
		if d.led[id] == t {
			t.overdue, t.resumed = t.scan.overdue, t.scan.resumed
			d.startPassLocked(t, &t.sending, d.pass)
			d.startPassLocked(t, &t.reporting, d.service.sendReports)
		}
		d.mu.Unlock()
	}
	d.mu.Lock()
	d.failing = failing
	d.mu.Unlock()
	d.cfg.Metrics.setQueue(waiting, oldest, d.cfg.Now())
	d.cfg.Metrics.setPauses(d.service.sender.pauses())
	d.cfg.Metrics.held.Set(float64(held))
	d.cfg.Metrics.pending.Set(float64(pending))
	d.cfg.Metrics.journal.Set(float64(journal.entries))
	d.cfg.Metrics.journalAge.Set(journal.oldest.Seconds())
}

// startPassLocked starts a pass. If one is already running, it schedules another to follow it.
func (d *dispatcher) startPassLocked(t *leaderTerm, state *passState, pass func(*leaderTerm) error) {
	if state.busy {
		state.again = true
		return
	}
	state.busy = true
	d.passes.Go(func() {
		for again := true; again; {
			err := pass(t)
			if err != nil && !state.failed && t.ctx.Err() == nil {
				d.cfg.Logger.Warn("cannot process the shard's outbound queue", "shard", uint32(t.shard), "err", err)
			}
			d.mu.Lock()
			if d.failed != nil && t.ctx.Err() == nil {
				d.failed(err)
			}
			again = state.again && t.ctx.Err() == nil
			state.busy, state.again, state.failed = again, false, err != nil
			d.mu.Unlock()
		}
	})
}

// A dueMail holds a domain's due messages, or the first batch of them.
type dueMail struct {
	domain     string
	route      routeKey
	lane       string
	pin        string // the receiver by which the sending node is chosen, if it has an operator's limit
	recipients int
	messages   []storage.OutgoingMessage
	offer      bool // the sending node claims the messages itself
	arrival    bool // the messages are new, and go ahead of any backlog
	overdue    bool // the messages are offered out of order, which does not affect the timetable
}

// open returns a reader for the shard. The first call in a term waits until everything committed in
// earlier terms has been applied.
func (d *dispatcher) open(t *leaderTerm) (storage.Reader, error) {
	if t.caughtUp {
		return d.cfg.Shards.Local(t.shard)
	}
	shard, err := d.cfg.Shards.Read(t.ctx, t.shard)
	if t.caughtUp = err == nil; t.caughtUp {
		// Delay the first check of open attempts: the previous leader's jobs may still be in
		// transit.
		t.lastSettle = d.cfg.Now().Add(callTimeout - settleInterval)
	}
	return shard, err
}

// dispatch hands due mail to the sending nodes.
func (d *dispatcher) dispatch(t *leaderTerm, due []dueMail) error {
	for node, batches := range d.service.chooseSenders(t, d.cfg.byRouteAndLane(due)) {
		first, recipients := 0, 0
		for i, mail := range batches {
			recipients += countRecipients(mail.messages)
			if recipients == 0 || recipients < claimBatch && i < len(batches)-1 {
				continue
			}
			if mail.offer {
				d.offer(t, node, batches[first:i+1])
			} else if err := d.claimAndAssign(t, node, messagesOf(batches[first:i+1])); err != nil {
				return err
			}
			first, recipients = i+1, 0
		}
	}
	return nil
}

func messagesOf(due []dueMail) (list []storage.OutgoingMessage) {
	for _, mail := range due {
		list = append(list, mail.messages...)
	}
	return list
}

// claimAndAssign claims messages on behalf of a node whose version is too old to claim them itself,
// and passes the claimed messages to that node.
func (d *dispatcher) claimAndAssign(t *leaderTerm, node covey.NodeID, due []storage.OutgoingMessage) error {
	cmd := storage.Attempt{Node: node, Time: d.cfg.Now()}
	for i := range due {
		cmd.Messages = append(cmd.Messages, selection(&due[i]))
	}
	res, err := d.propose(t, cmd)
	if err != nil {
		return err
	}
	claimed := recipientSet(res.Outgoing)
	var jobs []job
	for _, m := range due {
		if m = claimedOnly(m, claimed); len(m.Recipients) > 0 {
			jobs = append(jobs, job{Shard: t.shard, Begun: cmd.Time, Message: m})
		}
	}
	if len(jobs) == 0 {
		return nil
	}
	t.lastContact[node] = cmd.Time
	_, err = d.service.call(context.WithoutCancel(t.ctx), node, request{Jobs: jobs})
	switch {
	case errors.Is(err, covey.Unavailable): // the node certainly did not receive them
		return d.cancelAttempts(t, node, cmd.Time, jobs)
	case err != nil: // the node may have received them; settle will check
		d.cfg.Logger.Warn("sending node is not responding", "sender", node.String(), "messages", len(jobs), "err", err)
	}
	return nil
}

// propose proposes a command and waits for the result even if the term ends. Otherwise an attempt
// could be recorded in the shard but never assigned to a node, and would stay open.
func (d *dispatcher) propose(t *leaderTerm, cmd storage.Command) (*storage.Result, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.ctx), claimTimeout)
	defer cancel()
	return d.cfg.Propose(ctx, t.shard, t.term, cmd)
}

func (d *dispatcher) cancelAttempts(t *leaderTerm, node covey.NodeID, begun time.Time, jobs []job) error {
	cmd := storage.Outcome{Node: node, Time: begun}
	for i := range jobs {
		cmd.Results = append(cmd.Results, storage.AttemptResult{Selection: selection(&jobs[i].Message), End: storage.NotBegun})
	}
	_, err := d.propose(t, cmd)
	return err
}

func selection(m *storage.OutgoingMessage) storage.Selection {
	s := storage.Selection{Message: m.Number}
	for _, r := range m.Recipients {
		s.Recipients = append(s.Recipients, r.Number)
	}
	return s
}

func countRecipients(list []storage.OutgoingMessage) (n int) {
	for i := range list {
		n += len(list[i].Recipients)
	}
	return n
}

// claimedOnly returns m with only its claimed recipients. Their attempt counts include the new
// attempt.
func claimedOnly(m storage.OutgoingMessage, claimed map[recipientID]bool) storage.OutgoingMessage {
	var rest []storage.OutgoingRecipient
	for _, r := range m.Recipients {
		if claimed[recipientID{m.Number, r.Number}] {
			r.Tries++
			rest = append(rest, r)
		}
	}
	m.Recipients = rest
	return m
}

// dropRecalled removes canceled scheduled messages from the queue and returns the other due
// messages. A user cancels a message by deleting the copy in their mailbox. This is checked only
// when the message becomes due, because until then the copy can be restored from Trash.
func (d *dispatcher) dropRecalled(t *leaderTerm, shard storage.Reader, due []storage.OutgoingMessage) (rest []storage.OutgoingMessage, err error) {
	rest = slices.DeleteFunc(due, func(m storage.OutgoingMessage) bool {
		recalled := false
		if err == nil && !m.NotBefore.IsZero() && m.Recipients[0].Tries == 0 {
			if d.stopped(t, &m) {
				return true
			}
			recalled, err = d.dropIfRecalled(t, shard, &m)
		}
		return recalled
	})
	return rest, err
}

// stopped reports whether Config.Stop keeps a message from being sent now.
func (d *dispatcher) stopped(t *leaderTerm, m *storage.OutgoingMessage) bool {
	if d.cfg.Stop == nil {
		return false
	}
	stopped, err := d.cfg.Stop(t.ctx, t.shard, m)
	if err != nil && !errors.Is(err, covey.NotFound) { // the message stays due, and must not hold up the others
		d.cfg.Logger.Warn("cannot check the sender of a scheduled message", "delivery", m.ID.String(), "err", err)
	}
	return stopped || err != nil
}

// minWithdrawDelay is the shortest delay for which Config.Withdraw is called. Shorter ones are the
// period for undoing a send, which nearly every message from webmail has.
const minWithdrawDelay = 90 * time.Second

// dropIfRecalled removes a scheduled message that its author has canceled or may no longer send,
// and reports whether it did.
func (d *dispatcher) dropIfRecalled(t *leaderTerm, shard storage.Reader, m *storage.OutgoingMessage) (bool, error) {
	list, err := shard.Letters(m.Account, m.Number-1, 1)
	if err != nil || len(list) == 0 || list[0].Number != m.Number {
		return false, err
	}
	if !list[0].Recalled() {
		if d.cfg.Withdraw == nil || list[0].Begun() || m.NotBefore.Sub(m.Time) < minWithdrawDelay {
			return false, nil
		}
		withdrawn, err := d.cfg.Withdraw(t.ctx, &list[0])
		if err != nil { // the message stays due, and must not hold up the others
			d.cfg.Logger.Warn("cannot check a scheduled message", "delivery", m.ID.String(), "err", err)
		}
		return withdrawn || err != nil, nil
	}
	_, err = d.propose(t, storage.ChangeOutgoing{Selection: storage.Selection{Message: m.Number}, Change: storage.Remove, Time: d.cfg.Now()})
	if err != nil {
		return false, err
	}
	d.cfg.Logger.Info("send canceled", "delivery", m.ID.String(), "from", m.Sender, "rcpts", len(list[0].Recipients))
	return true, nil
}
