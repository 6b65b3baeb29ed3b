package mta

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/internal/sidecar"
	"github.com/covey-mail/covey/internal/socketmap"
)

const (
	// keptAfter questions on one connection show that an MTA keeps it. For fewer, handing it
	// over would cost more than it saves. If that fails it is tried after as many again.
	keptAfter = 16

	routesEvery     = 100 * time.Millisecond // how long a sidecar may name a shard's last leader
	aliveEvery      = time.Second            // how often it has to show that it runs
	validFor        = 5 * time.Second        // how long it answers without an update
	lastAnswersTime = 500 * time.Millisecond // for what it is asked when its node stops

	firstPause = time.Second // after a sidecar has failed; twice that each time
	lastPause  = time.Hour

	feedPage    = 500    // accounts read at a time: the directory applies nothing meanwhile
	mostTouched = 20_000 // addresses that wait to be told; beyond, the mirror is made anew
)

// A feed starts a Server's sidecar when a connection wants it, and keeps its mirror up to date.
type feed struct {
	cfg      Config
	log      *slog.Logger
	counters *lookupCounters
	failures prometheus.Counter
	wanted   chan struct{} // a connection is there for a sidecar
	news     chan struct{} // the directory has changed

	// mu guards what follows, and keeps the process's page mapped. The directory is locked
	// before it, so nobody who holds it may read the directory.
	mu      sync.Mutex
	process *sidecar.Process // nil: none runs
	ready   bool             // it has had all accounts once
	anew    bool             // the mirror is to be made anew
	touched map[covey.Address]bool
}

func newFeed(s *Server) *feed {
	f := &feed{cfg: s.cfg, log: s.log, counters: s.counters, wanted: make(chan struct{}, 1), news: make(chan struct{}, 1)}
	f.failures = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "covey_mta_sidecar_failures_total",
		Help: "Times that the process which answers an MTA's look-ups did not start, died or hung.",
	})
	s.cfg.Directory.WatchAddresses(f.touch)
	return f
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// touch has the sidecar pass questions on until it is told what is under an address now.
func (f *feed) touch(a covey.Address) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.process == nil {
		return
	}
	f.process.Page[versionWord].Add(1)
	if f.anew = f.anew || a.IsZero() || len(f.touched) >= mostTouched; !f.anew {
		f.touched[a] = true
	}
	signal(f.news)
}

// handOver gives a connection to the sidecar, if there is one, and reports whether it did. From
// then on c has the questions that the sidecar passes on.
func (f *feed) handOver(c *serve.Conn) bool {
	f.mu.Lock()
	p, ready := f.process, f.ready
	f.mu.Unlock()
	if !ready {
		signal(f.wanted)
		return false
	}
	passed, err := p.Give(c.Conn)
	if err != nil {
		f.log.Debug("a connection stays with the node", "err", err)
		return false
	}
	c.Replace(passed)
	return true
}

// run runs a sidecar whenever one is wanted, until ctx ends.
func (f *feed) run(ctx context.Context) {
	for pause := firstPause; ; pause = min(2*pause, lastPause) {
		select {
		case <-ctx.Done():
			return
		case <-f.wanted:
		}
		began := time.Now()
		err := f.runOne(ctx)
		if ctx.Err() != nil {
			return
		}
		if time.Since(began) > lastPause {
			pause = firstPause
		}
		f.failures.Inc()
		f.log.Warn("sidecar failed: the node answers the MTA's look-ups, slower under load", "err", err, "none_for", pause)
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// runOne runs one sidecar until it fails, or ctx ends.
func (f *feed) runOne(ctx context.Context) error {
	cmd := f.cfg.Sidecar()
	p, err := sidecar.Start(cmd)
	if err != nil {
		return err
	}
	f.log.Info("sidecar started for the MTA's look-ups", "pid", cmd.Process.Pid)
	f.use(p)
	stop := sync.OnceValue(p.Stop)
	defer context.AfterFunc(ctx, func() { _ = stop() })() // Send may wait for one that hangs
	err = f.tell(ctx, p)
	if ended := stop(); ended != nil && !errors.Is(err, sidecar.ErrHangs) {
		err = ended // how it died says more than a broken pipe
	}
	f.use(nil)
	p.Close()
	return fmt.Errorf("process %d: %w", cmd.Process.Pid, err)
}

// use makes p the sidecar in the place of the last one.
func (f *feed) use(p *sidecar.Process) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.countLocked()
	f.process, f.ready, f.anew, f.touched = p, false, true, nil
}

// count adds the sidecar's look-ups to the node's metrics.
func (f *feed) count() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.countLocked()
}

func (f *feed) countLocked() {
	if f.process == nil {
		return
	}
	for i := range counts {
		if n := f.process.Page[countWords+i].Swap(0); n > 0 {
			f.counters.add(i, n)
		}
	}
}

// tell sends updates until one fails, or ctx ends.
func (f *feed) tell(ctx context.Context, p *sidecar.Process) error {
	tick := time.NewTicker(routesEvery)
	defer tick.Stop()
	var rest []directory.Page // the accounts that the mirror lacks, domain by domain
	var last routes
	var sent time.Time
	for {
		u, err := f.changes(ctx)
		if u.Anew {
			rest = f.addDomains(&u)
		}
		if err == nil {
			rest, err = f.addAccounts(&u, rest)
		}
		if err != nil {
			return err
		}
		if u.Anew || len(u.Domains)+len(u.Accounts) > 0 || !u.Routes.equal(last) || time.Since(sent) >= aliveEvery {
			if err := p.Send(u); err != nil {
				return err
			}
			last, sent = u.Routes, time.Now()
		}
		if len(rest) > 0 {
			signal(f.news)
		} else {
			f.mu.Lock()
			f.ready = true
			f.mu.Unlock()
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-f.news:
		case <-tick.C:
		}
	}
}

// changes returns what has changed since the last call. What changes while it reads the
// directory has a later version, and is in the next update.
func (f *feed) changes(ctx context.Context) (update, error) {
	f.mu.Lock()
	u := update{Version: f.process.Page[versionWord].Load(), Anew: f.anew, Domains: make(map[string]bool)}
	touched := f.touched
	f.anew, f.touched = false, make(map[covey.Address]bool)
	f.mu.Unlock()
	u.Routes = f.routes()
	if u.Anew {
		return u, nil
	}
	for addr := range touched {
		if addr.Local == "" {
			u.Domains[addr.Domain] = f.cfg.Directory.Local(addr.Domain)
			continue
		}
		a, err := f.cfg.Directory.Lookup(ctx, addr)
		if err != nil && !errors.Is(err, covey.NotFound) {
			return u, err
		}
		u.Accounts = append(u.Accounts, change{addr, mirrorOf(a)})
	}
	return u, nil
}

// addDomains adds all domains to an update, and returns the first page of each one's accounts.
func (f *feed) addDomains(u *update) (pages []directory.Page) {
	for _, d := range f.cfg.Directory.Domains() {
		u.Domains[d.Name] = true
		pages = append(pages, directory.Page{Domain: d.Name, Limit: feedPage})
	}
	return pages
}

// addAccounts fills an update with accounts from some of the pages, and returns what is left to read.
func (f *feed) addAccounts(u *update, pages []directory.Page) ([]directory.Page, error) {
	for read := 0; len(pages) > 0 && read < feedPage; read++ { // an empty page counts too
		list, err := f.cfg.Directory.Accounts(pages[0])
		if err != nil && !errors.Is(err, covey.NotFound) { // the domain may have gone
			return nil, fmt.Errorf("read accounts: %w", err)
		}
		for _, a := range list {
			u.Accounts = append(u.Accounts, change{a.Address, mirrorOf(a)})
			pages[0].After = a.Address
		}
		if read += len(list); len(list) < feedPage {
			pages = pages[1:]
		}
	}
	return pages, nil
}

// mirrorOf returns what a mirror has of an account, which may be the zero one.
func mirrorOf(a directory.Account) mirrored {
	if a.ID == 0 || a.Origin == directory.Withdrawn {
		return mirrored{}
	}
	return mirrored{Shard: a.Shard, Own: a.Origin == directory.FromCovey}
}

func (f *feed) routes() routes {
	r := routes{Owners: make(map[covey.ShardID]socketmap.LMTP), Here: f.cfg.Here(), Outside: f.cfg.Outside()}
	_, shards := f.cfg.Directory.Cluster()
	for id := covey.ShardID(1); id <= covey.ShardID(shards); id++ {
		if at, ok := f.cfg.Owner(id); ok {
			r.Owners[id] = at
		}
	}
	return r
}

func (r routes) equal(o routes) bool {
	return r.Here == o.Here && r.Outside == o.Outside && maps.Equal(r.Owners, o.Owners)
}
