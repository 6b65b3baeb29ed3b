package storage

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/recent"
	"github.com/covey-mail/covey/internal/snapshot"
	"github.com/covey-mail/covey/internal/sqlitefile"
	"github.com/covey-mail/covey/storage/seglog"
)

// minSQLiteVersion is the first version that has all the fixes this package relies on.
const minSQLiteVersion = 3_053_004

// maxRowBytes limits the size of a row. It is ten times the size of the largest extent list (that
// of a body with MaxChunks chunks).
const maxRowBytes = 16 << 20

// pageSize is SQLite's page size in bytes.
const pageSize = 4096

// Open opens a shard's database, creating it if necessary. The parent directory must exist. The
// caller must then reapply all commands whose index is greater than State.Applied.
//
// Open returns covey.Corrupt if the file is not this shard's database or has an unexpected schema,
// and covey.InUse if the file is already open. No other process, including the SQLite shell, may
// open the file while the shard is open.
func Open(cfg Config) (State, error) {
	cfg = cfg.withDefaults()
	if err := snapshot.Recover(cfg.FS, cfg.Path, cfg.Folder); err != nil {
		return nil, fmt.Errorf("open shard %d: %w", cfg.Shard, err)
	}
	m, err := openMachine(cfg)
	if err != nil {
		return nil, err
	}
	s := newShard(cfg, m)
	s.reopen = func() (*machine, error) { return openMachine(cfg) }
	return s, nil
}

func openMachine(cfg Config) (*machine, error) {
	d, err := openDatabase(cfg)
	if err != nil {
		return nil, fmt.Errorf("open shard %d at %s: %w", cfg.Shard, cfg.Path, err)
	}
	m := newMachine(d)
	d.mailOnly = cfg.MailOnly
	d.load(m)
	if d.err != nil {
		err := fmt.Errorf("load shard %d from %s: %w", cfg.Shard, cfg.Path, d.err)
		return nil, errors.Join(err, d.close())
	}
	return m, nil
}

// database is the SQLite implementation of the tables interface. It caches the rows of active
// accounts and mailboxes. Mailbox counters are written at commit, and new accounts and mailboxes
// are written in batches. Everything else is written immediately, within a transaction that stays
// open until the next commit.
type database struct {
	conn         *sqlite.Conn
	source       *snapshot.Source // for snapshots
	path         string
	log          *slog.Logger
	monitor      damageMonitor
	maxMailboxes int           // maximum number of cached mailboxes
	err          error         // the first error
	writing      bool          // a transaction is open
	wrote        bool          // a write has been attempted; see damageGuard.read
	readOnly     bool          // this is a copy that is being checked
	mailOnly     bool          // see Config.MailOnly
	noSpill      bool          // the transaction must not write to disk before it commits
	ioFailed     bool          // after an I/O error, a successful fsync no longer proves that the WAL is on disk
	frames       int           // pages in the WAL after the last commit
	saved        meta          // as last written to the database
	total        outgoingTotal // as last written to the database

	accountIDs  accountSet // all accounts that have a row, including rows not yet written
	accounts    map[covey.AccountID]*account
	boxes       map[covey.MailboxID]*mailbox
	byName      map[nameKey]*mailbox
	lastMiss    nameKey // negative cache: the last name that was not found
	rowCache    *recent.Map[rowKey, cachedRow]
	extentCache *recent.Map[covey.BodyID, []seglog.Extent] // locations of bodies that have a single extent
	dirty       []*mailbox                                 // mailboxes whose counters may be unwritten; see mailbox.dirty
	pending     pendingRows
	staged      staging

	layout  layout
	packs   packState
	spanSQL map[spanShape]string

	counter      liveCounter
	unsavedUsage usage // changes that are not yet in table "segment"
	scratch      []byte
}

type rowKey struct {
	mailbox covey.MailboxID
	uid     covey.UID
}

type nameKey struct {
	account covey.AccountID
	name    string
}

func openDatabase(cfg Config) (*database, error) {
	create := sqlitefile.Create
	if cfg.Checksums {
		create = sqlitefile.CreateChecksummed
	}
	if err := create(cfg.FS, cfg.Path); err != nil {
		return nil, err
	}
	if err := cfg.FS.SyncDir(filepath.Dir(cfg.Path)); err != nil {
		return nil, err
	}
	conn, err := sqlitefile.Open(cfg.Path, cfg.VFS)
	if err != nil {
		return nil, damageMonitor(cfg.Damaged).check(err)
	}
	d := &database{
		conn: conn, source: snapshot.NewSource(cfg.FS, cfg.Path), path: cfg.Path, log: cfg.Logger, maxMailboxes: cfg.Mailboxes,
		monitor:      cfg.Damaged,
		accountIDs:   accountSet{},
		accounts:     map[covey.AccountID]*account{},
		boxes:        map[covey.MailboxID]*mailbox{},
		byName:       map[nameKey]*mailbox{},
		rowCache:     recent.New[rowKey, cachedRow](maxCachedRows),
		extentCache:  recent.New[covey.BodyID, []seglog.Extent](maxCachedRows),
		staged:       newStaging(cfg.CacheBytes),
		unsavedUsage: usage{},
		packs:        packState{traceRequests: map[covey.AccountID]bool{}},
		spanSQL:      map[spanShape]string{},
	}
	d.setUp(cfg)
	if d.err != nil {
		return nil, errors.Join(d.err, d.conn.Close())
	}
	return d, nil
}

// setUp hardens the connection against a malicious file, creates the tables if the file is new, and
// verifies that the file belongs to this shard.
//
// It avoids Conn.SetDefensive. In zombiezen.com/go/sqlite v1.4.2, that method omits a pointer
// argument, so SQLite may write to an arbitrary memory address.
func (d *database) setUp(cfg Config) {
	d.conn.Limit(sqlite.LimitLength, maxRowBytes)
	d.conn.SetBusyTimeout(0) // do not wait for another process that has the file open
	for _, p := range []string{
		"trusted_schema = OFF", "cell_size_check = ON", "mmap_size = 0",
		// No other connection opens the file, so the WAL index can be in memory.
		"locking_mode = EXCLUSIVE", "journal_mode = WAL",
		// Call fsync only at checkpoints. Between them, the node's log provides durability.
		"synchronous = NORMAL", "wal_autocheckpoint = 0",
		fmt.Sprintf("journal_size_limit = %d", walRetainBytes),
		fmt.Sprintf("cache_size = -%d", max(cfg.CacheBytes>>10, 64)),
	} {
		d.query("PRAGMA " + p).run()
	}
	if mode := d.queryText("PRAGMA journal_mode"); mode != "wal" {
		d.fail(fmt.Errorf("journal mode is %q", mode))
	}
	if v := d.queryText("SELECT sqlite_version()"); versionNumber(v) < minSQLiteVersion {
		d.fail(fmt.Errorf("SQLite %s is too old", v))
	}
	if d.query("SELECT count(*) FROM sqlite_schema").scalar() == 0 {
		d.makeTables(cfg.Shard)
	}
	d.checkSchema(cfg.Shard)
}

func versionNumber(s string) int {
	var a, b, c int
	if _, err := fmt.Sscanf(s, "%d.%d.%d", &a, &b, &c); err != nil {
		return 0
	}
	return a*1_000_000 + b*1_000 + c
}

func (d *database) makeTables(shard covey.ShardID) {
	for _, table := range schema() {
		d.change(table).run()
	}
	d.change("INSERT INTO meta VALUES (1, ?, 0, 0, 0, 0, 0, 0, 0)").int(int64(shard)).run()
	d.change(fmt.Sprintf("PRAGMA application_id = %d", applicationID)).run()
	d.change(fmt.Sprintf("PRAGMA user_version = %d", schemaVersion)).run()
	d.commitTransaction()
}

// checkSchema upgrades an older schema. It rejects a file that another program created or modified,
// because such a file could contain views or triggers that our queries would run.
func (d *database) checkSchema(shard covey.ShardID) {
	if id := d.query("PRAGMA application_id").scalar(); d.err == nil && id != applicationID {
		d.fail(covey.Errorf(covey.Corrupt, "not a Covey shard: application id %#x", id))
	}
	v := d.query("PRAGMA user_version").scalar()
	switch {
	case d.err != nil:
	case layout(v) > byMailbox: // d.fail would take an unsupported version for damage
		d.err = covey.Errorf(covey.Corrupt, "schema version %d is too new: this version of Covey supports up to %d", v, byMailbox)
	case v < firstVersion:
		d.err = covey.Errorf(covey.Corrupt, "schema version %d is not supported: it predates the first release of Covey, which used version %d", v, firstVersion)
	case v < schemaVersion:
		d.upgrade(v)
	}
	d.layout = max(layout(v), byArrival)
	var got []string
	for q := d.query("SELECT sql FROM sqlite_schema WHERE sql IS NOT NULL"); q.next(); {
		got = append(got, q.textAt(0))
	}
	want := d.layout.schema()
	slices.Sort(got)
	slices.Sort(want)
	if d.err == nil && !slices.Equal(got, want) {
		d.fail(covey.Errorf(covey.Corrupt, "tables do not match schema version %d", d.layout))
	}
	if id := d.query("SELECT shard FROM meta").scalar(); d.err == nil && id != int64(shard) {
		d.fail(covey.Errorf(covey.Corrupt, "the file belongs to shard %d", id))
	}
}

// upgrade migrates an older database in one transaction, so a crash leaves either the old or the
// new version.
func (d *database) upgrade(from int64) {
	for _, step := range upgrades[from-firstVersion:] {
		for _, sql := range append(step.changes(), step.added()...) {
			d.change(sql).run()
		}
	}
	d.change(fmt.Sprintf("PRAGMA user_version = %d", schemaVersion)).run()
	d.commitTransaction()
}

// queryText returns the text in a statement's only row.
func (d *database) queryText(sql string) string {
	var s string
	q := d.query(sql)
	if q.next() {
		s = q.textAt(0)
	}
	q.end()
	return s
}

// load reads the state that is kept in memory. The column described_upto is the ID up to which
// bodies have been given threading data, and last_bare is the highest ID that may still lack it.
func (d *database) load(m *machine) {
	q := d.query("SELECT applied, hash, clock, last_mailbox, last_conversation, described_upto, last_bare FROM meta")
	if q.next() {
		m.meta = meta{
			uint64(q.intAt(0)), uint64(q.intAt(1)), q.intAt(2), covey.MailboxID(q.intAt(3)),
			threadingMeta{uint64(q.intAt(4)), covey.BodyID(q.intAt(5)), covey.BodyID(q.intAt(6))},
		}
		d.saved = m.meta
	}
	q.end()
	m.hashes.Add(m.meta.applied, m.meta.hash)
	for q := d.query("SELECT meta FROM installed"); q.next(); {
		m.installed = q.blobAt(0)
	}
	for q := d.query("SELECT id FROM account"); q.next(); {
		d.accountIDs.add(covey.AccountID(q.intAt(0)))
	}
	if d.mailOnly {
		return
	}
	for q := d.query(filteredAccounts); q.next(); {
		m.filtered.set(covey.AccountID(q.intAt(0)), true)
	}
	for q := d.query("SELECT sum(bytes), sum(extents) FROM segment"); q.next(); {
		d.counter.total = Usage{q.intAt(0), q.intAt(1)}
	}
	for q := d.query("SELECT node, boot, seq, n, time, extent FROM chunk ORDER BY time"); q.next(); {
		id := covey.DeliveryID{Node: covey.NodeID(q.intAt(0)), Boot: uint64(q.intAt(1)), Seq: uint64(q.intAt(2))}
		if list := d.decodeExtents(q.blobAt(5)); len(list) == 1 {
			m.uploads.add(id, uint32(q.intAt(3)), list[0], q.intAt(4))
		}
	}
	d.staged.rows = int(d.query("SELECT count(*) FROM known_new").scalar())
	d.loadMoves(m)
	d.loadQueue(&m.queue)
	d.loadConfirmed(&m.confirmed)
	m.outgoing = d.loadTotal()
	for q := d.query("SELECT entry, delivery FROM delivered ORDER BY entry"); q.next(); {
		entry, err := decodeDelivery(q.blobAt(1))
		if err != nil {
			d.fail(fmt.Errorf("delivery %d: %w", q.intAt(0), err))
			return
		}
		entry.index, entry.stored = uint64(q.intAt(0)), true
		m.unconfirmed.add(entry)
	}
}

// fail records err if it is the first error. It also records whether an I/O error has occurred.
// An error of kind covey.Corrupt counts as damage.
func (d *database) fail(err error) {
	code := sqlite.ErrCode(err).ToPrimary()
	if code == sqlite.ResultIOErr {
		d.ioFailed = true
	}
	if err == nil || d.err != nil {
		return
	}
	switch code {
	case sqlite.ResultFull:
		err = covey.Errorf(covey.DiskFull, "%w", err)
	case sqlite.ResultBusy, sqlite.ResultLocked:
		err = covey.Errorf(covey.InUse, "%w", err)
	}
	d.err = d.monitor.check(err)
}

func (d *database) firstError() error { return d.err }

// close rolls back uncommitted changes, aborts any incomplete snapshot copy, and closes the
// connection. After an I/O error it writes nothing to disk.
func (d *database) close() error {
	if d.conn == nil {
		return nil
	}
	d.source.Stop() // stop copying first: SQLite modifies the file when it checkpoints on close
	if d.writing {
		d.err = nil
		d.query("ROLLBACK").run()
	}
	closeConn := d.conn.Close
	if d.ioFailed {
		closeConn = func() error { return sqlitefile.Abandon(d.conn) }
	}
	err := closeConn()
	d.source.Close()
	d.conn = nil
	if d.err == nil {
		d.err = covey.Errorf(covey.Unavailable, "database %s is closed", d.path)
	}
	return err
}

// decodeExtents decodes the output of appendExtents and records any error in d.
func (d *database) decodeExtents(b []byte) []seglog.Extent {
	list, err := decodeExtents(b)
	d.fail(err)
	return list
}
