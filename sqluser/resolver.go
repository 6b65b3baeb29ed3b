package sqluser

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/recent"
)

const (
	cacheTTL         = time.Minute            // for an address that exists
	negativeCacheTTL = 15 * time.Second       // for an address that is missing or unusable
	knownWait        = 250 * time.Millisecond // maximum wait for an address that is already in the directory
	retryInterval    = 2 * time.Second        // between probes of a failing database
	resyncInterval   = 10 * time.Minute       // between comparisons of a cleartext password with its stored hash
	maxInFlight      = 256                    // concurrent lookups
	maxCacheEntries  = 65_536                 // in each of the two caches
)

// A resolver looks up addresses in one database, caches the results and copies them to the
// directory. A new resolver is created whenever the settings change.
type resolver struct {
	db     source
	kind   string // see kindOf
	dir    *directory.Service
	now    func() time.Time
	report func(error) // called with a database or query error, and with nil on recovery
	note   func(addr covey.Address, text string)
	count  func(outcome string)

	handOver func(context.Context, directory.Account) error // see Config.HandOver

	seed   maphash.Seed
	work   sync.WaitGroup
	ctx    context.Context // parent of all lookups
	cancel context.CancelFunc

	mu            sync.Mutex // guards the fields below
	cache         *recent.Map[covey.Address, cacheEntry]
	negativeCache *recent.Map[covey.Address, cacheEntry] // separate, so that guessed addresses cannot evict real ones
	inFlight      map[covey.Address]*pendingLookup
	dbErr         error     // from the last lookup; nil if the database is working
	retryAt       time.Time // when to query again despite dbErr
	bindAt        time.Time // when to verify passwords with the LDAP server again after a timeout
	slow          bool      // a caller has timed out since the database last responded
}

// A cacheEntry is the cached result of a lookup.
type cacheEntry struct {
	expires time.Time
	err     error  // why the directory could not be updated
	notes   string // the warnings already logged for this address

	// Set only for cleartext passwords: a hash of the values last copied to the directory, and the
	// time of that copy.
	syncedHash uint64
	syncedAt   time.Time
}

type pendingLookup struct {
	done chan struct{}
	err  error // valid after done is closed
}

// close cancels all lookups and waits for them.
func (a *resolver) close() {
	a.mu.Lock()
	a.cancel() // no lookup can start after this
	a.mu.Unlock()
	a.work.Wait()
	a.db.close()
}

// refresh looks up addr in the database and updates the directory. For an address that is already
// in the directory, it waits at most knownWait.
func (a *resolver) refresh(ctx context.Context, addr covey.Address) error {
	known := a.known(ctx, addr)
	q, err := a.begin(addr, known)
	if q == nil {
		return err
	}
	wait := queryTimeout
	if known {
		if wait = knownWait; a.isSlow() {
			wait = 0
		}
	}
	select {
	case <-q.done:
		return q.err
	case <-time.After(wait):
		a.mu.Lock()
		defer a.mu.Unlock()
		a.slow = true
	case <-ctx.Done():
	}
	return covey.Errorf(covey.Unavailable, "the account database has not responded yet")
}

// unavailable converts err to an Unavailable error, so that callers treat it as a temporary failure
// and not, for example, as an unknown address.
func unavailable(kind string, err error) error {
	if errors.Is(err, directory.ErrReplaced) {
		return covey.Errorf(covey.Unavailable, "accounts from %s: %w", kind, directory.ErrReplaced)
	}
	return covey.Errorf(covey.Unavailable, "accounts from %s: %v; run `covey cluster accounts` to see the settings", kind, err)
}

// begin returns the pending lookup for addr, starting one if necessary. It returns nil and the
// cached result on a cache hit, or nil and an error if no lookup can be started.
//
// A positive cache entry is used only while the address is still in the directory. An operator may
// have removed it, or another node with a lagging database replica may have withdrawn it.
func (a *resolver) begin(addr covey.Address, known bool) (*pendingLookup, error) {
	return a.beginEarly(addr, known, 0)
}

// beginEarly is like begin, but treats a cache entry as expired that much earlier.
func (a *resolver) beginEarly(addr covey.Address, known bool, early time.Duration) (*pendingLookup, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.now()
	entry, ok := a.cache.Load(addr)
	if !ok {
		entry, _ = a.negativeCache.Load(addr)
	}
	if now.Add(early).Before(entry.expires) && (!ok || entry.err != nil || known) {
		return nil, entry.err
	}
	if q := a.inFlight[addr]; q != nil {
		return q, nil
	}
	switch {
	case a.ctx.Err() != nil:
		return nil, covey.Errorf(covey.Unavailable, "the account database settings have changed")
	case a.dbErr != nil && now.Before(a.retryAt):
		return nil, a.dbErr
	case len(a.inFlight) >= maxInFlight:
		a.count("refused")
		return nil, covey.Errorf(covey.Unavailable, "the account database already has %d lookups in progress", maxInFlight)
	}
	a.retryAt = now.Add(retryInterval) // allow a single probe while the database is failing
	q := &pendingLookup{done: make(chan struct{})}
	a.inFlight[addr] = q
	a.work.Go(func() { a.resolve(addr, q, entry) })
	return q, nil
}

// isSlow reports whether the database is down or slow.
func (a *resolver) isSlow() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.slow
}

// known reports whether the directory has an account or alias that accepts mail for addr.
func (a *resolver) known(ctx context.Context, addr covey.Address) bool {
	if acct, err := a.dir.Lookup(ctx, addr); err == nil {
		return acct.Origin != directory.Withdrawn
	}
	_, err := a.dir.Alias(addr)
	return err == nil
}

// resolve runs a pending lookup, updates the directory and caches the result.
func (a *resolver) resolve(addr covey.Address, q *pendingLookup, last cacheEntry) {
	ctx, cancel := context.WithTimeout(a.ctx, queryTimeout)
	defer cancel()
	f, err := a.db.find(ctx, addr)
	next, dbFailed := cacheEntry{syncedHash: last.syncedHash, syncedAt: last.syncedAt}, isQueryError(err)
	ttl, outcome := negativeCacheTTL, "none"
	switch {
	case dbFailed:
		outcome = "failed"
	case err != nil:
		outcome = "useless"
		f.notes = []string{err.Error()}
	default:
		f, err = yieldToLocal(ctx, a.dir, f)
		if err != nil {
			ttl, outcome = retryInterval, "failed"
			break
		}
		if f.exists {
			ttl, outcome = cacheTTL, "found"
		}
		syncCtx, cancel := context.WithTimeout(a.ctx, queryTimeout)
		defer cancel()
		policies := feature.LoginPolicies.On(a.dir.Level())
		if err = a.syncDirectory(syncCtx, &f, &next); err != nil {
			ttl = retryInterval
		}
		if !policies && (f.Policy.Denied != 0 || f.Policy.TwoFactor) { // retry soon: the policy can be stored only after the cluster upgrade
			ttl = retryInterval
		}
	}
	a.count(outcome)
	if next.notes = strings.Join(f.notes, "; "); next.notes != "" && next.notes != last.notes {
		a.note(addr, next.notes)
	}
	if err != nil { // report a temporary failure; NotFound, for example, would mean an unknown address
		err = unavailable(a.kind, err)
	}
	if a.ctx.Err() == nil && (dbFailed || err == nil) {
		a.report(err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.inFlight, addr)
	a.dbErr, a.slow = nil, false
	if dbFailed {
		a.dbErr, a.slow = err, true
	} else {
		next.expires, next.err = a.now().Add(ttl), err
		a.storeLocked(addr, f.exists, next)
	}
	q.err = err
	close(q.done)
}

// storeLocked adds an entry to the positive or negative cache and removes it from the other. The
// caller must hold mu.
func (a *resolver) storeLocked(addr covey.Address, exists bool, entry cacheEntry) {
	target, other := a.cache, a.negativeCache
	if !exists {
		target, other = other, target
	}
	other.Delete(addr)
	target.Store(addr, entry)
}

// isQueryError reports whether err concerns the database or a query, rather than a single address.
func isQueryError(err error) bool {
	return errors.As(err, new(*queryError))
}

// syncDirectory copies a record to the directory.
func (a *resolver) syncDirectory(ctx context.Context, f *record, entry *cacheEntry) error {
	if f.Targets = a.usableTargets(f); !f.exists {
		return a.withdraw(ctx, f)
	}
	if err := a.endFormerUse(ctx, f); err != nil {
		return err
	}
	if err := assignEntry(ctx, a.dir, f); err != nil {
		return err
	}
	hash := uint64(0)
	if _, _, clear := password.Split(f.Secret); clear && f.Secret != "" {
		hash = maphash.Comparable(a.seed, clearTextAccount{f.Secret, f.Quota, f.Disabled, fmt.Sprint(f.Policy, f.Forward, a.dir.Level())})
	}
	if hash != 0 && hash == entry.syncedHash && a.now().Sub(entry.syncedAt) < resyncInterval {
		current, err := a.dir.Lookup(ctx, f.Address)
		if err == nil && current.Origin == directory.FromOutside {
			return nil
		}
	}
	_, err := a.dir.Sync(ctx, f.External)
	if err == nil { // the account may be new
		err = assignEntry(ctx, a.dir, f)
	}
	if errors.Is(err, covey.Exists) { // conflicts with an entry created by the covey command, or an account that has mail
		f.notes = append(f.notes, err.Error())
		if entry, lookupErr := a.dir.Lookup(ctx, f.Address); len(f.Targets) == 0 || lookupErr != nil || entry.Origin == directory.FromCovey {
			err = nil
		} else { // the account became an alias; defer its mail until the alias can be created
			err = errors.Join(directory.ErrReplaced, a.dir.Withdraw(ctx, f.Address))
		}
	}
	if err == nil {
		entry.syncedHash, entry.syncedAt = hash, a.now()
	}
	return err
}

// withdraw records that an address has no destination. A reserved address (see record.reserved)
// becomes an alias for itself. That alias resolves to no account and blocks the catch-all, even
// while the database is down. A withdrawn account needs no such alias. The postmaster is never
// blocked, because every domain must accept its mail (RFC 5321 section 4.5.1).
func (a *resolver) withdraw(ctx context.Context, f *record) error {
	if f.reserved && f.Address.Local != "" && f.Address.Local != "postmaster" {
		_, err := a.dir.Sync(ctx, directory.External{Address: f.Address, Targets: []covey.Address{f.Address}})
		if !errors.Is(err, covey.Exists) {
			return err
		}
	}
	return a.dir.Withdraw(ctx, f.Address)
}

// A clearTextAccount holds the values that are hashed to detect changes to an account with a
// cleartext password.
type clearTextAccount struct {
	secret   string
	quota    int64
	disabled bool
	policy   string // includes the cluster level, which determines whether the policy is stored
}

// usableTargets returns the targets of an alias that mail can be sent to. An alias that has none is
// marked as nonexistent.
func (a *resolver) usableTargets(f *record) (list []covey.Address) {
	for _, t := range f.Targets {
		if why := skipReason(a.dir, t); why == "" {
			list = append(list, t)
		} else {
			f.notes = append(f.notes, skippedTargetNote(t, why))
		}
	}
	f.exists = f.exists && (len(f.Targets) == 0 || len(list) > 0)
	return list
}

// skipReason explains why mail cannot be sent to a target, or returns "" if it can.
func skipReason(dir *directory.Service, to covey.Address) string {
	switch {
	case dir.Local(to.Domain):
	case !strings.Contains(to.Domain, ".") || strings.HasPrefix(to.Domain, "["): // such as mailcow's null@localhost
		return to.Domain + " is not a fully qualified domain name"
	case !feature.Forwarding.On(dir.Level()):
		return upgradeNote
	}
	return ""
}

func skippedTargetNote(to covey.Address, why string) string {
	return "target " + to.String() + " is skipped: " + why
}
