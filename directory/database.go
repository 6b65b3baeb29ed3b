package directory

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"zombiezen.com/go/sqlite"
	"zombiezen.com/go/sqlite/sqlitex"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature/storedlevel"
	"github.com/covey-mail/covey/internal/snapshot"
	"github.com/covey-mail/covey/internal/sqlitefile"
)

// firstFormat is the schema version ("format") of the first release, as created by schema. A file's
// format is stored in SQLite's user_version.
const firstFormat = 5

// migrations holds one upgrade script per format. The first upgrades firstFormat to firstFormat+1.
// These scripts have run on existing installations, so never change one, not even its SQL comments (see
// schema). Add none either: later formats wait for their cluster level (see raiseFormat).
var migrations = [...]string{`
CREATE TABLE dkim (                 -- keys that sign mail
	domain INTEGER NOT NULL,
	selector TEXT NOT NULL,
	made INTEGER NOT NULL,
	signs INTEGER NOT NULL,         -- since when
	secret TEXT NOT NULL,           -- fingerprint of the cluster's secret that sealed it
	sealed BLOB NOT NULL,           -- the private half
	PRIMARY KEY (domain, selector)
);
`, `
CREATE TABLE text (                 -- of the cluster's configuration
	name TEXT PRIMARY KEY,
	value TEXT NOT NULL
) WITHOUT ROWID;
`, `
ALTER TABLE account ADD COLUMN origin INTEGER NOT NULL DEFAULT 0;
ALTER TABLE alias ADD COLUMN origin INTEGER NOT NULL DEFAULT 0;
CREATE TABLE info (                 -- on whoever has an account
	account INTEGER NOT NULL,
	key TEXT NOT NULL,
	value TEXT NOT NULL,
	PRIMARY KEY (account, key)
) WITHOUT ROWID;
`, `
CREATE TABLE authenticator (        -- what else than its password an account is logged in to by
	account INTEGER NOT NULL,
	kind INTEGER NOT NULL,          -- AuthenticatorKind
	name TEXT NOT NULL,
	value BLOB NOT NULL,
	PRIMARY KEY (account, kind, name)
) WITHOUT ROWID;
`, `
ALTER TABLE meta ADD COLUMN keep_deleted INTEGER NOT NULL DEFAULT 0;
ALTER TABLE account ADD COLUMN migrating INTEGER NOT NULL DEFAULT 0;
CREATE INDEX account_migrating ON account (id) WHERE migrating;
CREATE TABLE retained (             -- removed accounts that can still be revived
	account INTEGER PRIMARY KEY,
	local TEXT NOT NULL,
	domain TEXT NOT NULL,
	time INTEGER NOT NULL,          -- of the removal
	data BLOB NOT NULL              -- the whole account, encoded as in a LoadPage command
);
CREATE INDEX retained_address ON retained (domain, local);
CREATE INDEX retained_time ON retained (time);
`, `
ALTER TABLE alias ADD COLUMN options INTEGER NOT NULL DEFAULT 0;
CREATE TABLE srs_sender (           -- senders that are too long for an SRS address
	token TEXT PRIMARY KEY,
	local TEXT NOT NULL,
	domain TEXT NOT NULL,
	expires INTEGER NOT NULL
) WITHOUT ROWID;
CREATE INDEX srs_sender_expires ON srs_sender (expires);
`, `
CREATE TABLE role (                 -- accounts that administer the cluster
	account INTEGER PRIMARY KEY,
	role INTEGER NOT NULL,          -- Role; 0 for a removed account that had one
	domains TEXT NOT NULL           -- separated by spaces
);
CREATE TABLE token (                -- API tokens
	name TEXT PRIMARY KEY,
	role INTEGER NOT NULL,
	domains TEXT NOT NULL,
	hash BLOB NOT NULL,
	created INTEGER NOT NULL,
	expires INTEGER NOT NULL
) WITHOUT ROWID;
CREATE TABLE audit (                -- the audit log; see AuditEntry
	id INTEGER PRIMARY KEY,
	call INTEGER NOT NULL,
	time INTEGER NOT NULL,
	who TEXT NOT NULL,
	role TEXT NOT NULL,
	via TEXT NOT NULL,
	remote TEXT NOT NULL,
	node TEXT NOT NULL,
	operation TEXT NOT NULL,
	target TEXT NOT NULL,
	request TEXT NOT NULL,
	outcome TEXT NOT NULL
);
CREATE UNIQUE INDEX audit_call ON audit (call);
CREATE TABLE console_session (      -- admins who are logged in to the console
	key TEXT PRIMARY KEY,           -- SessionKey in hex
	account INTEGER NOT NULL,
	expires INTEGER NOT NULL
) WITHOUT ROWID;
CREATE INDEX console_session_account ON console_session (account);
CREATE INDEX authenticator_identity ON authenticator (name) WHERE kind = 5 /* IdentityLink */;
`, `
CREATE TABLE share (                -- access to another account's mailbox
	owner INTEGER NOT NULL,
	delegate INTEGER NOT NULL,
	read_only INTEGER NOT NULL,
	send_as INTEGER NOT NULL,
	since INTEGER NOT NULL,         -- log index at which it was created or last reduced
	PRIMARY KEY (owner, delegate)
) WITHOUT ROWID;
`, `
ALTER TABLE alias ADD COLUMN binding INTEGER NOT NULL DEFAULT 0;
ALTER TABLE alias ADD COLUMN account INTEGER NOT NULL DEFAULT 0;
ALTER TABLE alias ADD COLUMN account_created INTEGER NOT NULL DEFAULT 0;
CREATE INDEX alias_account ON alias (account) WHERE origin = 0 AND binding = 1 /* toAccount */;
CREATE INDEX alias_target ON alias (target_local COLLATE NOCASE) WHERE origin = 0 AND binding <> 1;
CREATE INDEX authenticator_forward ON authenticator (account) WHERE kind = 4 /* ForwardSetting */;
CREATE INDEX retained_forward ON retained (account) WHERE instr(data, CAST('forward' AS BLOB));
ALTER TABLE token ADD COLUMN creator TEXT NOT NULL DEFAULT '';
ALTER TABLE token ADD COLUMN creator_via TEXT NOT NULL DEFAULT '';
`}

// format is the format that an older database gets when it is opened.
const format = firstFormat + len(migrations)

// schema creates the tables of firstFormat. Every release, including the first, checks a received
// snapshot by comparing each table's SQL text with its own. The text must therefore never change,
// not even in the SQL comments.
//
// The meta table has a single row, which is written at every commit. Its rebuild_after column is in
// seconds, and its hash column holds State.Hash. A node's stamp columns hold a covey.DiskStamp. IDs
// are assigned by the state machine, never by SQLite.
const schema = `
CREATE TABLE meta (
	id INTEGER PRIMARY KEY CHECK (id = 1),
	applied INTEGER NOT NULL,       -- index of the last command in this database
	cluster BLOB NOT NULL,          -- 16 octets
	shards INTEGER NOT NULL,        -- 0: not founded
	next_account INTEGER NOT NULL,
	next_domain INTEGER NOT NULL,
	accounts INTEGER NOT NULL,
	unverified INTEGER NOT NULL,    -- accounts with a hash and no SCRAM verifier
	quota INTEGER NOT NULL,
	postmaster_local TEXT NOT NULL,
	postmaster_domain TEXT NOT NULL
, level INTEGER NOT NULL DEFAULT 1, replicas INTEGER NOT NULL DEFAULT 3, rebuild_after INTEGER NOT NULL DEFAULT 600, hash INTEGER NOT NULL DEFAULT 0);
INSERT INTO meta (id, applied, cluster, shards, next_account, next_domain, accounts, unverified, quota, postmaster_local, postmaster_domain)
	VALUES (1, 0, zeroblob(16), 0, 1, 1, 0, 0, 0, '', '');
CREATE TABLE domain (
	id INTEGER PRIMARY KEY,
	name TEXT NOT NULL UNIQUE,
	created INTEGER NOT NULL,
	accounts INTEGER NOT NULL,
	aliases INTEGER NOT NULL
);
CREATE TABLE account (
	id INTEGER PRIMARY KEY,
	domain INTEGER NOT NULL,
	local TEXT NOT NULL,
	shard INTEGER NOT NULL,
	hash TEXT NOT NULL,
	verifier TEXT NOT NULL,
	quota INTEGER NOT NULL,
	disabled INTEGER NOT NULL,
	created INTEGER NOT NULL
);
CREATE UNIQUE INDEX account_address ON account (domain, local);
CREATE INDEX account_domain ON account (domain);
CREATE TABLE alias (
	domain INTEGER NOT NULL,
	local TEXT NOT NULL,            -- empty: catch-all
	position INTEGER NOT NULL,
	target_local TEXT NOT NULL,
	target_domain TEXT NOT NULL,
	PRIMARY KEY (domain, local, position)
) WITHOUT ROWID;
CREATE TABLE removed (
	account INTEGER PRIMARY KEY,
	shard INTEGER NOT NULL,
	local TEXT NOT NULL,
	domain TEXT NOT NULL,
	time INTEGER NOT NULL
);
CREATE TABLE node (
	id INTEGER PRIMARY KEY,
	key BLOB NOT NULL,              -- Ed25519, 32 octets
	peer TEXT NOT NULL,
	gossip TEXT NOT NULL,
	zone TEXT NOT NULL,
	version TEXT NOT NULL,
	level INTEGER NOT NULL,
	state INTEGER NOT NULL,         -- NodeState
	replaced_by INTEGER NOT NULL,   -- node, 0: none
	joined INTEGER NOT NULL,
	changed INTEGER NOT NULL
, stamp_count INTEGER NOT NULL DEFAULT 0, stamp_mark INTEGER NOT NULL DEFAULT 0);
CREATE TABLE shard (
	id INTEGER PRIMARY KEY,         -- 0: the directory itself
	epoch INTEGER NOT NULL,         -- of the shard map that changed this row last; the map's is the highest
	voters TEXT NOT NULL            -- ids of nodes as people see them, blanks between
);
CREATE TABLE installed (
	one INTEGER PRIMARY KEY CHECK (one = 1), -- a row, if the database came from another node
	meta BLOB                       -- what State.Install was given
);
`

// Sizes of SQLite's write-ahead log (WAL), in bytes, above which a commit triggers a checkpoint.
// walLimitCopying applies while a snapshot copies the database file; exceeding it aborts the copy.
const (
	walLimit        = 4 << 20
	walLimitCopying = 64 << 20
)

// A database is an SQLite connection with prepared statements. It is not safe for concurrent use.
type database struct {
	conn    *sqlite.Conn
	source  *snapshot.Source // for snapshots
	monitor *damageMonitor

	cacheBytes int64
	finalized  bool // it has finalizedFormat

	byTarget targetIndex // must be told of every alias target and forwarding that is stored

	// ioFailed is set after an I/O error. The WAL may then not be on disk, even if a later fsync
	// succeeds.
	ioFailed bool

	damaged error // the latest damage that SQLite has met; see applyChecked
}

// openDatabase opens or creates the file, readable only by its owner, and locks it for this
// process.
func openDatabase(cfg Config) (*database, error) {
	create := sqlitefile.Create
	if cfg.Checksums {
		create = sqlitefile.CreateChecksummed
	}
	if err := create(cfg.FS, cfg.Path); err != nil {
		return nil, err
	}
	conn, err := sqlitefile.Open(cfg.Path, cfg.VFS)
	if err != nil {
		return nil, cfg.monitor.check(err)
	}
	db := &database{conn: conn, monitor: cfg.monitor, source: snapshot.NewSource(cfg.FS, cfg.Path), cacheBytes: cmp.Or(cfg.CacheBytes, 16<<20)}
	changed, err := db.prepare()
	if err == nil && changed {
		err = cfg.FS.SyncDir(filepath.Dir(cfg.Path)) // a new file can be lost in a crash until its directory is synced
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return db, nil
}

// close aborts any incomplete snapshot copy and closes the connection. After an I/O error it writes
// nothing to disk.
func (db *database) close() error {
	db.source.Stop() // stop copying first: SQLite modifies the file when it checkpoints on close
	closeConn := db.conn.Close
	if db.ioFailed {
		closeConn = func() error { return sqlitefile.Abandon(db.conn) }
	}
	err := closeConn()
	db.source.Close()
	return err
}

// prepare hardens the connection against a malicious file and creates or upgrades the tables. It
// reports whether it changed the schema.
func (db *database) prepare() (changed bool, err error) {
	db.conn.SetBusyTimeout(0) // SetDefensive is deliberately not called; see setUp in package storage
	for _, pragma := range []string{
		"PRAGMA locking_mode=EXCLUSIVE", // before the first access, so that WAL needs no shared memory
		"PRAGMA journal_mode=WAL",
		"PRAGMA synchronous=NORMAL",
		fmt.Sprintf("PRAGMA cache_size=-%d", db.cacheBytes>>10),
		"PRAGMA trusted_schema=OFF",
		"PRAGMA cell_size_check=ON",
		"PRAGMA wal_autocheckpoint=0", // limitWAL decides when a checkpoint is safe
	} {
		if err := sqlitex.ExecuteTransient(db.conn, pragma, nil); err != nil {
			return false, db.monitor.check(fmt.Errorf("%s: %w", pragma, err))
		}
	}
	version, err := db.storedFormat()
	if err != nil {
		return false, err
	}
	if err := storedlevel.Check(db.conn, Level); err != nil {
		return false, err
	}
	if version > finalizedFormat {
		return false, fmt.Errorf("format %d is too new: this version of Covey supports up to %d; install the version that last ran here, or a newer one", version, finalizedFormat)
	}
	db.finalized = version == finalizedFormat
	if version >= int64(format) {
		return false, nil
	}
	if err := db.upgrade(version, migrations[:]); err != nil {
		return false, err
	}
	return true, db.checkpoint()
}

// upgrade migrates an older or empty database to the newest format. It uses one transaction, so a
// crash leaves either the old or the new format.
func (db *database) upgrade(version int64, scripts []string) error {
	newest := int64(firstFormat + len(scripts))
	var script string
	switch {
	case version == 0:
		script = schema + strings.Join(scripts, "")
	case version < 0 || version > newest:
		return fmt.Errorf("format %d is too new: this version of Covey supports up to %d", version, newest)
	case version < firstFormat:
		return fmt.Errorf("format %d is not supported: it predates the first release of Covey, which used format %d", version, firstFormat)
	default:
		script = strings.Join(scripts[version-firstFormat:], "")
	}
	script = fmt.Sprintf("%s PRAGMA user_version = %d;", script, newest)
	if err := sqlitex.ExecuteScript(db.conn, script, nil); err != nil {
		return fmt.Errorf("upgrade to format %d from format %d: %w", newest, version, db.monitor.check(err))
	}
	return nil
}

// exec runs a statement that returns no rows.
func (db *database) exec(query string, args ...any) error {
	return db.query(query, args, func(*sqlite.Stmt) error { return nil })
}

// query runs a statement and calls row for each row. Arguments may be string, bool, int64 or
// []byte. Parameters in a WHERE or LIMIT clause are wrapped in an expression; the statement type in
// package storage explains why. If row returns covey.Corrupt, that counts as damage.
func (db *database) query(query string, args []any, row func(*sqlite.Stmt) error) error {
	stmt, err := db.conn.Prepare(query)
	if err != nil {
		return db.noteDamage(db.blameSchema(err))
	}
	for i, arg := range args {
		switch v := arg.(type) {
		case string:
			stmt.BindText(i+1, v)
		case bool:
			stmt.BindBool(i+1, v)
		case int64:
			stmt.BindInt64(i+1, v)
		case []byte:
			stmt.BindBytes(i+1, v)
		default:
			return fmt.Errorf("bind %T", arg)
		}
	}
	for {
		more, err := stmt.Step()
		switch sqlite.ErrCode(err).ToPrimary() {
		case sqlite.ResultFull:
			err = covey.Errorf(covey.DiskFull, "%w", err)
		case sqlite.ResultIOErr:
			db.ioFailed = true
		}
		err = db.noteDamage(err)
		if err == nil && more {
			err = db.monitor.check(row(stmt))
		}
		if err != nil || !more {
			if resetErr := stmt.Reset(); err == nil {
				err = resetErr
			}
			return err
		}
	}
}

// begin opens a transaction unless one is already open.
func (db *database) begin() error {
	if !db.conn.AutocommitEnabled() {
		return nil
	}
	return db.exec("BEGIN IMMEDIATE")
}

// limitWAL runs a checkpoint if the WAL is large. As with SQLite's automatic checkpoints, a full
// disk is ignored here, and the next Checkpoint reports it. Any other error must be returned now,
// because a second fsync would report success even though the data was lost.
func (db *database) limitWAL() error {
	limit := int64(walLimit)
	if db.source.Copying() {
		limit = walLimitCopying
	}
	if db.source.LogSize() <= limit {
		return nil
	}
	db.source.Stop()
	if err := db.checkpoint(); err != nil && !errors.Is(err, covey.DiskFull) {
		return fmt.Errorf("checkpoint: %w", err)
	}
	return nil
}

// checkpoint moves all committed pages to the database file and syncs it. This is the only
// connection, so nothing can remain in the WAL. While a snapshot is copying the database file,
// checkpoint only syncs the WAL.
func (db *database) checkpoint() error {
	if db.source.Copying() {
		return db.syncWAL()
	}
	busy := int64(0)
	err := db.query("PRAGMA wal_checkpoint(TRUNCATE)", nil, func(s *sqlite.Stmt) error {
		busy = s.ColumnInt64(0)
		return nil
	})
	if err == nil && busy != 0 {
		err = fmt.Errorf("checkpoint: database is in use")
	}
	return err
}

// syncWAL makes all commits durable. Unlike a checkpoint, it needs no disk space.
func (db *database) syncWAL() error {
	err := db.source.SyncLog()
	db.ioFailed = db.ioFailed || err != nil
	return err
}
