// Package logon authenticates users. It verifies passwords and SASL exchanges against the account
// directory, caches correct passwords for a day, and rate-limits password guessing.
//
// An account can have app passwords, one per mail client, and two-factor authentication with TOTP
// codes, which webmail prompts for after the password. With two-factor authentication on, mail
// clients must use app passwords.
//
// Protocol servers call Password, or run a server returned by SASL. Both delay their return after a
// failure. An unknown user, a wrong password, a disabled account and a forbidden authorization
// identity all produce the same error after the same delay. The delay is measured from the start of
// the attempt, which hides the time spent hashing.
//
// # Shared mailboxes
//
// If Conn.Delegation is set, a user can log in to a mailbox that is shared with them, by naming it
// as the SASL authorization identity or with the user name MAILBOX*USER. The password, two-factor
// policy and rate limits are the user's own. The result is the mailbox's account, with Delegate set.
//
// # Rate limits
//
// Each IPv4 address or IPv6 /64 is allowed ten failed logins per minute. Each account allows a
// total of 100 failures per day from addresses that have never logged in to it. Neither limit
// applies to a known address, meaning one that has logged in to the account before. A known address
// is instead allowed ten failures per minute and a few hundred different passwords per day for that
// account (see guessBurst). All tables are bounded and evict entries that have not been used
// recently. An evicted known address is restored from the login history.
//
// A wrong password that is repeated for the same account counts once on each node that sees it (see
// recentGuesses). SCRAM hides the password, and has another limit instead (see scramShare). Repeats that
// a node cannot recognize leave part of the address's allowance to other accounts (see checkReserve).
//
// Nodes notify each other of failures and newly known addresses after a short delay (see
// LoginOutcome). The limits therefore apply to the whole cluster, except for simultaneous attempts.
package logon

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"runtime"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/flight"
	"github.com/covey-mail/covey/internal/recent"
	"github.com/covey-mail/covey/logon/history"
)

// Config configures a Service. Directory is required.
type Config struct {
	Directory *directory.Service
	Logger    *slog.Logger // nil discards logs

	Delay    time.Duration // delay after a failure, plus 50% for each further failure within a minute; default 1 s, negative disables it
	MaxDelay time.Duration // upper limit of the delay; default 5 s
	PerAddr  int           // failures per address per minute; default 10
	PerDay   int           // failures per account per day from unknown addresses; default 100
	Entries  int           // size of each cache and rate limit table; default 65,536

	// CachedPasswords is the size of the password cache. The default is Entries. An entry takes up
	// to 128 bytes, and the most recently used half of the entries is never evicted.
	CachedPasswords int

	// Share sends an outcome to the other nodes, which pass it to CountOutcomes. It must not block.
	// It may be nil.
	Share func(LoginOutcome)

	// Ended is called when existing logins may have been revoked, so that protocol servers can
	// recheck their sessions with Allowed. It must not block. It may be nil.
	Ended func()

	// Reload reads an account from its external source again, bypassing any cache, and fails if the
	// source does not respond. It is called before a DAV login is rejected. It may be nil.
	Reload func(context.Context, covey.Address) error

	// History records successful and failed logins. It may be nil.
	History *history.Log

	// SaltKey returns the key from which fake SCRAM salts for unknown users are derived. All nodes
	// of a cluster should use the same key, or differing salts would reveal which users do not
	// exist. If SaltKey is nil or returns no key, a random key is used.
	SaltKey func() []byte

	Now func() time.Time // nil means time.Now
}

func (c *Config) setDefaults() {
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	c.Delay = cmp.Or(c.Delay, time.Second)
	if c.MaxDelay <= 0 {
		c.MaxDelay = 5 * time.Second
	}
	if c.PerAddr <= 0 {
		c.PerAddr = 10
	}
	if c.PerDay <= 0 {
		c.PerDay = 100
	}
	if c.Entries <= 0 {
		c.Entries = 65_536
	}
	if c.CachedPasswords <= 0 {
		c.CachedPasswords = c.Entries
	}
	if c.SaltKey == nil || len(c.SaltKey()) == 0 {
		key := newKey()
		c.SaltKey = func() []byte { return key }
	}
	if c.Now == nil {
		c.Now = time.Now
	}
}

func newKey() []byte {
	key := make([]byte, 32)
	rand.Read(key)
	return key
}

// A Conn describes the connection on which a login is attempted.
type Conn struct {
	Remote   netip.Addr
	Protocol string // imap, pop3, managesieve, submission, dav or web; used as a metric label, so it must not come from the client
	Session  string // session ID for log lines
	Secure   bool   // the connection uses TLS, or cleartext logins are allowed
	TLS      bool

	// Delegation allows logins to shared mailboxes. A server may set it only if it enforces the
	// rights in directory.Account.Delegate. Without it, such logins fail like a wrong password.
	Delegation bool
}

// client describes a login over this connection, for the login history.
func (c Conn) client(a directory.Account) history.Client {
	client := history.Client{Protocol: c.Protocol, Remote: c.Remote, TLS: c.TLS, AppPassword: a.AppPassword}
	if a.Delegate != nil {
		client.Delegate = a.Delegate.Address.String()
	}
	return client
}

// A Service verifies logins. It is safe for concurrent use.
type Service struct {
	cfg         Config
	dir         *directory.Service
	log         *slog.Logger
	limiter     *rateLimiter
	verified    *passwordCache
	rejected    *passwordCache // wrong passwords, by rejectedKey
	hashing     *hashQueue
	abandoned   abandonedLogins
	checks      flight.Group[checkKey, bool]
	enabled     accountCache
	revocations *revocations
	sessions    *sessions
	devices     recordedDevices
	online      onlineSet
	renewing    sync.Mutex // held while a SCRAM verifier is replaced
	legacy      legacyVerifiers
	metrics     *Metrics

	previousInterval time.Duration // the constant, except in tests
}

// New returns a Service. It does no I/O and starts nothing.
func New(cfg Config) (*Service, error) {
	if cfg.Directory == nil {
		return nil, covey.Errorf(covey.Invalid, "logon: Directory is required")
	}
	cfg.setDefaults()
	s := &Service{
		cfg:         cfg,
		dir:         cfg.Directory,
		log:         cfg.Logger.With("component", "logon"),
		limiter:     newRateLimiter(cfg.PerAddr, cfg.PerDay, cfg.Entries),
		verified:    newPasswordCache(cfg.CachedPasswords),
		rejected:    newPasswordCache(cfg.Entries),
		hashing:     newHashQueue(runtime.GOMAXPROCS(0)),
		abandoned:   abandonedLogins{pending: make(map[abandonedKey]bool)},
		revocations: newRevocations(cfg.Entries),
		sessions:    newSessions(),
		devices:     recordedDevices{at: recent.New[device, time.Time](cfg.Entries)},
		metrics:     newMetrics(),

		previousInterval: previousInterval,
	}
	s.dir.WatchEndings(func(e directory.Ending) {
		s.revocations.add(e)
		if cfg.Ended != nil {
			cfg.Ended()
		}
	})
	s.dir.Watch(func(e directory.Event) {
		if e&directory.SharesChanged != 0 && cfg.Ended != nil {
			cfg.Ended()
		}
	})
	return s, nil
}

// Metrics returns the Service's metrics for the caller to register.
func (s *Service) Metrics() *Metrics { return s.metrics }

// Password verifies a user name and password. It does not retain the password after the check.
// The name is a case-insensitive address, or just the local part in the login domain.
//
// It returns Denied if the login is rejected for any reason, and Unavailable if this node cannot
// verify it now. It returns Limit after too many failures, and the caller should then close the
// connection. After a failure, Password returns only when the delay has passed or ctx is done. If the
// password is correct but the account's domain is suspended, the error is directory.ErrSuspended.
//
// If ctx ends while the password waits for its check, the check is finished in the background. See Close.
func (s *Service) Password(ctx context.Context, c Conn, user, pass string) (directory.Account, error) {
	return s.password(ctx, c, s.parseLogin(ctx, c, user), pass)
}

func (s *Service) password(ctx context.Context, c Conn, n loginName, pass string) (directory.Account, error) {
	return s.logIn(ctx, c, n, visible(pass), func() (directory.Account, string, error) {
		a, reason, err := s.verifyPassword(withClient(ctx, c), c, n, pass)
		if err != nil || reason != "" || n.mailbox == nil {
			return a, reason, err
		}
		return s.openMailbox(ctx, c, a, *n.mailbox)
	})
}

// logIn calls runAttempt and, on success, assigns a session number and records the login.
func (s *Service) logIn(ctx context.Context, c Conn, n loginName, pass string, verify func() (directory.Account, string, error)) (directory.Account, error) {
	a, err := s.runAttempt(ctx, c, n, pass, verify)
	if err != nil {
		return directory.Account{}, err
	}
	a.Session = s.sessions.next() | a.Session&usedPrevious
	s.recordLogin(c, a)
	return a, nil
}

// Allowed reports whether an existing session may continue. Protocol servers call it before each
// command; it only reads memory.
//
// It returns Denied if EndSession was called or if, since the login, the password has changed or
// the account has been removed or disabled (even temporarily), and while its domain is suspended.
// It returns Unavailable if this node cannot check.
// For a session proxied from another node, password changes and revocations are
// detected only by the node that authenticated it.
//
// A session on a shared mailbox also ends if any of this happens to the delegate's account, or if
// the share is removed or reduced.
func (s *Service) Allowed(ctx context.Context, a directory.Account) error {
	if s.sessions.isEnded(a.Session) {
		return covey.Errorf(covey.Denied, "the session of account %s was ended", a.Address)
	}
	if a.Delegate != nil {
		if err := s.delegateAllowed(ctx, a); err != nil {
			return err
		}
	}
	if err := s.previousAllowed(a); err != nil {
		return err
	}
	if s.revocations.revoked(a) {
		if now, err := s.dir.ByID(ctx, a.ID); err == nil && a.Shard != 0 && now.Shard != a.Shard {
			return directory.ErrMoved
		}
		return covey.Errorf(covey.Denied, "account %s was removed or disabled, or its password changed", a.Address)
	}
	version := s.dir.Applied() // read before the lookup, which may see a later version
	if s.enabled.has(a, version) {
		return nil
	}
	if err := checkSuspended(s.dir, a); err != nil {
		return err
	}
	current, err := s.dir.Lookup(ctx, a.Address)
	switch {
	case errors.Is(err, covey.NotFound):
	case err != nil:
		return fmt.Errorf("look up logged-in account: %w", err)
	case current.ID == a.ID && !current.Disabled && !current.Migrating:
		s.enabled.add(a, version)
		return nil
	}
	return covey.Errorf(covey.Denied, "account %s was removed or disabled", a.Address)
}

// denied returns the single error used for every rejected login.
func denied() error { return covey.Errorf(covey.Denied, "incorrect user name or password") }

// runAttempt runs one login attempt: it applies the rate limits, calls the verify function, and
// delays after a failure. That function returns the reason for a rejection, or an error if it
// cannot decide. The password is empty if the mechanism does not reveal it.
func (s *Service) runAttempt(ctx context.Context, c Conn, n loginName, pass string, verify func() (directory.Account, string, error)) (directory.Account, error) {
	start := s.cfg.Now()
	if !c.Secure {
		return directory.Account{}, covey.Errorf(covey.Denied, "login requires TLS")
	}
	if err := s.dir.Confirm(ctx); err != nil {
		s.metrics.attempts.WithLabelValues(c.Protocol, "unavailable").Inc()
		return directory.Account{}, err
	}
	s.metrics.pending.Add(1)
	t, err := s.limiter.begin(ctx, c.Remote, n, s.cfg.Now)
	if errors.Is(err, covey.Limit) && s.restoreKnownAddress(ctx, c, n) {
		t, err = s.limiter.begin(ctx, c.Remote, n, s.cfg.Now)
	}
	if err != nil {
		s.metrics.pending.Add(-1)
		return directory.Account{}, s.rejectUnverified(ctx, c, n, start, err)
	}
	account, reason, err := verify()
	s.metrics.pending.Add(-1)
	if err == nil && reason == "" { // only the account's owner may learn its state
		err = cmp.Or(checkSuspended(s.dir, account), account.CheckMigrating())
	}
	var needsCode *NeedsCode
	switch {
	case errors.As(err, &needsCode): // neither a success nor a failure yet
		s.limiter.cancel(t)
		s.metrics.attempts.WithLabelValues(c.Protocol, "code").Inc()
		return directory.Account{}, needsCode
	case errors.Is(err, directory.ErrSuspended): // not a failed login, so that clients cause no lockout
		s.limiter.cancel(t)
		s.metrics.attempts.WithLabelValues(c.Protocol, "suspended").Inc()
		s.log.Info("login rejected", "outcome", "suspended", "reason", err.Error(), "user", n.quoted,
			"remote", c.Remote, "protocol", c.Protocol, "session", c.Session)
		return directory.Account{}, err
	case errors.Is(err, errUnconfirmed):
		failures := s.countGuess(t, pass)
		s.report(ctx, c, n, "unavailable", "the LDAP server is unavailable")
		s.delayFailure(ctx, start, failures)
		return directory.Account{}, err
	case errors.Is(err, errMaybeChanged):
		failures := s.countGuess(t, pass)
		s.report(ctx, c, n, "unavailable", errMaybeChanged.Error())
		s.delayFailure(ctx, start, failures)
		return directory.Account{}, err
	case errors.Is(err, errAbandoned):
		s.finishAbandoned(ctx, c, n, pass, t)
		return directory.Account{}, err
	case err != nil:
		s.limiter.cancel(t)
		s.metrics.attempts.WithLabelValues(c.Protocol, "unavailable").Inc()
		return directory.Account{}, fmt.Errorf("verify login: %w", err)
	case reason != "" && !isGuess(reason):
		s.limiter.cancel(t)
		s.report(ctx, c, n, "denied", reason)
		s.delayFailure(ctx, start, 1)
		return directory.Account{}, denied()
	case reason != "":
		failures := s.countGuess(t, pass)
		s.report(ctx, c, n, "denied", reason)
		s.delayFailure(ctx, start, failures)
		return directory.Account{}, denied()
	}
	if s.limiter.succeed(t, s.cfg.Now()) {
		s.share(t.pair, true)
	}
	s.metrics.attempts.WithLabelValues(c.Protocol, "ok").Inc()
	return account, nil
}

// countGuess counts a failed attempt on all nodes, and returns the number of recent failures.
func (s *Service) countGuess(t *attempt, pass string) int {
	failures, share := s.limiter.fail(t, s.verified.fingerprint(pass), s.cfg.Now())
	if share {
		if t.known != nil { // a restarted node has forgotten that, and a client with an old password never succeeds
			s.share(t.pair, true)
		}
		s.share(t.pair, false)
	}
	return failures
}

// restoreKnownAddress marks the client's address as known if the login history shows an earlier
// login from it. Without this, attackers could lock out the owner after a restart. It reports
// whether the address became known.
func (s *Service) restoreKnownAddress(ctx context.Context, c Conn, n loginName) bool {
	if n.addr.IsZero() || s.limiter.isKnown(c.Remote, n.limitKey()) {
		return false
	}
	a, err := s.dir.Lookup(ctx, n.addr)
	if err != nil || !s.cfg.History.Knows(a.ID, c.Remote) {
		return false
	}
	s.limiter.markKnown(c.Remote, n.limitKey())
	return true
}

// rejectUnverified handles an attempt that the rate limiter did not admit.
func (s *Service) rejectUnverified(ctx context.Context, c Conn, n loginName, start time.Time, err error) error {
	if covey.KindOf(err) != covey.Limit {
		s.metrics.attempts.WithLabelValues(c.Protocol, "unavailable").Inc()
		return err
	}
	s.report(ctx, c, n, "limited", err.Error())
	s.delayFailure(ctx, start, 1)
	return err
}

// report counts and logs a failure, and adds it to the login history if the account exists. It
// never sees the password.
func (s *Service) report(ctx context.Context, c Conn, n loginName, outcome, reason string) {
	s.metrics.attempts.WithLabelValues(c.Protocol, outcome).Inc()
	s.log.Info("login rejected", "outcome", outcome, "reason", reason, "user", n.quoted,
		"remote", c.Remote, "protocol", c.Protocol, "session", c.Session)
	if n.addr.IsZero() {
		return
	}
	if a, err := s.dir.Lookup(ctx, n.addr); err == nil {
		s.cfg.History.Failed(a.ID, c.client(a), reason)
	}
}

// delayFailure sleeps until the failure delay, measured from start, has passed or ctx is done.
func (s *Service) delayFailure(ctx context.Context, start time.Time, failures int) {
	if s.cfg.Delay < 0 {
		return
	}
	d := min(s.cfg.Delay+time.Duration(max(failures-1, 0))*s.cfg.Delay/2, s.cfg.MaxDelay)
	ctxtime.Sleep(ctx, d-s.cfg.Now().Sub(start))
}

// verifyPassword looks up the account and checks a password against its app and main passwords.
func (s *Service) verifyPassword(ctx context.Context, c Conn, n loginName, pass string) (directory.Account, string, error) {
	return s.withCurrentUser(ctx, n, func(user userRecord) (directory.Account, string, error) {
		a, reason, err := s.verifyUser(ctx, c, n, user, pass)
		if err == nil && reason != "" && c.Protocol == ProtocolDAV {
			err = s.confirmRejection(ctx, n, user, pass)
		}
		return a, reason, err
	})
}

func (s *Service) verifyUser(ctx context.Context, c Conn, n loginName, user userRecord, pass string) (directory.Account, string, error) {
	if p, ok := user.matchAppPassword(pass); ok && user.loginBlocker() == "" {
		return user.loginWithAppPassword(p, c)
	}
	a, reason, err := s.verifyMain(ctx, n, user, pass)
	if err != nil || reason != "" {
		return a, reason, err
	}
	if c.Protocol == protocolWeb && a.Session&usedPrevious != 0 {
		if err := s.notePreviousOnWeb(ctx, a); err != nil {
			return directory.Account{}, "", err
		}
	}
	return s.afterFirstFactor(c, user, a)
}

// afterFirstFactor decides a login whose password or identity has been verified.
func (s *Service) afterFirstFactor(c Conn, user userRecord, a directory.Account) (directory.Account, string, error) {
	if err := checkSuspended(s.dir, a); err != nil { // before the user spends a code
		return directory.Account{}, "", err
	}
	switch {
	case user.denies(c.Protocol):
		return directory.Account{}, user.denial(c.Protocol), nil
	case !user.needsAppPassword(), !user.needsFactor() && c.Protocol == protocolWeb: // see MustEnroll
		return a, "", nil
	case a.Migrating: // fail before the user spends a code
		return directory.Account{}, "", a.CheckMigrating()
	case c.Protocol != protocolWeb:
		return directory.Account{}, needsAppPassword, nil
	case !user.hasFactor() && len(user.Policy().TOTP) == 0:
		return directory.Account{}, noUsableFactor, nil
	}
	return directory.Account{}, "", &NeedsCode{s.newProof(user.Credentials, s.cfg.Now().Add(proofTTL))}
}

// needsAppPassword is the reason for rejecting the main password from a mail client when two-factor
// authentication is on. The password was correct, so it does not count as a guess, and a client
// that the owner forgot to reconfigure cannot cause a lockout.
const needsAppPassword = "two-factor authentication is on, so mail clients need an app password"
