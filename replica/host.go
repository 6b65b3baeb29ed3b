package replica

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/memory"
)

// A Host runs the groups of one node. It is safe for concurrent use.
type Host struct {
	cfg     Config
	metrics *Metrics
	nonce   atomic.Uint64  // last nonce given to a proposal or a round of reads
	frames  memory.Buffers // buffers for entries on their way to the core

	proposed  atomic.Int64 // bytes of pending proposals in all groups
	unwritten atomic.Int64 // bytes of entries in batches that are not yet written

	adding sync.Mutex               // held by Add; acquired before mu
	forced map[covey.ShardID]uint64 // terms given to Force; guarded by adding
	mu     sync.RWMutex             // guards the following
	groups map[covey.ShardID]*group
	order  []*group // the groups in the order they were added

	events    *queue[event] // for the loop
	now       atomic.Uint64 // current tick
	offers    offers
	fetchPace pace
	pair      atomic.Pointer[PairStatus]
	inbound   atomic.Int64  // bytes of peer messages in events
	full      atomic.Bool   // the log is out of disk space; set by the writer
	stopping  atomic.Bool   // Run is shutting down
	held      atomic.Bool   // see HoldSoleVoters
	started   atomic.Bool   // Run was called
	stopped   chan struct{} // closed when the loop has ended
}

// An event is sent to the loop by another goroutine. handle runs on the loop's goroutine. If the
// loop has ended, drop is called instead, to release any caller that waits for the event.
type event interface {
	handle(*loop)
	drop(*loop)
}

// New returns a Host without groups. It does no I/O.
func New(cfg Config) (*Host, error) {
	if err := cfg.setDefaults(); err != nil {
		return nil, err
	}
	h := &Host{cfg: cfg, metrics: cfg.Metrics, groups: map[covey.ShardID]*group{}, events: newQueue[event](), stopped: make(chan struct{})}
	h.offers.byID = map[uint64]*offer{}
	// Nonces from an earlier run are replayed from the log at startup, and replies to its reads may
	// still arrive. A random starting point keeps them distinct without a counter on disk.
	var origin [8]byte
	rand.Read(origin[:])
	h.nonce.Store(binary.LittleEndian.Uint64(origin[:]))
	return h, nil
}

// Run drives the groups until ctx ends or the log fails. It returns the log's error, if any.
//
// When ctx ends, Run rejects new proposals, gives those in flight two election timeouts to finish,
// and transfers its leaderships to other nodes. When it returns, all its goroutines have exited and
// every state machine is closed, after a final checkpoint unless the log failed.
//
// Run may be called only once.
func (h *Host) Run(ctx context.Context) error {
	if !h.started.CompareAndSwap(false, true) {
		return covey.Errorf(covey.Invalid, "replica: Run was already called")
	}
	l := newLoop(h)
	fetching, endFetches := context.WithCancel(context.Background())
	l.fetchCtx = fetching
	end := make(chan struct{})
	var writer sync.WaitGroup
	writer.Go(func() { l.writeLoop(end) })

	err := l.run(ctx)

	h.stopping.Store(true)
	h.events.close()
	close(h.stopped)
	close(end)
	close(l.jobs)
	writer.Wait()
	endFetches()
	l.dropEvents()
	l.fetchers.Wait()
	for _, g := range l.groups {
		g.tasks.close()
	}
	l.appliers.Wait()
	// Fail waiting callers last, so that proposals applied during shutdown get their real result.
	for _, g := range l.groups {
		g.abandon()
	}
	return errors.Join(err, l.closeMachines(err == nil))
}

// dropEvents drops the events that are still queued after the loop has ended.
func (l *loop) dropEvents() {
	for _, g := range l.groups {
		for _, o := range g.offers {
			l.h.offers.set(o.id, nil)
		}
		g.dropUnusedSnapshot()
		g.failReads(g.reject(rejectedStopping, "stopping"))
		g.endChange(covey.Errorf(covey.Unknown, "shard %d: stopped before the membership change finished", g.id))
	}
	events, _ := l.h.events.drain(nil)
	for _, e := range events {
		e.drop(l)
	}
}

// closeMachines closes the state machines one by one, after a checkpoint if the log is healthy.
func (l *loop) closeMachines(healthy bool) error {
	var errs []error
	for _, g := range l.groups {
		if g.removal != nil {
			g.removal.done <- g.removalResult()
		}
		if g.closed {
			continue
		}
		if healthy && g.stopReason() == nil {
			if err := g.checkpoint(); err != nil && !damage.Is(err) { // as in closeMachine
				errs = append(errs, err)
			}
		}
		if err := g.closeMachine(); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// group returns a group, or NotFound if it is not on this node.
func (h *Host) group(id covey.ShardID) (*group, error) {
	h.mu.RLock()
	g := h.groups[id]
	h.mu.RUnlock()
	if g != nil {
		return g, nil
	}
	return nil, covey.Errorf(covey.NotFound, "shard %d is not on this node", id)
}

func (h *Host) countRejection(reason string) { h.metrics.rejections.WithLabelValues(reason).Inc() }

// Checkpoint makes the group's state durable now, after the tasks already queued, and lets the log
// discard the entries it covers. If ctx ends, Checkpoint returns but the checkpoint continues. It
// returns Unavailable if the host is stopping.
func (h *Host) Checkpoint(ctx context.Context, id covey.ShardID) error {
	g, err := h.group(id)
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	if !g.tasks.put(task{checkpoint: func(err error) { done <- err }}) {
		return covey.Errorf(covey.Unavailable, "checkpoint shard %d: stopping", id)
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return covey.Errorf(covey.Unknown, "checkpoint shard %d: %w", id, ctx.Err())
	}
}

// panicError converts a recovered panic value to an error.
func panicError(id covey.ShardID, operation string, v any) error {
	if err, ok := v.(error); ok {
		return fmt.Errorf("shard %d: %s: %w", id, operation, err)
	}
	return fmt.Errorf("shard %d: %s: %v", id, operation, v)
}
