package directory

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/internal/dryrun"
	"github.com/covey-mail/covey/internal/mailrule"
)

// A Proposer submits commands to the directory's Raft group. It is implemented by replica.Host.
type Proposer interface {
	// Propose waits until cmd has been applied on this node and returns its result. The error is
	// covey.Unavailable if the command was not applied, and covey.Unknown if it may yet be.
	Propose(ctx context.Context, id covey.ShardID, cmd []byte) (any, error)

	// ReadIndex waits until everything committed before the call has been applied on this node, or
	// returns Unavailable.
	ReadIndex(ctx context.Context, id covey.ShardID) error
}

// A ServiceConfig configures a Service. State and Proposer are required.
type ServiceConfig struct {
	State    *State
	Proposer Proposer
	Hasher   *password.Hasher // the default runs GOMAXPROCS hashes at a time
	Logger   *slog.Logger     // optional
	Now      func() time.Time // the default is time.Now

	// Outside is an optional external source of accounts and aliases.
	Outside Outside

	// HideColleagues overrides the colleagues setting of every domain on this node.
	HideColleagues bool
}

// A Service is a node's interface to the directory. It is safe for concurrent use. Lookups read the
// local replica and do not wait for the network unless documented otherwise. Changes wait until
// they are committed and applied locally.
//
// A change that fails with Unavailable was not made. One that fails with Unknown may have been
// made, so check before retrying.
type Service struct {
	state        *State
	proposer     Proposer
	hasher       *password.Hasher
	external     Outside
	log          *slog.Logger
	now          func() time.Time
	metrics      *Metrics
	fresh        freshness
	aliasLock    chan struct{}                               // a semaphore that serializes alias changes
	limitsLock   chan struct{}                               // a semaphore for sharedLimits.update
	accountCheck atomic.Pointer[func(context.Context) error] // see BeforeNewAccounts

	hideColleagues bool

	ruleCounts mailrule.Counts
}

// New returns a Service. It does no I/O.
func New(cfg ServiceConfig) (*Service, error) {
	if cfg.State == nil || cfg.Proposer == nil {
		return nil, covey.Errorf(covey.Invalid, "directory: State and Proposer are required")
	}
	if cfg.Hasher == nil {
		cfg.Hasher = password.NewHasher(0)
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	s := &Service{
		state: cfg.State, proposer: cfg.Proposer, hasher: cfg.Hasher, external: cfg.Outside, now: cfg.Now,
		log: cfg.Logger.With("component", "directory"), hideColleagues: cfg.HideColleagues,
	}
	s.metrics = newMetrics(s.state)
	s.fresh.slot = make(chan struct{}, 1)
	s.aliasLock = make(chan struct{}, 1)
	s.limitsLock = make(chan struct{}, 1)
	return s, nil
}

// Metrics returns the Service's metrics, which should be registered once.
func (s *Service) Metrics() *Metrics { return s.metrics }

// Hasher returns the Service's password hasher, so that other components can share its concurrency
// limit.
func (s *Service) Hasher() *password.Hasher { return s.hasher }

// Applied returns the index of the last command that is fully visible to lookups. If two calls
// return the same index, no directory change was completed between them.
func (s *Service) Applied() uint64 { return s.state.Applied() }

// Lookup returns the account with the given address, ignoring case and Unicode normalization. It does
// not expand aliases or strip +detail. It returns NotFound if the local replica has no such account.
func (s *Service) Lookup(_ context.Context, addr covey.Address) (Account, error) {
	addr = speller{s.state}.storedAccount(addr)
	e, _, err := s.state.lookup(addr)
	if err != nil {
		return Account{}, fmt.Errorf("look up %s: %w", addr, err)
	}
	if e.kind != kindAccount {
		return Account{}, errNoSuchAccount(addr)
	}
	return e.account, nil
}

// Credentials looks up an account for a login. Unlike Lookup, it queries the external source first.
// It also returns the password hash and authenticators, and sets AsOf.
func (s *Service) Credentials(ctx context.Context, addr covey.Address) (Credentials, error) {
	addr, sourceErr := speller{s.state}.refreshSpelling(s.state.canonical(addr), func(form covey.Address) error { return s.refresh(ctx, form) })
	addr = speller{s.state}.skipOwnAlias(addr)
	asOf := s.Applied() // read after refresh, which may revoke older sessions, but before the lookup
	c, err := s.state.credentials(addr)
	switch {
	case err != nil:
		return Credentials{}, fmt.Errorf("look up %s: %w", addr, err)
	case c == nil && sourceErr != nil:
		return Credentials{}, sourceErr
	case c == nil:
		return Credentials{}, errNoSuchAccount(addr)
	}
	c.AsOf, c.TwoFactorRequired = asOf, s.RequiresTwoFactor(c.Account)
	return *c, nil
}

// ByID returns the account with the given ID, or NotFound if the local replica does not have it.
func (s *Service) ByID(_ context.Context, id covey.AccountID) (Account, error) {
	a, err := s.state.byID(id)
	if err != nil {
		return Account{}, fmt.Errorf("look up account %d: %w", id, err)
	}
	if a == nil {
		return Account{}, covey.Errorf(covey.NotFound, "unknown account ID %d", id)
	}
	return *a, nil
}

// Removed reports whether an account existed and has been removed. IDs are assigned in ascending
// order and never reused, so an ID below NextAccountID that has no account was removed, unless
// ReserveAccountIDs skipped it. Removed returns false if the local replica cannot tell.
func (s *Service) Removed(id covey.AccountID) (bool, error) {
	m, _ := s.state.view() // read before the lookup, so a newly added account is not taken for a removed one
	a, err := s.state.byID(id)
	if err != nil {
		return false, fmt.Errorf("look up account %d: %w", id, err)
	}
	return a == nil && id > 0 && id < m.nextAccount && !s.reserved(id), nil
}

// OnlyDomain returns the local domain if there is exactly one, not counting domain aliases that have
// no accounts. It is used to complete a user name that has no domain.
func (s *Service) OnlyDomain() (string, bool) {
	names, undecided := s.state.loginDomains()
	for _, name := range undecided {
		if len(names) < 2 && s.AliasOf(name) == "" {
			names = append(names, name)
		}
	}
	if len(names) != 1 {
		return "", false
	}
	return names[0], true
}

// ScramReady reports whether every account with a password also has a SCRAM verifier.
func (s *Service) ScramReady() bool {
	m, _ := s.state.view()
	return m.unverified == 0
}

// Verifiers returns the SCRAM verifiers of an evenly spread sample of at most 256 accounts. The
// sample is the same on every node and rarely changes between calls.
func (s *Service) Verifiers() ([]string, error) {
	const limit = 256
	m, _ := s.state.view()
	step := covey.AccountID(1)
	for m.nextAccount/step > limit {
		step *= 2
	}
	list, err := s.state.verifiers(step, m.nextAccount)
	if err != nil {
		return nil, fmt.Errorf("sample SCRAM verifiers: %w", err)
	}
	return list, nil
}

// propose submits c to the directory's Raft group and returns its result. If the command was
// rejected, it returns the rejection as the error.
func (s *Service) propose(ctx context.Context, c Command) (any, error) {
	if dryrun.Is(ctx) {
		return nil, cmp.Or(s.checkLevel(c), dryrun.ErrValid)
	}
	audited, applied := attribute(ctx, c)
	if err := cmp.Or(s.checkLevel(c), s.checkLevel(audited)); err != nil {
		return nil, err
	}
	if err := s.checkNewAccounts(ctx, c); err != nil {
		return nil, err
	}
	result, err := s.proposer.Propose(ctx, covey.DirectoryShard, Encode(audited))
	if err != nil {
		return nil, fmt.Errorf("update directory: %w", err)
	}
	applied(result)
	if err, ok := result.(error); ok {
		return nil, err
	}
	return result, nil
}

// submit is like propose, for a command whose result is not needed.
func (s *Service) submit(ctx context.Context, c Command) error {
	_, err := s.propose(ctx, c)
	return err
}

// resultOf is like propose, for a command whose result has type T.
func resultOf[T any](ctx context.Context, s *Service, c Command) (result T, err error) {
	v, err := s.propose(ctx, c)
	result, _ = v.(T)
	return result, err
}

const (
	// confirmTTL is how long a successful Confirm remains valid.
	confirmTTL = 5 * time.Second
	// confirmTimeout limits how long a recipient check or login waits in Confirm.
	confirmTimeout = 2 * time.Second
)

// freshness records when the local replica was last known to be up to date.
type freshness struct {
	slot chan struct{}             // a semaphore, so that only one caller at a time queries the Raft group
	at   atomic.Pointer[time.Time] // everything committed before this time is applied; nil if never confirmed
}

// Confirm checks with the Raft group that the local replica is up to date, so that a "not found"
// result can be trusted. A successful check is cached for five seconds. Confirm returns Unavailable
// if there is no response within two seconds. Concurrent callers share one request.
func (s *Service) Confirm(ctx context.Context) error {
	if s.isFresh() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	select {
	case s.fresh.slot <- struct{}{}:
		defer func() { <-s.fresh.slot }()
	case <-ctx.Done():
		return covey.Errorf(covey.Unavailable, "cannot confirm that the directory is up to date: %w", ctx.Err())
	}
	if s.isFresh() {
		return nil
	}
	start := s.now()
	if err := s.proposer.ReadIndex(ctx, covey.DirectoryShard); err != nil {
		s.metrics.unconfirmed.Inc()
		return covey.Errorf(covey.Unavailable, "cannot confirm that the directory is up to date: %w", err)
	}
	s.fresh.at.Store(&start)
	return nil
}

// CatchUp waits until the local replica has every change that was acknowledged before the call.
// Unlike Confirm, it always queries the Raft group.
func (s *Service) CatchUp(ctx context.Context) error {
	return s.proposer.ReadIndex(ctx, covey.DirectoryShard)
}

func (s *Service) isFresh() bool {
	at := s.fresh.at.Load()
	if at == nil {
		return false
	}
	age := s.now().Sub(*at)
	return age >= 0 && age < confirmTTL
}
