package nodetest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
)

// A Load continuously delivers mail to every user, rotating through the given nodes, and records
// the results.
type Load struct {
	c      *Cluster
	cancel context.CancelFunc
	done   sync.WaitGroup
	start  time.Time

	mu      sync.Mutex // guards the following fields
	users   map[string]*Ledger
	through []*Node
}

// A Ledger holds the delivery results for one user.
type Ledger struct {
	Acked   []string      // subjects of messages that got a 250 reply
	Unknown []string      // subjects of messages with an unknown outcome
	Refused []string      // negative replies (deferrals and rejections), with their times
	Gap     time.Duration // longest time between two acknowledgments
	Slowest time.Duration // longest delivery attempt

	last time.Time
}

// Load starts delivering to the users created by AddUsers, through the given nodes, until Stop is
// called. Like an MTA, it tries another node if one is down.
func (c *Cluster) Load(through ...*Node) *Load {
	ctx, cancel := context.WithCancel(context.Background())
	l := &Load{c: c, cancel: cancel, users: make(map[string]*Ledger), start: time.Now(), through: through}
	for i, u := range Users() {
		b := &Ledger{last: l.start}
		l.users[u] = b
		l.done.Go(func() { l.deliver(ctx, i, u, b) })
	}
	c.t.Cleanup(func() { l.Stop() })
	return l
}

// Through changes the set of nodes to which the load sends mail.
func (l *Load) Through(nodes ...*Node) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.through = nodes
}

func (l *Load) node(n int) *Node {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.through[n%len(l.through)]
}

// deliver sends to one user until ctx ends.
func (l *Load) deliver(ctx context.Context, number int, user string, b *Ledger) {
	const pause = 5 * time.Millisecond
	for i := 0; ctx.Err() == nil; i++ {
		subject := fmt.Sprintf("%d-%d", number, i)
		began := time.Now()
		l.record(b, subject, began, l.send(ctx, number+i, user, subject))
		ctxtime.Sleep(ctx, pause)
	}
}

// send tries the nodes in turn until one is available, like an MTA with several MX hosts.
func (l *Load) send(ctx context.Context, first int, user, subject string) error {
	for i := first; ; i++ {
		err := l.node(i).Send(user, subject)
		if code := mailclient.Code(err); code != noHost && code != "421" || ctx.Err() != nil {
			return err
		}
		ctxtime.Sleep(ctx, 5*time.Millisecond)
	}
}

func (l *Load) record(b *Ledger, subject string, began time.Time, err error) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	b.Slowest = max(b.Slowest, now.Sub(began))
	switch {
	case err == nil:
		b.Acked = append(b.Acked, subject)
		b.Gap = max(b.Gap, now.Sub(b.last))
		b.last = now
	case mailclient.Code(err) != "":
		b.Refused = append(b.Refused, fmt.Sprintf("%v: %v", now.Sub(l.start).Round(time.Millisecond), err))
	default:
		b.Unknown = append(b.Unknown, subject)
	}
}

// Acked returns the lowest number of acknowledged messages of any user.
func (l *Load) Acked() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	lowest := 1 << 30
	for _, b := range l.users {
		lowest = min(lowest, len(b.Acked))
	}
	return lowest
}

// Mark resets the Gap and Slowest fields of every Ledger, so that they are measured from now.
func (l *Load) Mark() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, b := range l.users {
		b.Gap, b.Slowest, b.last = 0, 0, time.Now()
	}
}

// Ledgers returns a copy of every user's Ledger. Its Gap field also takes into account the time
// since the last acknowledgment.
func (l *Load) Ledgers() map[string]Ledger {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := make(map[string]Ledger)
	for u, b := range l.users {
		c := *b
		c.Acked, c.Unknown, c.Refused = slices.Clone(b.Acked), slices.Clone(b.Unknown), slices.Clone(b.Refused)
		c.Gap = max(c.Gap, time.Since(b.last))
		all[u] = c
	}
	return all
}

// Stop stops the load. It is idempotent.
func (l *Load) Stop() {
	l.cancel()
	l.done.Wait()
}

// More waits until n more messages have been acknowledged for every user.
func (l *Load) More(n int) {
	l.c.t.Helper()
	want := make(map[string]int)
	for u, b := range l.Ledgers() {
		want[u] = len(b.Acked) + n
	}
	l.c.WaitFor("more messages are accepted", func() bool {
		for u, b := range l.Ledgers() {
			if len(b.Acked) < want[u] {
				return false
			}
		}
		return true
	})
}

// Check stops the load and reads every user's INBOX through every running node. Each INBOX must
// contain all acknowledged messages, no duplicates and no rejected messages, with ascending UIDs.
func (l *Load) Check() {
	t := l.c.t
	t.Helper()
	l.Stop()
	for u, b := range l.Ledgers() {
		for _, n := range l.c.Nodes() {
			if n.Running() {
				l.check(n, u, b)
			}
		}
	}
}

func (l *Load) check(n *Node, user string, b Ledger) {
	t := l.c.t
	t.Helper()
	var list []Mail
	var err error
	for end := time.Now().Add(waitTimeout); ; { // retry, because leadership may move during the read
		if list, _, err = n.Inbox(user); err == nil || time.Now().After(end) {
			break
		}
		<-time.After(100 * time.Millisecond)
	}
	if err != nil {
		t.Errorf("INBOX of %s at node %d: %v", user, n.number, err)
		return
	}
	times := make(map[string]int)
	for i, m := range list {
		times[m.Subject]++
		if i > 0 && m.UID <= list[i-1].UID {
			t.Errorf("%s at node %d: UID %d is listed after %d", user, n.number, m.UID, list[i-1].UID)
		}
	}
	for _, s := range b.Acked {
		if times[s] != 1 {
			t.Errorf("%s at node %d: %q was acknowledged but appears %d times", user, n.number, s, times[s])
		}
		delete(times, s)
	}
	for _, s := range b.Unknown {
		if times[s] > 1 {
			t.Errorf("%s at node %d: %q appears %d times", user, n.number, s, times[s])
		}
		delete(times, s)
	}
	for s := range times {
		t.Errorf("%s at node %d: %q was rejected but is in the mailbox", user, n.number, s)
	}
}

// NoFailures fails the test if a delivery was deferred, rejected or has an unknown outcome. If the
// test process stalled (see watchStalls), such failures are expected and are only logged.
func (l *Load) NoFailures() {
	l.c.t.Helper()
	report := l.c.t.Errorf
	if l.c.stalled.Load() {
		report = l.c.t.Logf
	}
	for u, b := range l.Ledgers() {
		if len(b.Refused) > 0 || len(b.Unknown) > 0 {
			report("%s: %d accepted, rejected %q, unknown %q", u, len(b.Acked), b.Refused, b.Unknown)
		}
	}
}
