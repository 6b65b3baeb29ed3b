// Package probe implements /readyz?replicas, the readiness check for an orchestrator that stops a node
// whenever all others are ready. A node fails it while the cluster cannot rely on that node to keep a
// quorum: its replicas lag or are missing, or it has not taken its predecessor's place yet.
//
// Load balancers use the same check, which sets two limits. A node never fails because of another node's
// fault, and the last node that serves clients passes whatever its replicas' state.
//
// Only a shard's leader knows for sure that a follower lags, so a check queries the other nodes. Checks
// run on request: a cluster that does not use them pays nothing.
package probe

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/replica"
)

const (
	// queryTimeout limits the queries of one check.
	queryTimeout = 3 * time.Second
	// maxWait is how long a request waits for a check before it returns the previous result. A slow
	// peer must not make this node's probe time out.
	maxWait = 500 * time.Millisecond
	// resultTTL is how long a result can stand in for the next one.
	resultTTL = 15 * time.Second
)

// A Config holds the dependencies of a Probe. All fields are required.
type Config struct {
	Self      covey.NodeID
	Links     *cluster.Links
	Member    *cluster.Member
	Host      *replica.Host
	Directory *directory.Service
	Ready     func() error // the result of plain /readyz
	Logger    *slog.Logger
}

// A state is the result of a check. The values are part of the peer protocol.
type state string

const (
	healthy    state = "healthy"
	deciding   state = "deciding"    // it has just found a problem, and is asking whether another node passes
	lastResort state = "last_resort" // it has a problem, but passes because no other node does
	failing    state = "failing"
)

// A Probe checks this node. Its methods may be called concurrently.
type Probe struct {
	cfg      Config
	started  time.Time
	requests chan struct{}

	// Only Run uses these.
	assessor      assessor
	peers         map[covey.NodeID]state // as last reported
	nameIsCurrent bool

	mu      sync.Mutex // guards the following
	state   state
	problem string
	checked time.Time
	done    chan struct{} // closed when the next result is stored
}

// New returns a Probe and registers its handler for the queries of other nodes. Call Run to start it.
func New(cfg Config) *Probe {
	p := &Probe{cfg: cfg, started: time.Now(), requests: make(chan struct{}, 1), done: make(chan struct{})}
	cfg.Links.Handle(cluster.MethodProbe, p.serveReport)
	return p
}

// Run performs the checks that Check requests, until ctx ends.
func (p *Probe) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.requests:
			job.Do(ctx, func() { p.check(ctx) })
		}
	}
}

// Check returns an error if this node fails the probe. If it passes only as the last resort, the
// warning describes its problem. The caller checks plain readiness first.
func (p *Probe) Check(ctx context.Context) (warning string, err error) {
	p.mu.Lock()
	done := p.done
	hasResult := time.Since(p.checked) < resultTTL
	p.mu.Unlock()
	select {
	case p.requests <- struct{}{}:
	default:
	}
	wait := maxWait
	if !hasResult {
		wait = resultTTL
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	select {
	case <-done:
		hasResult = true
	case <-ctx.Done():
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !hasResult:
		return "", covey.Errorf(covey.Unavailable, "this node has not checked its replicas yet")
	case p.state == failing:
		return "", covey.Errorf(covey.Unavailable, "%s", p.problem)
	case p.state == lastResort:
		return "ready only because no other node is: " + p.problem, nil
	}
	return "", nil
}

func (p *Probe) check(ctx context.Context) {
	o := p.observe(ctx)
	problem := p.assessor.problem(o, time.Now())
	if problem == "" {
		p.store(healthy, "")
		return
	}
	// Two nodes that find a problem at the same time must not each rely on the other to stay ready.
	// So this node stops reporting that it is healthy before it asks them.
	was := p.beginDeciding()
	if was == healthy {
		p.query(ctx)
	}
	p.store(decide(p.cfg.Self, was, p.peers), problem)
}

// decide returns the state of a node that has a problem, given its previous state and those of the
// nodes that it can reach. If several have become the last resort, the one with the lowest ID remains.
func decide(self covey.NodeID, was state, peers map[covey.NodeID]state) state {
	for id, s := range peers {
		yields := was != lastResort || id < self
		if s == healthy || s == lastResort && yields {
			return failing
		}
	}
	return lastResort
}

// beginDeciding stops reporting this node as healthy, and returns what was being reported.
func (p *Probe) beginDeciding() (was state) {
	p.mu.Lock()
	defer p.mu.Unlock()
	was = p.reportedLocked()
	if was == healthy {
		p.state = deciding
	}
	return was
}

// reportedLocked returns the state for other nodes. If nothing probes this node, nothing takes it out
// of service either.
func (p *Probe) reportedLocked() state {
	if p.state != deciding && time.Since(p.checked) >= resultTTL {
		return healthy
	}
	return p.state
}

func (p *Probe) store(s state, problem string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case s == p.state:
	case s == failing:
		p.cfg.Logger.Warn("this node fails /readyz?replicas", "reason", problem)
	case s == lastResort:
		p.cfg.Logger.Warn("this node passes /readyz?replicas only because no other node does", "reason", problem)
	case p.problem != "":
		p.cfg.Logger.Info("this node passes /readyz?replicas")
	}
	p.state = s
	p.problem = problem
	p.checked = time.Now()
	close(p.done)
	p.done = make(chan struct{})
}
