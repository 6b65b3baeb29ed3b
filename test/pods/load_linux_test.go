package pods

import (
	"context"
	"sync"
	"time"
)

const (
	maxOutage = 5 * time.Second

	// replyTimeout makes a stalled session count as a failure. It is below maxOutage, so that one
	// slow reply on a busy machine does not fail the test if the next attempt succeeds.
	replyTimeout = 3 * time.Second

	sessionInterval = 500 * time.Millisecond
	retryInterval   = 200 * time.Millisecond
)

// An outage lasts from the start of a failed session until a session of that protocol has succeeded.
type outage struct {
	address    string
	start, end time.Time
	cause      error // of the first failure
}

func (o outage) duration() time.Duration { return o.end.Sub(o.start) }

// run uses the protocols in turn until ctx is canceled, and repeats each session until it succeeds.
func (c *client) run(ctx context.Context) {
	sessions := []func() error{c.imap, c.smtp, c.pop3}
	for i := 0; pause(ctx, sessionInterval); i++ {
		session := sessions[i%len(sessions)]
		o := outage{address: c.address, start: time.Now()}
		if o.cause = session(); o.cause == nil {
			continue
		}
		for pause(ctx, retryInterval) && session() != nil {
		}
		o.end = time.Now()
		c.outages = append(c.outages, o)
	}
}

// A load runs clients, and attributes their outages to the phases of a scenario.
type load struct {
	cluster *cluster
	clients []*client
	phases  []phase
	stop    func() // waits for the clients
}

type phase struct {
	name       string
	start, end time.Time
}

// startLoad starts the clients. When the test ends, also by a failure, it reports their outages.
func (c *cluster) startLoad(clients []*client) *load {
	ctx, cancel := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	for _, cl := range clients {
		cl.timeout = replyTimeout
		running.Go(func() { cl.run(ctx) })
	}
	l := &load{cluster: c, clients: clients}
	l.stop = func() {
		cancel()
		running.Wait()
	}
	c.t.Cleanup(l.report)
	return l
}

// phase runs one named part of the scenario.
func (l *load) phase(name string, steps func()) {
	l.cluster.logf("== %s", name)
	start := time.Now()
	defer func() { l.phases = append(l.phases, phase{name, start, time.Now()}) }()
	steps()
}

// report prints the longest outage that began in each phase, and fails the test if it is too long.
func (l *load) report() {
	l.stop()
	t := l.cluster.t
	for _, p := range l.phases {
		var longest outage
		for _, c := range l.clients {
			for _, o := range c.outages {
				if !o.start.Before(p.start) && o.start.Before(p.end) && o.duration() > longest.duration() {
					longest = o
				}
			}
		}
		t.Logf("%-24s took %3.0f s, longest outage %.1f s", p.name, p.end.Sub(p.start).Seconds(), longest.duration().Seconds())
		if longest.cause != nil {
			t.Logf("    %s, from %s: %v", longest.address, longest.start.Format(timeFormat), longest.cause)
		}
		if longest.duration() > maxOutage {
			t.Errorf("%s: an account was unavailable for more than %v", p.name, maxOutage)
		}
	}
}

// expectAcknowledged checks the clients' mail. It waits, because a delivery may still be queued.
func (c *cluster) expectAcknowledged(clients []*client) {
	c.t.Helper()
	total := 0
	for _, cl := range clients {
		cl.timeout = 0
		c.waitFor("all acknowledged mail is there", cl.findAcknowledged)
		total += len(cl.acknowledged)
	}
	c.t.Logf("found all %d acknowledged messages in %d accounts", total, len(clients))
}
