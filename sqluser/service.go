package sqluser

import (
	"cmp"
	"context"
	"hash/maphash"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/internal/recent"
	"github.com/covey-mail/covey/internal/textedit"
)

// Config configures a Service.
type Config struct {
	Secrets func() []peer.Secret     // the cluster secrets in use; the first one encrypts
	Leads   func() bool              // reports whether this node is the directory leader, which imports domains
	Online  func() []covey.AccountID // lists logged-in accounts, which are refreshed on each tick so that deleting a row ends their sessions; may be nil
	Logger  *slog.Logger
	Now     func() time.Time // nil means time.Now

	// HandOver turns off what the former user of an account has set up in its shard. It is called before
	// the account passes to someone who may be a different person, which does not happen if it fails.
	// It may be nil.
	HandOver func(context.Context, directory.Account) error
}

// A Service implements directory.Outside. It is safe for concurrent use.
type Service struct {
	cfg     Config
	log     *slog.Logger
	lookups *prometheus.CounterVec
	dir     *directory.Service // set by Open
	reload  chan struct{}      // signals that the settings may have changed

	resolver atomic.Pointer[resolver] // nil if the settings are absent or unusable
	setupErr atomic.Pointer[error]    // why the settings are unusable

	loading sync.Mutex // held while the resolver is replaced, and guards the fields below; taken before mu
	loaded  string     // the stored settings that were last loaded
	stopped bool       // Run has returned

	mu       sync.Mutex // guards problems
	problems [2]string  // the current error message of each task
}

// A task is a part of the Service's work that can fail independently.
type task int

const (
	accountsTask task = iota
	domainsTask
)

// domainRetryInterval is the delay before retrying a failed domain import.
const domainRetryInterval = 5 * time.Second

// New returns a Service. Its lookups fail temporarily until Open is called.
func New(cfg Config) *Service {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.HandOver == nil {
		cfg.HandOver = func(context.Context, directory.Account) error { return nil }
	}
	s := &Service{
		cfg: cfg, log: cfg.Logger.With("component", "sqluser"), reload: make(chan struct{}, 1),
		lookups: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "covey_sqluser_questions_total",
			Help: "Account database lookups by outcome: found, none (not found), useless (unusable row), failed, refused (too many in progress).",
		}, []string{"outcome"}),
	}
	s.setupErr.Store(&errNotReady)
	return s
}

// errNotReady is returned by Ask until the settings have been loaded.
var errNotReady = covey.Errorf(covey.Unavailable, "the account database settings have not been loaded yet")

// Collectors returns the Service's metrics for the caller to register.
func (s *Service) Collectors() []prometheus.Collector { return []prometheus.Collector{s.lookups} }

// Open loads the settings from dir, the account directory that will call Ask, and starts answering
// lookups. The caller must then call Run.
func (s *Service) Open(dir *directory.Service) {
	s.dir = dir
	dir.Watch(func(e directory.Event) {
		if e&directory.SettingsChanged == 0 {
			return
		}
		select {
		case s.reload <- struct{}{}:
		default: // a reload is already pending
		}
	})
	s.load()
}

// Run applies changes to the settings. On each tick it refreshes logged-in accounts and, if this
// node is the directory leader, imports new domains. When ctx is done, it cancels all lookups and
// returns.
func (s *Service) Run(ctx context.Context, tick <-chan time.Time) {
	defer s.stop()
	for {
		err := job.Try(ctx, s.runLeaderTasks)
		if ctx.Err() == nil {
			s.report(domainsTask, err)
		}
		var retry <-chan time.Time
		if err != nil {
			retry = time.After(domainRetryInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-retry:
		case <-tick:
			s.load()
			s.refreshOnline(ctx)
		case <-s.reload:
			s.load()
		}
	}
}

// stop cancels all lookups, and keeps load from opening another source.
func (s *Service) stop() {
	s.loading.Lock()
	defer s.loading.Unlock()
	s.stopped = true
	if a := s.resolver.Load(); a != nil {
		stopping := covey.Errorf(covey.Unavailable, "the node is stopping")
		s.setupErr.Store(&stopping) // set before clearing the resolver, so that Ask never reports an address as unknown
		s.resolver.Store(nil)
		a.close()
	}
}

// load applies the settings stored in the directory. It does not connect to the new source, and waits only
// for the canceled lookups of the old one, each of which has a timeout.
func (s *Service) load() {
	s.loading.Lock()
	defer s.loading.Unlock()
	text := s.dir.Text(Name)
	same := text == s.loaded && s.setupErr.Load() == nil // retry after an error: a missing secret may have arrived
	if same || s.stopped {
		return
	}
	s.loaded = text
	next, err := s.newResolver(text)
	if err != nil {
		err = unavailable(kindOf(text), err)
		s.setupErr.Store(&err)
	}
	old := s.resolver.Swap(next)
	if err == nil {
		s.setupErr.Store(nil)
	}
	s.report(accountsTask, err)
	if old != nil {
		old.close()
	}
}

// newResolver returns a resolver for the stored settings, or nil if they are empty.
func (s *Service) newResolver(stored string) (*resolver, error) {
	if stored == "" {
		return nil, nil
	}
	text, password, _, err := unseal(stored, s.cfg.Secrets())
	if err != nil {
		return nil, err
	}
	settings, err := Parse(text)
	if err != nil {
		return nil, err
	}
	db, err := s.openSource(settings, password)
	if err != nil {
		return nil, err
	}
	a := &resolver{
		db: db, kind: kindOf(text), dir: s.dir, now: s.cfg.Now, seed: maphash.MakeSeed(), handOver: s.cfg.HandOver,
		report: func(err error) { s.report(accountsTask, err) },
		count:  func(outcome string) { s.lookups.WithLabelValues(outcome).Inc() },
		note: func(addr covey.Address, text string) {
			s.log.Warn("problem with an address in the account database", "address", addr, "note", text)
		},
		cache: recent.New[covey.Address, cacheEntry](maxCacheEntries), negativeCache: recent.New[covey.Address, cacheEntry](maxCacheEntries), inFlight: make(map[covey.Address]*pendingLookup),
	}
	a.ctx, a.cancel = context.WithCancel(context.Background())
	return a, nil
}

// Ask refreshes the directory's entry for addr from the database. It implements directory.Outside.
func (s *Service) Ask(ctx context.Context, addr covey.Address) error {
	if a := s.resolver.Load(); a != nil {
		return a.refresh(ctx, addr)
	}
	if err := s.setupErr.Load(); err != nil {
		return *err
	}
	if s.dir.Text(Name) != "" { // just configured; Run has not loaded it yet
		return errNotReady
	}
	return nil
}

// Reload is like Ask, but ignores the cache and waits for a slow source.
func (s *Service) Reload(ctx context.Context, addr covey.Address) error {
	a := s.resolver.Load()
	if a == nil {
		return s.Ask(ctx, addr)
	}
	q, err := a.beginEarly(addr, true, cacheTTL)
	if q == nil {
		return err
	}
	select {
	case <-q.done:
		return q.err
	case <-ctx.Done():
		return unavailable(a.kind, ctx.Err())
	}
}

// InUse reports whether a database is configured. See directory.Service.OutsideInUse.
func (s *Service) InUse() bool {
	return s.resolver.Load() != nil || s.setupErr.Load() != nil || s.dir.Text(Name) != ""
}

// Problem returns a message for the operator that explains why the database cannot be queried. It
// returns "" if the database is working or not configured.
func (s *Service) Problem() string {
	settings, _ := decode(s.Text()) // load reports invalid settings
	if err := s.checkAddressDomain(settings.AddressDomain); err != nil {
		return err.Error() // the domain has been removed
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.problems[:]...)
}

// report records the result of a task, and logs when the task starts failing or recovers.
func (s *Service) report(p task, err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	s.mu.Lock()
	previous := s.problems[p]
	s.problems[p] = text
	s.mu.Unlock()
	switch {
	case text == "" && previous != "":
		s.log.Info("account database is available again")
	case text != "" && previous == "": // logged once, even if the error message changes
		s.log.Warn("account database is unavailable; known accounts keep their last values", "err", text)
	}
}

// runLeaderTasks does the work that only the directory leader performs: it re-encrypts the password
// with the current secret and adds the database's domains to the cluster.
func (s *Service) runLeaderTasks(ctx context.Context) error {
	a := s.resolver.Load()
	if a == nil || !s.cfg.Leads() {
		return nil
	}
	if err := s.Reseal(ctx); err != nil {
		return err
	}
	queryCtx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	list, err := a.db.domains(queryCtx)
	if err != nil {
		return unavailable(a.kind, err)
	}
	for _, name := range list {
		if s.dir.Local(name) {
			continue
		}
		if addErr := s.dir.AddDomain(ctx, name); addErr != nil { // continue with the other domains
			err = addErr
			continue
		}
		s.log.Info("added domain from the account database", "domain", name)
	}
	return err
}

// Reseal re-encrypts the database password with this node's first cluster secret, if it is
// currently encrypted with one of the node's other secrets.
func (s *Service) Reseal(ctx context.Context) error {
	secrets := s.cfg.Secrets()
	return textedit.Update(ctx, s.dir, Name, func(stored string) (string, error) {
		text, password, fingerprint, err := unseal(stored, secrets)
		if err != nil || password == "" || fingerprint == secrets[0].Fingerprint() {
			return stored, nil // load reports a password that cannot be decrypted
		}
		return seal(text, password, secrets)
	})
}
