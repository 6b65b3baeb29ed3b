package mta

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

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
	lastAnswersTime = 500 * time.Millisecond // for what it is asked when its node stops

	firstPause = time.Second // after a sidecar has failed; twice that each time
	lastPause  = time.Hour

	feedPage    = 500    // accounts read at a time: the directory applies nothing meanwhile
	mostTouched = 20_000 // addresses that wait to be told; beyond, the mirror is made anew
)

// A feed starts a Server's sidecar when a connection wants it, and keeps its mirror up to date.
type feed struct {
	*Server
	wanted chan struct{} // a connection is there for a sidecar
	news   chan struct{} // the directory has changed

	mu      sync.RWMutex     // guards what follows; held for reading while the page or the process is used
	process *sidecar.Process // nil: none runs
	ready   bool             // it has had its first update
	anew    bool             // the mirror is to be made anew
	touched map[covey.Address]bool
}

func newFeed(s *Server) *feed {
	f := &feed{Server: s, wanted: make(chan struct{}, 1), news: make(chan struct{}, 1)}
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
	f.mu.RLock()
	p, ready := f.process, f.ready
	f.mu.RUnlock()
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
	const never = 10 * 365 * 24 * time.Hour // only the sidecar sees whether the peer is idle
	c.Renew(serve.Limits{Idle: never, Write: limits.Write})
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
		err := f.attend(ctx)
		if ctx.Err() != nil {
			return
		}
		if time.Since(began) > lastPause {
			pause = firstPause
		}
		f.log.Warn("the process for an MTA's look-ups failed: the node answers them, slower under load", "err", err, "again_in", pause)
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// attend runs one sidecar until it fails, or ctx ends.
func (f *feed) attend(ctx context.Context) (err error) {
	cmd := f.cfg.Sidecar()
	p, err := sidecar.Start(cmd)
	if err != nil {
		return err
	}
	f.log.Info("started a process for an MTA's look-ups", "pid", cmd.Process.Pid)
	f.use(p)
	stop := sync.OnceValue(p.Stop)
	defer context.AfterFunc(ctx, func() { _ = stop() })() // Send may wait for one that hangs
	err = f.tell(ctx, p)
	if ended := stop(); ended != nil { // it says more
		err = ended
	}
	f.use(nil)
	p.Close()
	return err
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
	f.mu.RLock()
	defer f.mu.RUnlock()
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
	var rest *directory.Page // the accounts that the mirror lacks; nil: none
	var last update
	var sent time.Time
	for ctx.Err() == nil {
		u, err := f.changes()
		if u.Anew {
			rest = &directory.Page{Limit: feedPage}
		}
		if err == nil && rest != nil {
			rest, err = f.addPage(&u, *rest)
		}
		if err != nil {
			return err
		}
		if u.Anew || len(u.Accounts) > 0 || !u.Routes.equal(last.Routes) || time.Since(sent) >= aliveEvery {
			if err := p.Send(u); err != nil {
				return err
			}
			last, sent = u, time.Now()
			f.mu.Lock()
			f.ready = f.ready || rest == nil
			f.mu.Unlock()
		}
		if rest == nil {
			select {
			case <-ctx.Done():
			case <-f.news:
			case <-tick.C:
			}
		}
	}
	return nil
}

// changes returns what has changed since the last call. What changes while it reads the
// directory has a later version, and is in the next update.
func (f *feed) changes() (update, error) {
	f.mu.Lock()
	u := update{Version: f.process.Page[versionWord].Load(), Anew: f.anew}
	touched := f.touched
	f.anew, f.touched = false, make(map[covey.Address]bool)
	f.mu.Unlock()
	u.Routes = f.routes()
	if u.Anew {
		for _, d := range f.cfg.Directory.Domains() {
			u.Domains = append(u.Domains, d.Name)
		}
		return u, nil
	}
	for addr := range touched {
		a, err := f.cfg.Directory.Lookup(f.ctx, addr)
		if err != nil && !errors.Is(err, covey.NotFound) {
			return u, err
		}
		u.Accounts = append(u.Accounts, change{addr, mirrorOf(a)})
	}
	return u, nil
}

// addPage adds a page of accounts to an update, and returns the next page; nil after the last.
func (f *feed) addPage(u *update, page directory.Page) (*directory.Page, error) {
	list, err := f.cfg.Directory.Accounts(page)
	if errors.Is(err, covey.NotFound) { // a domain has just gone: the mirror will be made anew
		return nil, nil
	}
	for _, a := range list {
		u.Accounts = append(u.Accounts, change{a.Address, mirrorOf(a)})
	}
	if err != nil || len(list) < page.Limit {
		return nil, err
	}
	page.After = list[len(list)-1].Address
	return &page, nil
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
