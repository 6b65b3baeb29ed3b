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
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/internal/recent"
)

// A Config is what a Service works with.
type Config struct {
	Secrets func() []peer.Secret     // of the cluster that this node uses, the first for what it seals
	Leads   func() bool              // whether this node leads the directory: it looks for new domains
	Online  func() []covey.AccountID // who has a session at this node: they are asked for with each tick, so that it ends with the row. nil: nobody
	Logger  *slog.Logger
	Now     func() time.Time // nil: time.Now
}

// A Service is the directory's Outside. It is safe for concurrent use.
type Service struct {
	cfg       Config
	log       *slog.Logger
	questions *prometheus.CounterVec
	dir       *directory.Service // from Open
	kick      chan struct{}      // the setting may be another one

	asker atomic.Pointer[asker] // nil: there is no setting, or none that can be used
	void  atomic.Pointer[error] // why there is none that can be used

	mu       sync.Mutex // guards what follows
	loaded   string     // the setting as the directory had it
	problems [2]string  // what people are told of the database
}

// A part of the work that can fail by itself.
type part int

const (
	ofAccounts part = iota
	ofDomains
)

// tendAgain is when it is tried again to look for domains.
const tendAgain = 5 * time.Second

// New returns a Service that can tell of nobody until Open.
func New(cfg Config) *Service {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	s := &Service{
		cfg: cfg, log: cfg.Logger.With("component", "sqluser"), kick: make(chan struct{}, 1),
		questions: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "covey_sqluser_questions_total",
			Help: "Questions to the database of accounts, by outcome: found, none, useless, failed, refused.",
		}, []string{"outcome"}),
	}
	s.void.Store(&errNotYet)
	return s
}

// errNotYet is Ask's error until it is known which database to ask, if any.
var errNotYet = covey.Errorf(covey.Unavailable, "the database of accounts is not asked yet")

// Collectors returns what the Service counts.
func (s *Service) Collectors() []prometheus.Collector { return []prometheus.Collector{s.questions} }

// Open begins to answer, as the setting in dir has it, which calls Ask. Run must follow.
func (s *Service) Open(dir *directory.Service) {
	s.dir = dir
	dir.Watch(func(e directory.Event) {
		if e&directory.SettingsChanged == 0 {
			return
		}
		select {
		case s.kick <- struct{}{}:
		default: // it is yet to look
		}
	})
	s.load()
}

// Run follows changes of the setting, and with each tick looks for new domains where this node
// leads the directory. It returns when ctx ends, and all questions with it.
func (s *Service) Run(ctx context.Context, tick <-chan time.Time) {
	defer func() {
		if a := s.asker.Load(); a != nil {
			over := covey.Errorf(covey.Unavailable, "the node is stopping")
			s.void.Store(&over) // before there is nothing to ask: nobody is unknown for that
			s.asker.Store(nil)
			a.close()
		}
	}()
	for {
		err := s.tend(ctx)
		if ctx.Err() == nil {
			s.report(ofDomains, err)
		}
		var again <-chan time.Time
		if err != nil {
			again = time.After(tendAgain)
		}
		select {
		case <-ctx.Done():
			return
		case <-again:
		case <-tick:
			s.load()
			s.askOnline(ctx)
		case <-s.kick:
			s.load()
		}
	}
}

// load has the directory's setting hold from now on.
func (s *Service) load() {
	text := s.dir.Text(Name)
	s.mu.Lock()
	same := text == s.loaded && s.void.Load() == nil // a secret that was not there may have come
	s.loaded = text
	s.mu.Unlock()
	if same {
		return
	}
	next, err := s.newAsker(text)
	if err != nil {
		err = unavailable(err)
		s.void.Store(&err)
	}
	old := s.asker.Swap(next)
	if err == nil {
		s.void.Store(nil)
	}
	s.report(ofAccounts, err)
	if old != nil {
		old.close()
	}
}

// newAsker returns what asks the database of a stored setting; nil if there is none.
func (s *Service) newAsker(stored string) (*asker, error) {
	if stored == "" {
		return nil, nil
	}
	text, password, _, err := unstore(stored, s.cfg.Secrets())
	if err != nil {
		return nil, err
	}
	settings, err := Parse(text)
	if err != nil {
		return nil, err
	}
	db, err := openDatabase(settings, password, s.dir)
	if err != nil {
		return nil, err
	}
	a := &asker{
		db: db, dir: s.dir, now: s.cfg.Now, seed: maphash.MakeSeed(),
		report: func(err error) { s.report(ofAccounts, err) },
		count:  func(outcome string) { s.questions.WithLabelValues(outcome).Inc() },
		note: func(addr covey.Address, text string) {
			s.log.Warn("an address of the database", "address", addr, "note", text)
		},
		answers: recent.New[covey.Address, remembered](maxAnswers), nobody: recent.New[covey.Address, remembered](maxAnswers), open: make(map[covey.Address]*question),
	}
	a.ctx, a.end = context.WithCancel(context.Background())
	return a, nil
}

// askOnline asks for everybody who has a session here. An answer that still serves is not asked
// for again.
func (s *Service) askOnline(ctx context.Context) {
	asker := s.asker.Load()
	if s.cfg.Online == nil || asker == nil {
		return
	}
	for _, id := range s.cfg.Online() {
		a, err := s.dir.ByID(ctx, id)
		if err != nil || a.Origin != directory.FromOutside {
			continue
		}
		if err := asker.ask(ctx, a.Address); ctx.Err() != nil || err != nil && asker.isSlow() {
			return // the others are asked for with the next tick
		}
	}
}

// Ask implements directory.Outside.
func (s *Service) Ask(ctx context.Context, addr covey.Address) error {
	if a := s.asker.Load(); a != nil {
		return a.ask(ctx, addr)
	}
	if err := s.void.Load(); err != nil {
		return *err
	}
	if s.dir.Text(Name) != "" { // it has just come, and Run is about to see it
		return errNotYet
	}
	return nil
}

// InUse reports whether a database is configured. See directory.Service.OutsideInUse.
func (s *Service) InUse() bool {
	return s.asker.Load() != nil || s.void.Load() != nil || s.dir.Text(Name) != ""
}

// Problem returns why the database of accounts cannot be asked, in words for people; empty if
// it can, or there is none.
func (s *Service) Problem() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.problems[:]...)
}

// report takes down how a part of the work goes, and logs what is new of it.
func (s *Service) report(p part, err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	s.mu.Lock()
	was := s.problems[p]
	s.problems[p] = text
	s.mu.Unlock()
	switch {
	case text == "" && was != "":
		s.log.Info("the database of accounts serves again")
	case text != "" && was == "": // one that changes its words is still away
		s.log.Warn("the database of accounts does not serve: accounts that are known go on as they were", "err", text)
	}
}

// tend does what is to be done once for the cluster: it makes the domains local that the
// database has, and seals the password with the secret that is used now.
func (s *Service) tend(ctx context.Context) error {
	a := s.asker.Load()
	if a == nil || !s.cfg.Leads() {
		return nil
	}
	if err := s.Reseal(ctx); err != nil {
		return err
	}
	soon, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	list, err := a.db.domains(soon)
	if err != nil {
		return unavailable(err)
	}
	for _, name := range list {
		if s.dir.Local(name) {
			continue
		}
		if wrong := s.dir.AddDomain(ctx, name); wrong != nil { // the others may do
			err = wrong
			continue
		}
		s.log.Info("a domain of the database is local now", "domain", name)
	}
	return err
}

// Reseal seals the database's password with the secret that this node uses first, if it is
// sealed with another one that it uses.
func (s *Service) Reseal(ctx context.Context) error {
	secrets, stored := s.cfg.Secrets(), s.dir.Text(Name)
	text, password, fingerprint, err := unstore(stored, secrets)
	if err != nil || password == "" || fingerprint == secrets[0].Fingerprint() {
		return nil // or it cannot be opened any more, which is told elsewhere
	}
	again, err := store(text, password, secrets)
	if err != nil {
		return err
	}
	return s.dir.SetText(ctx, Name, again)
}
