package history

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"

	"zombiezen.com/go/sqlite"
	"zombiezen.com/go/sqlite/sqlitex"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/sqlitefile"
)

// format is the schema version, stored as SQLite's user_version.
const format = 1

// schema clusters the rows by account. Addresses are stored as text, which is empty if the address
// is unknown. Times are in Unix milliseconds.
const schema = `
CREATE TABLE logon (
	account INTEGER NOT NULL,
	failed INTEGER NOT NULL,
	protocol TEXT NOT NULL,
	tls INTEGER NOT NULL,
	place TEXT NOT NULL,    -- with its length: 192.0.2.1/32, 2001:db8::/64
	detail TEXT NOT NULL,   -- of failures the reason
	remote TEXT NOT NULL,   -- the latest address
	first INTEGER NOT NULL,
	last INTEGER NOT NULL,
	ended INTEGER NOT NULL, -- when the latest session ended; 0: none has
	times INTEGER NOT NULL,
	PRIMARY KEY (account, failed, protocol, tls, place, detail)
) WITHOUT ROWID;
`

// A database stores the login history. It is not safe for concurrent use.
type database struct {
	conn    *sqlite.Conn
	perKind int
	rows    int // total number of rows
}

// openDatabase opens or creates the database file. It replaces a corrupt file with an empty one.
func openDatabase(cfg *Config) (*database, error) {
	db, err := openOrCreate(cfg)
	switch sqlite.ErrCode(err).ToPrimary() {
	case sqlite.ResultCorrupt, sqlite.ResultNotADB:
	default:
		return db, err
	}
	cfg.Logger.Warn("login history is corrupt; starting a new one", "path", cfg.Path, "err", err)
	for _, name := range []string{cfg.Path + "-wal", cfg.Path} {
		if err := cfg.FS.Remove(name); err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
	}
	return openOrCreate(cfg)
}

func openOrCreate(cfg *Config) (*database, error) {
	if err := sqlitefile.Create(cfg.FS, cfg.Path); err != nil {
		return nil, err
	}
	conn, err := sqlitefile.Open(cfg.Path, cfg.VFS)
	if err != nil {
		return nil, err
	}
	db := &database{conn: conn, perKind: cfg.PerKind}
	if err := db.prepare(); err != nil {
		return nil, errors.Join(err, db.abandon())
	}
	return db, nil
}

func (db *database) close() error { return db.conn.Close() }

// abandon closes the database after an error.
func (db *database) abandon() error { return sqlitefile.Abandon(db.conn) }

func (db *database) prepare() error {
	db.conn.SetBusyTimeout(0)
	for _, pragma := range []string{
		"PRAGMA locking_mode=EXCLUSIVE", // before the first access, so that WAL needs no shared memory
		"PRAGMA journal_mode=WAL",
		"PRAGMA synchronous=NORMAL", // a power failure can lose the latest rows but not the database
		"PRAGMA cache_size=-2048",
		"PRAGMA trusted_schema=OFF",
		"PRAGMA cell_size_check=ON",
	} {
		if err := sqlitex.ExecuteTransient(db.conn, pragma, nil); err != nil {
			return fmt.Errorf("%s: %w", pragma, err)
		}
	}
	found, err := db.queryInt("PRAGMA user_version")
	if err == nil && found == 0 {
		err = sqlitex.ExecuteScript(db.conn, fmt.Sprintf("%s PRAGMA user_version = %d;", schema, format), nil)
	} else if err == nil && found != format {
		err = covey.Errorf(covey.Invalid, "database format %d requires a newer version of Covey", found)
	}
	if err != nil {
		return err
	}
	rows, err := db.queryInt("SELECT count(*) FROM logon")
	db.rows = int(rows)
	return err
}

// write applies changes to their rows in one transaction, in account order for locality.
func (db *database) write(changes map[row]*change) (err error) {
	end, err := sqlitex.ImmediateTransaction(db.conn)
	if err != nil {
		return err
	}
	defer end(&err)
	for _, r := range slices.SortedFunc(maps.Keys(changes), byAccount) {
		if err := db.add(r, *changes[r]); err != nil {
			return err
		}
	}
	return nil
}

func byAccount(a, b row) int { return cmp.Compare(a.account, b.account) }

// rowKeyClause selects a row by its primary key. Each parameter is wrapped in a no-op expression,
// or modernc's build of SQLite would reparse the statement on every step. See package storage.
const rowKeyClause = ` account = ?1+0 AND failed = ?2+0 AND protocol = ?3||'' AND tls = ?4+0 AND place = ?5||'' AND detail = ?6||''`

// add applies a change to its row. Inserting a row may evict the account's oldest row of the same
// kind (login or failure).
func (db *database) add(r row, c change) error {
	err := db.exec(`UPDATE logon SET remote = ?7, first = min(first, ?8), last = max(last, ?9), ended = max(ended, ?10), times = times + ?11
		WHERE`+rowKeyClause, r, c)
	if err != nil || db.conn.Changes() > 0 {
		return err
	}
	if err := db.exec(`INSERT INTO logon (account, failed, protocol, tls, place, detail, remote, first, last, ended, times)
		VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11)`, r, c.asNewRow()); err != nil {
		return err
	}
	db.rows++
	return db.remove(`DELETE FROM logon WHERE (account, failed, protocol, tls, place, detail) IN (
		SELECT account, failed, protocol, tls, place, detail FROM logon WHERE account = ?1+0 AND failed = ?2+0
		ORDER BY max(last, ended) DESC LIMIT -1 OFFSET ?3)`, int64(r.account), boolToInt(r.failed), int64(db.perKind))
}

// exec runs a statement with the parameters of a row and a change.
func (db *database) exec(query string, r row, c change) error {
	s, err := db.conn.Prepare(query)
	if err != nil {
		return err
	}
	s.BindInt64(1, int64(r.account))
	s.BindInt64(2, boolToInt(r.failed))
	s.BindText(3, r.protocol)
	s.BindInt64(4, boolToInt(r.tls))
	s.BindText(5, placeText(r.place))
	s.BindText(6, r.detail)
	s.BindText(7, addressText(c.remote))
	s.BindInt64(8, c.first)
	s.BindInt64(9, c.last)
	s.BindInt64(10, c.ended)
	s.BindInt64(11, c.times)
	_, err = s.Step()
	return errors.Join(err, s.Reset())
}

func boolToInt(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

// queryInt runs a query that returns a single integer.
func (db *database) queryInt(query string, args ...any) (n int64, err error) {
	err = sqlitex.Execute(db.conn, query, &sqlitex.ExecOptions{Args: args, ResultFunc: func(s *sqlite.Stmt) error {
		n = s.ColumnInt64(0)
		return nil
	}})
	return n, err
}

// remove runs a DELETE and updates the row count.
func (db *database) remove(query string, args ...any) error {
	err := sqlitex.Execute(db.conn, query, &sqlitex.ExecOptions{Args: args})
	if err == nil {
		db.rows -= db.conn.Changes()
	}
	return err
}

// removeBefore deletes the rows whose last activity was before the given time.
func (db *database) removeBefore(time int64) error {
	return db.remove("DELETE FROM logon WHERE max(last, ended) < ?1+0", time)
}

// removeOldest deletes the given number of oldest rows, plus any rows tied with the last of them.
func (db *database) removeOldest(count int) error {
	last, err := db.queryInt("SELECT max(last, ended) FROM logon ORDER BY 1 LIMIT 1 OFFSET ?1", int64(count-1))
	if err != nil {
		return err
	}
	return db.removeBefore(last + 1)
}

// read adds an account's stored rows to the given map.
func (db *database) read(id covey.AccountID, rows map[row]change) error {
	return sqlitex.Execute(db.conn, `SELECT failed, protocol, tls, place, detail, remote, first, last, ended, times
		FROM logon WHERE account = ?1+0`, &sqlitex.ExecOptions{Args: []any{int64(id)}, ResultFunc: func(s *sqlite.Stmt) error {
		r := row{account: id, failed: s.ColumnBool(0), protocol: s.ColumnText(1), tls: s.ColumnBool(2), place: parsePlace(s.ColumnText(3)), detail: s.ColumnText(4)}
		rows[r] = change{
			remote: parseAddress(s.ColumnText(5)), first: s.ColumnInt64(6), last: s.ColumnInt64(7), ended: s.ColumnInt64(8), times: s.ColumnInt64(9),
		}
		return nil
	}})
}

func placeText(p netip.Prefix) string {
	if !p.IsValid() {
		return ""
	}
	return p.String()
}

func addressText(a netip.Addr) string {
	if !a.IsValid() {
		return ""
	}
	return a.String()
}

// parsePlace is the inverse of placeText. It returns the zero Prefix for invalid text.
func parsePlace(text string) netip.Prefix {
	p, _ := netip.ParsePrefix(text)
	return p
}

func parseAddress(text string) netip.Addr {
	a, _ := netip.ParseAddr(text)
	return a
}
