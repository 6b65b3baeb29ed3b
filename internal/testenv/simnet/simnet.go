// Package simnet is a simulated network for tests. It connects nodes in one process, and can drop,
// delay, reorder and duplicate their messages or partition them.
//
// All randomness comes from one seed and all delays use package time, so it works with the fake
// clock of testing/synctest. The random draws depend on the order in which nodes send, so they are
// not reproducible if those goroutines race.
package simnet

import (
	"container/heap"
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/covey-mail/covey"
)

// Conditions describes how unreliable a network is. The zero value delivers every message exactly
// once, in order and without delay.
type Conditions struct {
	Loss      float64       // probability that a message is lost, 0 to 1
	Duplicate float64       // probability that a message arrives twice, 0 to 1
	MinDelay  time.Duration // each message takes between MinDelay …
	MaxDelay  time.Duration // … and MaxDelay, and so may overtake others
}

// A Net carries messages of type M between nodes. Create one with New. It is safe for concurrent
// use.
type Net[M any] struct {
	wake chan struct{} // signals that the head of the queue may have changed

	mu         sync.Mutex // guards the fields below
	rand       *rand.Rand
	conditions Conditions
	nodes      map[covey.NodeID]func(from covey.NodeID, m M)
	cuts       map[link]bool
	queue      deliveries[M]
	number     uint64
	counts     Counts
}

// Counts holds the number of messages by outcome.
type Counts struct {
	Delivered, Duplicated, Lost, Cut uint64
}

type link struct{ from, to covey.NodeID }

// New returns a network with the given seed and conditions. Nothing is delivered before Run.
func New[M any](seed uint64, conditions Conditions) *Net[M] {
	return &Net[M]{
		wake:       make(chan struct{}, 1),
		rand:       rand.New(rand.NewPCG(seed, 0x6e6574)),
		conditions: conditions,
		nodes:      map[covey.NodeID]func(covey.NodeID, M){},
		cuts:       map[link]bool{},
	}
}

// Join sets the function that receives id's messages, replacing any earlier one. Calls to receive
// are serialized across all nodes and must not block. A duplicated message is the same value both
// times.
func (n *Net[M]) Join(id covey.NodeID, receive func(from covey.NodeID, m M)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.nodes[id] = receive
}

// Leave removes a node from the network, and messages in flight to it are lost. A call to its
// receive function may still be running.
func (n *Net[M]) Leave(id covey.NodeID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.nodes, id)
}

// SetConditions changes the conditions for messages sent from now on.
func (n *Net[M]) SetConditions(w Conditions) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.conditions = w
}

// Cut severs the link from one node to another, in that direction only. Messages in flight are also
// lost.
func (n *Net[M]) Cut(from, to covey.NodeID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cuts[link{from, to}] = true
}

// Split partitions the network, severing all links between nodes on different sides.
func (n *Net[M]) Split(sides ...[]covey.NodeID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for i, side := range sides {
		for j, other := range sides {
			if i == j {
				continue
			}
			for _, a := range side {
				for _, b := range other {
					n.cuts[link{a, b}] = true
				}
			}
		}
	}
}

// Connected reports whether the link from one node to another is intact. It is for tests that also
// transfer data without Send.
func (n *Net[M]) Connected(from, to covey.NodeID) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.cuts[link{from, to}]
}

// Heal restores all links.
func (n *Net[M]) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.cuts)
}

// Counts returns the message counts so far.
func (n *Net[M]) Counts() Counts {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.counts
}

// Send queues a message. It does not block.
func (n *Net[M]) Send(from, to covey.NodeID, m M) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.rand.Float64() < n.conditions.Loss {
		n.counts.Lost++
		return
	}
	n.queueLocked(from, to, m)
	if n.rand.Float64() < n.conditions.Duplicate {
		n.counts.Duplicated++
		n.queueLocked(from, to, m)
	}
	select {
	case n.wake <- struct{}{}:
	default:
	}
}

func (n *Net[M]) queueLocked(from, to covey.NodeID, m M) {
	delay := n.conditions.MinDelay
	if span := n.conditions.MaxDelay - n.conditions.MinDelay; span > 0 {
		delay += time.Duration(n.rand.Int64N(int64(span)))
	}
	n.number++
	heap.Push(&n.queue, delivery[M]{time.Now().Add(delay), n.number, link{from, to}, m})
}

// Run delivers messages until ctx is done. Messages still in flight are then lost.
func (n *Net[M]) Run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		wait, pending := n.deliver()
		var due <-chan time.Time
		if pending {
			timer.Reset(wait)
			due = timer.C
		}
		select {
		case <-ctx.Done():
			return
		case <-n.wake:
		case <-due:
		}
	}
}

// deliver delivers the messages that are due, and returns the time until the next one.
func (n *Net[M]) deliver() (wait time.Duration, pending bool) {
	for {
		n.mu.Lock()
		if len(n.queue) == 0 {
			n.mu.Unlock()
			return 0, false
		}
		if wait := time.Until(n.queue[0].at); wait > 0 {
			n.mu.Unlock()
			return wait, true
		}
		d := heap.Pop(&n.queue).(delivery[M])
		receive := n.nodes[d.to]
		switch {
		case n.cuts[d.link]:
			n.counts.Cut++
			receive = nil
		case receive == nil:
			n.counts.Lost++
		default:
			n.counts.Delivered++
		}
		n.mu.Unlock()
		if receive != nil {
			receive(d.from, d.message)
		}
	}
}

// A delivery is a message in flight.
type delivery[M any] struct {
	at     time.Time
	number uint64 // breaks ties, so that the first sent arrives first
	link
	message M
}

// deliveries is a min-heap ordered by due time.
type deliveries[M any] []delivery[M]

func (q deliveries[M]) Len() int      { return len(q) }
func (q deliveries[M]) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q deliveries[M]) Less(i, j int) bool {
	if !q[i].at.Equal(q[j].at) {
		return q[i].at.Before(q[j].at)
	}
	return q[i].number < q[j].number
}
func (q *deliveries[M]) Push(x any) { *q = append(*q, x.(delivery[M])) }
func (q *deliveries[M]) Pop() any {
	old := *q
	last := old[len(old)-1]
	old[len(old)-1] = delivery[M]{}
	*q = old[:len(old)-1]
	return last
}
