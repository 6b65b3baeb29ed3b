package directory

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/inspect"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/internal/recent"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/internal/runhash"
	"github.com/covey-mail/covey/internal/snapshot"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/storage/seglog"
)

// commandsPerCommit is the number of commands in one SQLite transaction. Until the transaction
// commits, they are durable only in the Raft log.
const commandsPerCommit = 1000

// neverCommit is State.commitAt while commands are replayed on a full disk.
const neverCommit = math.MaxInt

// A Config configures a State.
type Config struct {
	Path      string // the database file; its directory must exist
	CacheRows int    // number of credentials and aliases to cache; the default is 65,536

	// AddressBytes limits the memory of the address cache, which uses about 45 bytes per address.
	// If not all addresses fit, recently used ones are cached and the rest are read from the
	// database. The default is 128 MiB.
	AddressBytes int

	// CacheBytes limits the database's page cache. The default is 16 MiB.
	CacheBytes int64

	// FS is the file system that contains Path. It is used for file operations outside SQLite. The
	// default is the operating system's.
	FS durable.FS

	// VFS is the name of the SQLite VFS that corresponds to FS. Only tests set it.
	VFS string

	// Checksums gives a new database page checksums, which older versions would not keep up to date. An
	// existing database keeps its format.
	Checksums bool

	monitor *damageMonitor // set by OpenState
}

// A State is the local replica of the directory, and implements replica.StateMachine. Apply and
// Checkpoint must be called by one goroutine at a time. A Service reads the State concurrently and
// observes every command applied before the read.
type State struct {
	cfg Config

	routes atomic.Pointer[routing.Table]  // replaced while mu is held
	rules  atomic.Pointer[mailrule.Table] // replaced while mu is held

	// mu guards the fields below it. It must also be held to modify the fields guarded by viewMu.
	// Lock order: mu, then viewMu.
	mu       sync.Mutex
	db       *database
	pending  int   // commands applied since the last commit
	commitAt int   // commit when pending reaches this value
	failed   error // if set, no further command may be applied
	closed   bool
	watchers []func(Event)

	quotaChanges  []Account // accounts whose quota changed since the last notify
	quotaWatchers []func(Account)
	changed       Event // events since the last notify

	endings        []Ending // session revocations since the last notify
	endingWatchers []func(Ending)

	dumpers     []*dumper // dumps in progress
	dumpVersion uint64    // the running hash at some index since which only the head of a dump has changed

	installed []byte // see Installed

	lastRemoval uint64 // no account has become retained after this index

	inspection inspect.Slot // the copy that is being checked or digested

	copies    snapshot.Copies // snapshots being read by other nodes
	restoring *restorer       // the restore in progress, or nil
	digest    *xxhash.Digest
	scratch   []byte

	// viewMu guards the fields that lookups read without using the database.
	viewMu  sync.Mutex
	meta    meta
	hashes  runhash.History
	cluster *cluster
	texts   map[string]string // copy-on-write
	admins  *admins
	shares  *shareTable

	calendars *calendarTable
	domainTable
	caches
}

// caches holds the per-address caches, which are kept consistent with the database.
type caches struct {
	addresses   *addressCache
	targets     *recent.Map[covey.Address, aliasData]       // aliases with up to MaxTargets targets
	lists       *recent.Map[covey.Address, aliasData]       // larger aliases
	everyone    *recent.Map[string, []Account]              // the enabled accounts of a domain, without rooms
	forwarders  map[covey.AccountID]struct{}                // every account that forwards, and some that no longer do
	controls    map[controlKey]struct{}                     // every control, and some that no longer exist
	secrets     *recent.Map[covey.AccountID, secret]        // credentials of existing accounts
	addressByID *recent.Map[covey.AccountID, covey.Address] // each account's address when it was last looked up
	byShard     shardIndex
	rooms       roomIndex
	spellings   spellingIndex
}

// cachedLists is the number of large aliases that are cached. Each can take about a megabyte.
const cachedLists = 32

// aliasData is the cached form of an alias.
type aliasData struct {
	targets  []covey.Address // shared; must not be modified
	bindings []Binding       // of the targets; shared
	senders  []reference     // shared
	except   []reference     // shared
	options  AliasOptions
	origin   Origin
}

// A secret holds an account's cached credentials.
type secret struct {
	hash, verifier string
	authenticators []Authenticator // copy-on-write
}

func newCaches(cfg Config) caches {
	rows := max(cfg.CacheRows, 2)
	return caches{
		addresses:   newAddressCache(cfg.AddressBytes),
		targets:     recent.New[covey.Address, aliasData](rows),
		lists:       recent.New[covey.Address, aliasData](cachedLists),
		everyone:    recent.New[string, []Account](cachedLists),
		forwarders:  make(map[covey.AccountID]struct{}),
		controls:    make(map[controlKey]struct{}),
		secrets:     recent.New[covey.AccountID, secret](rows),
		addressByID: recent.New[covey.AccountID, covey.Address](rows),
		byShard:     make(shardIndex),
		rooms:       newRoomIndex(),
		spellings:   make(spellingIndex),
	}
}

type meta struct {
	applied     uint64
	hash        uint64 // see State.Hash
	cluster     covey.ClusterID
	shards      uint32
	nextAccount covey.AccountID
	nextDomain  int64
	accounts    int64
	unverified  int64
	quota       int64
	postmaster  covey.Address
	level       uint32
	replicas    int
	rebuild     time.Duration
	keepDeleted time.Duration
}

// A domain is a row of the domain table.
type domain struct {
	id       int64
	created  time.Time
	accounts int64
	aliases  int64
	assigned quotaSum
	keys     []Key // in order of activation; copy-on-write
	settings DomainSettings
	options  option.Set
	version  uint64 // see DomainIndex.Version; not stored
}

// A row is the directory's data for one address: an account, an alias, or nothing.
type row struct {
	account      *Credentials
	targets      []covey.Address // immutable once read
	bindings     []Binding       // of the targets
	senders      []reference     // see NamedSenders
	except       []reference     // see EditAlias.Except
	aliasOrigin  Origin
	aliasOptions AliasOptions
}

func (r row) alias() aliasData {
	return aliasData{r.targets, r.bindings, r.senders, r.except, r.aliasOptions, r.aliasOrigin}
}

func (r row) references() []reference { return references(r.targets, r.bindings) }

func (r row) empty() bool { return r.account == nil && r.targets == nil }

func (r row) entry() entry {
	switch {
	case r.account != nil:
		return entry{kindAccount, r.account.Account}
	case r.targets != nil:
		return entry{kind: kindAlias, account: Account{Origin: r.aliasOrigin}}
	}
	return entry{}
}

func (r row) origin() Origin { return r.entry().account.Origin }

// OpenState opens the database, creating an empty one if necessary. It fails if another process has
// the file open. The State keeps the file locked until Close.
func OpenState(cfg Config) (*State, error) {
	if cfg.CacheRows <= 0 {
		cfg.CacheRows = 65_536
	}
	if cfg.AddressBytes <= 0 {
		cfg.AddressBytes = 128 << 20
	}
	cfg.monitor = new(damageMonitor)
	cfg.FS = cmp.Or(cfg.FS, durable.OS())
	if err := snapshot.Recover(cfg.FS, cfg.Path, nil); err != nil {
		return nil, fmt.Errorf("open directory %s: %w", cfg.Path, err)
	}
	return open(cfg)
}

func open(cfg Config) (*State, error) {
	db, err := openDatabase(cfg)
	if err != nil {
		return nil, fmt.Errorf("open directory %s: %w", cfg.Path, err)
	}
	s := &State{cfg: cfg, db: db, commitAt: commandsPerCommit, digest: xxhash.New()}
	if err := s.reload(); err != nil {
		return nil, errors.Join(fmt.Errorf("read directory %s: %w", cfg.Path, cfg.monitor.check(err)), db.close())
	}
	s.changed = 0 // there are no watchers yet
	return s, nil
}

// Applied returns the index of the last command applied. Right after opening, this is the last
// command that was committed to the database.
func (s *State) Applied() uint64 {
	s.viewMu.Lock()
	defer s.viewMu.Unlock()
	return s.meta.applied
}

// Hash returns the applied index and the running hash of all commands, and their effects, up to
// that index. Replicas at the same index have the same hash. If the database predates running
// hashes, the hash covers only the commands applied since the upgrade.
func (s *State) Hash() (index, hash uint64) {
	s.viewMu.Lock()
	defer s.viewMu.Unlock()
	return s.meta.applied, s.meta.hash
}

// HashAt returns the running hash up to index, or false if that hash is not available; see
// runhash.History.
func (s *State) HashAt(index uint64) (hash uint64, ok bool) {
	s.viewMu.Lock()
	defer s.viewMu.Unlock()
	return s.hashes.At(index)
}

// Apply applies commands and returns one result for each, as described for Command. The indexes
// must be ascending and greater than Applied. The effects are visible when Apply returns, and
// durable after Checkpoint. After an undecodable command or a disk error, Apply panics with an
// error, and the State applies no further commands.
func (s *State) Apply(cmds []seglog.Command) []any {
	results := s.apply(cmds)
	s.notify()
	return results
}

func (s *State) apply(cmds []seglog.Command) []any {
	s.mu.Lock()
	defer s.mu.Unlock()
	results := make([]any, len(cmds))
	for i, c := range cmds {
		if s.failed == nil {
			results[i], s.failed = s.applyOne(c)
		}
		if s.failed != nil {
			panic(fmt.Errorf("directory: apply command %d: %w", c.Index, s.failed))
		}
		if marked := s.inspection.MarkedBy(c.Data); marked != nil {
			marked.Start(Inspector{s}.original())
		}
	}
	return results
}

func (s *State) applyOne(c seglog.Command) (any, error) {
	if s.closed {
		return nil, covey.Errorf(covey.Unavailable, "directory is closed")
	}
	if applied := s.Applied(); c.Index <= applied {
		return nil, fmt.Errorf("index is not above %d", applied)
	}
	cmd, err := Decode(c.Data)
	if err != nil {
		return nil, err
	}
	changes := cmd.changes()
	s.preserve(changes) // first, because even a read can roll back the transaction
	if s.pending > 0 && s.db.conn.AutocommitEnabled() {
		return nil, s.commitLocked() // reports that the transaction was rolled back
	}
	if err := s.db.begin(); err != nil {
		return nil, err
	}
	endings := len(s.endings)
	level := s.meta.level
	result, err := applyChecked(s, cmd)
	if _, moved := cmd.(MoveAccount); err == nil && !moved { // console sessions do not depend on the shard
		err = s.endConsoleSessions(s.endings[endings:]...)
	}
	if err != nil {
		return nil, err
	}
	s.recordApplied(c, result)
	if !changes.headOnly {
		s.dumpVersion = s.meta.hash
	}
	s.pending++
	// An older version must find the new level in the file, even after a crash.
	finalized := s.meta.level != level && feature.Finalization.On(s.meta.level)
	if finalized && s.commitAt != neverCommit {
		if err := s.commitLocked(); err != nil {
			return nil, err
		}
		return result, s.db.syncWAL()
	}
	if s.pending >= s.commitAt {
		err = s.commitLocked()
	}
	return result, err
}

// recordApplied advances the applied index and adds the command and its outcome to the running
// hash.
func (s *State) recordApplied(c seglog.Command, result any) {
	s.updateMeta(func(m *meta) {
		m.applied = c.Index
		b := s.scratch[:0]
		for _, v := range []uint64{m.hash, c.Index, uint64(m.nextAccount), uint64(m.nextDomain), uint64(m.accounts), s.cluster.epoch} {
			b = wire.AppendUint(b, v)
		}
		if err, rejected := result.(error); rejected {
			b = append(b, 1, byte(covey.KindOf(err)))
		}
		s.digest.Reset()
		s.digest.Write(b)
		s.digest.Write(c.Data)
		m.hash, s.scratch = s.digest.Sum64(), b
		s.hashes.Add(m.applied, m.hash)
	})
}

// updateMeta modifies s.meta, which readers see immediately. It is stored at the next commit.
func (s *State) updateMeta(f func(*meta)) {
	s.viewMu.Lock()
	defer s.viewMu.Unlock()
	f(&s.meta)
}

// commitLocked commits the open transaction, if any.
func (s *State) commitLocked() error {
	if s.pending == 0 {
		return nil
	}
	if s.db.conn.AutocommitEnabled() {
		// Even a read can fail on a full disk and roll back the transaction. Writing the meta row
		// now would mark commands as applied although their changes are lost.
		return covey.Errorf(covey.DiskFull, "commit: SQLite rolled back %d commands", s.pending)
	}
	m := s.meta
	err := s.db.exec(`UPDATE meta SET applied = ?, cluster = ?, shards = ?, next_account = ?, next_domain = ?,
		accounts = ?, unverified = ?, quota = ?, postmaster_local = ?, postmaster_domain = ?,
		level = ?, replicas = ?, rebuild_after = ?, hash = ?, keep_deleted = ?`,
		int64(m.applied), m.cluster[:], int64(m.shards), int64(m.nextAccount), m.nextDomain,
		m.accounts, m.unverified, m.quota, m.postmaster.Local, m.postmaster.Domain,
		int64(m.level), int64(m.replicas), int64(m.rebuild/time.Second), int64(m.hash), int64(m.keepDeleted/time.Second))
	if err == nil {
		err = s.db.raiseFormat(m.level)
	}
	if err == nil {
		err = s.db.exec("COMMIT")
	}
	if err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	s.pending, s.commitAt = 0, commandsPerCommit
	if err := s.db.limitWAL(); err != nil {
		return err
	}
	return s.db.exec("PRAGMA cache_spill = ON")
}

// Checkpoint syncs all applied commands to stable storage and returns the last index covered.
func (s *State) Checkpoint() (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.checkpointLocked()
}

func (s *State) checkpointLocked() (uint64, error) {
	if s.closed {
		return 0, covey.Errorf(covey.Unavailable, "directory is closed")
	}
	if s.failed == nil {
		s.failed = s.commitLocked()
	}
	if s.failed == nil {
		s.failed = s.db.checkpoint()
	}
	if s.failed != nil {
		return 0, fmt.Errorf("checkpoint directory: %w", s.failed)
	}
	return s.Applied(), nil
}

// Recover makes the State usable again after covey.DiskFull from Apply (as a panic) or from
// Checkpoint. It rolls back to the last commit and calls the replay function with that commit's
// index. The commands that the function supplies are applied in memory only. Readers never see an
// intermediate state. If Recover fails, the State applies no further commands.
func (s *State) Recover(replay func(after uint64, apply func([]seglog.Command) []any) error) error {
	err := s.recover(replay)
	s.notify()
	return err
}

func (s *State) recover(replay func(after uint64, apply func([]seglog.Command) []any) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return covey.Errorf(covey.Unavailable, "directory is closed")
	}
	s.db.close() // ignore the error, which would be the one that made recovery necessary
	temp, err := open(s.cfg)
	if err == nil {
		s.db = temp.db
		temp.commitAt = neverCommit
		temp.endingWatchers = s.endingWatchers // the replay may include commands that s never applied
		temp.quotaWatchers = []func(Account){func(a Account) { s.quotaChanges = append(s.quotaChanges, a) }}
		if err = temp.db.exec("PRAGMA cache_spill = OFF"); err == nil {
			err = replay(temp.Applied(), temp.Apply)
		}
	}
	if s.failed = err; err != nil {
		return fmt.Errorf("recover directory: %w", err)
	}
	s.pending, s.commitAt = temp.pending, temp.pending+commandsPerCommit
	s.dumpVersion, s.lastRemoval = temp.dumpVersion, temp.lastRemoval
	s.viewMu.Lock()
	defer s.viewMu.Unlock()
	s.replaceDomains(temp.domains)
	s.meta, s.cluster, s.texts = temp.meta, temp.cluster, temp.texts
	s.caches, s.hashes, s.admins, s.shares = temp.caches, temp.hashes, temp.admins, temp.shares
	s.calendars = temp.calendars
	s.routes.Store(temp.routes.Load())
	s.rules.Store(temp.rules.Load())
	s.changed = allEvents
	return nil
}

// Close checkpoints, unless a command has failed, and closes the file. It is idempotent.
func (s *State) Close() error {
	s.mu.Lock()
	r := s.restoring
	s.mu.Unlock()
	var err error
	if r != nil {
		err = r.Abort()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	err = errors.Join(err, s.copies.Close(), s.inspection.Discard())
	if s.failed == nil {
		_, cerr := s.checkpointLocked()
		err = errors.Join(err, cerr)
	}
	s.closed = true
	s.viewMu.Lock()
	s.addresses.discardAll() // a complete cache would keep answering lookups after Close
	s.viewMu.Unlock()
	return errors.Join(err, s.db.close())
}
